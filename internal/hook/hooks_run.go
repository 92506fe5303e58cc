package hook

import (
	"errors"
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// RequestModifier runs the requestModifier hook. If the hook has responded, the upstream must not be called.
func (s *Scope) RequestModifier(vm *js.VM) (responded bool, err error) {
	if err := s.runHook(vm, RequestModifier, (*frame).respondIfResponse); err != nil {
		return s.headerWritten, err
	}
	return s.sendPendingStatus(0), nil // 0: no fallback status
}

// RequestHandler runs the requestHandler hook. If the hook writes nothing, the response has the status that it set,
// or 204.
func (s *Scope) RequestHandler(vm *js.VM) error {
	handle := func(vm *js.VM) error { return s.runHook(vm, RequestHandler, (*frame).respondIfResponse) }
	if vm.IsMemberHook(RequestHandler) { // the module is a Worker: its default export has a fetch method
		handle = s.runWorker
	}
	if err := handle(vm); err != nil {
		return err
	}
	s.sendPendingStatus(http.StatusNoContent)
	return nil
}

// ErrorHandler runs the errorHandler hook for the error that ended the request. If a script on vm threw the error, the
// hook gets the thrown value. Otherwise it gets an equivalent Error.
func (s *Scope) ErrorHandler(vm *js.VM, cause error) (responded bool, err error) {
	f := s.frameOn(vm)
	err = s.runHookWithArgs(f, ErrorHandler, (*frame).respondIfResponse, f.ctxObject(), f.causeValue(cause))
	if err != nil {
		return s.headerWritten, err
	}
	return s.sendPendingStatus(0), nil // 0: no fallback status
}

// sendPendingStatus sends an empty response if the script has not responded. It uses the status that the script set, or
// else the fallback status. If both are 0, it sends nothing. It reports whether the request now has a response.
func (s *Scope) sendPendingStatus(fallback int) (responded bool) {
	switch {
	case s.headerWritten:
	case s.status != 0:
		s.writeHeader(s.status)
	case fallback != 0:
		s.writeHeader(fallback)
	}
	return s.headerWritten
}

// runHook runs a hook whose only argument is ctx.
func (s *Scope) runHook(vm *js.VM, hook int, onResult func(*frame, goja.Value) error) error {
	f := s.frameOn(vm)
	return s.runHookWithArgs(f, hook, onResult, f.ctxObject())
}

// runHookWithArgs runs a hook to completion, and passes its return value to onResult if that value can matter; see
// [frame.handleResult].
func (s *Scope) runHookWithArgs(f *frame, hook int, onResult func(*frame, goja.Value) error, args ...goja.Value) error {
	f.hook = hook
	s.hasUnflushedWrites = false
	ctx := f.beginHook(s.info.MayUseWaitUntil)
	err := f.finishHook(f.vm.Start(ctx, hook, f, args...), onResult)
	f.background.hookEnded()
	return err
}

// finishHook waits for the running hook r, passes its return value to onResult if that value can matter, sends any body
// that the script streams, and ends the hook. onResult may be nil.
func (f *frame) finishHook(r *js.Run, onResult func(*frame, goja.Value) error) error {
	var beforeWait func()
	if !r.Done() {
		beforeWait = f.flush
	}

	result, err := r.WaitWithCallback(beforeWait)
	if err == nil {
		err = f.handleResult(r, result, onResult)
	}

	if err == nil && f.streaming != nil {
		err = f.awaitStream(r)
	}

	// A module that is a guard must not admit a request before its own check has finished. The error is thrown inside
	// the VM, so that it names the hook and module.
	if err == nil && f.guardAcceptsTooEarly() {
		err = r.Do(func() error {
			f.vm.Must(errors.New(
				"a guard ended with a pending operation or an unhandled rejection: await it, or pass it to ctx.waitUntil",
			))
			return nil
		})
	}
	return f.endHook(r, err)
}

// handleResult saves the properties that the hook r has added to ctx and other objects, and passes the hook's return
// value to onResult, which may be nil. onResult is called only if the value may be a response other than
// ctx.response(), if it is a primitive that admits or rejects the request or was meant as a body, or if the hook must
// return a value.
func (f *frame) handleResult(r *js.Run, result goja.Value, onResult func(*frame, goja.Value) error) error {
	obj, _ := result.(*goja.Object)
	returnedPrimitive := obj == nil && result != nil && !goja.IsUndefined(result)
	isDecision := returnedPrimitive && (f.decidesAdmission() || f.handlesMessage())
	mayBeResponse := obj != nil && obj != f.responseObj
	isUnsentBody := returnedPrimitive && f.hook == RequestHandler && f.looksLikeContent(result)
	mustReturnValue := f.hook == FetchUpstream || f.vm.IsMemberHook(f.hook) // IsMemberHook: a Worker's fetch method
	callsOnResult := onResult != nil && (mayBeResponse || isDecision || isUnsentBody || mustReturnValue)
	if !callsOnResult && !f.hasUnsavedCustomProps() {
		return nil
	}

	// Both steps may run script code, such as toJSON, so Do applies the hook's limits to them.
	return r.Do(func() error {
		f.saveCustomProps()
		if callsOnResult {
			f.vm.Must(onResult(f, result)) // throw, so that the error names the hook and module
		}
		return nil
	})
}

// guardAcceptsTooEarly reports whether a guard is about to accept a request without awaiting work that may be its
// check.
func (f *frame) guardAcceptsTooEarly() bool {
	if !f.scope.info.IsGuard || !f.decidesAdmission() {
		return false
	}
	rejected := f.scope.headerWritten || f.scope.status != 0
	usedWaitUntil := f.background != nil && len(f.background.promises) > 0
	return !rejected && !usedWaitUntil && js.HasUnawaitedWork(f.vm)
}

// endHook writes the hook's query changes to the request, and records and returns err, the hook's error if any. It also
// ends r, unless the hook has left ctx.waitUntil work for [Scope.TakeBackgroundWork].
func (f *frame) endHook(r *js.Run, err error) error {
	// If the hook has rejected the request, its outgoing calls were held back. Release or reject them now.
	f.refusal.settleHeldCalls(f.vm)
	if q := f.scope.query; q != nil && q.dirty {
		f.scope.r.URL.RawQuery = q.rawQuery()
		q.dirty = false
	}

	if err != nil {
		f.scope.markTruncatedIfOpen(err)
	}
	if scriptErr, ok := errors.AsType[*js.Error](err); ok {
		f.scope.lastHookErr = scriptErr
		f.scope.lastHookErrVM = f.vm
		f.discardCustomProps()
		if !f.scope.headerWritten {
			f.scope.status = 0 // discard the failed hook's status
		}
	}

	if f.background.continueInBackground(r, err) {
		return err
	}
	r.End()
	headers.ForgetLastView(f.vm) // so that the idle VM does not keep the request in memory
	return err
}
