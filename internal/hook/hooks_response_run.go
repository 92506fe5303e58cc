package hook

import (
	"errors"
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// ResponseModifierRun is a running responseModifier hook. It supports callers that receive a response's headers before
// its body. They pass [Scope.StartResponseModifier] a response with a nil Body, call DeliverBody once the body has
// arrived (unless the hook is already done), and then call Finish. All calls must be on one goroutine.
type ResponseModifierRun struct {
	frame       *frame
	upstreamRes *upstreamResponse
	run         *js.Run

	delivered bool // the hook has been given the body
}

// StartResponseModifier runs the responseModifier hook until it settles or has to wait, for example for the body or a
// fetch. The caller must call Finish or Abandon on the result. repeater fetches the whole response if the client has
// asked for only a part, as with HEAD or a range. Otherwise it is nil.
func (s *Scope) StartResponseModifier(
	vm *js.VM, resp *http.Response, types BodyTypes, repeater *Repeater,
) *ResponseModifierRun {
	f := s.frameOn(vm)
	up := newUpstreamResponse(resp, s.info.MaxBody, types)
	up.partialResponse = newPartialResponse(f, up, repeater)

	f.upstreamRes = up
	f.hook = ResponseModifier
	f.upstreamObj = nil
	f.upstreamHeaders = nil

	ctx := f.beginHook(s.info.MayUseWaitUntil)
	return &ResponseModifierRun{
		frame:       f,
		upstreamRes: up,
		run:         vm.Start(ctx, ResponseModifier, f, f.ctxObject(), f.upstream()),
	}
}

// RestoreHeadersWith registers restore, which must add the response headers that did not come from the upstream. If the
// hook returns a replacement Response, all headers are cleared, restore is called, and the Response's headers are then
// set on top.
func (r *ResponseModifierRun) RestoreHeadersWith(restore func(http.Header)) {
	r.upstreamRes.restoreHeader = restore
}

// Wait runs the hook until it either settles or needs the response body from DeliverBody.
func (r *ResponseModifierRun) Wait() { r.run.WaitUntil(r.WantsBody) }

// ResumeAndCheckDone runs the hook as far as possible without blocking, and reports whether the hook has settled. A
// hook that has timed out counts as settled.
func (r *ResponseModifierRun) ResumeAndCheckDone() bool { return r.run.Resume() }

// Done reports whether the hook has settled.
func (r *ResponseModifierRun) Done() bool { return r.run.Done() }

// WantsBody reports whether the hook is waiting for DeliverBody.
func (r *ResponseModifierRun) WantsBody() bool { return r.upstreamRes.settleDelivery != nil }

// BodyReplaced reports whether the hook has replaced the response body.
func (r *ResponseModifierRun) BodyReplaced() bool { return r.upstreamRes.bodyReplaced }

// DeliverBody passes the response body to the hook. The body must be as the upstream sent it, not decompressed.
func (r *ResponseModifierRun) DeliverBody(body []byte) {
	var err error
	if limit := r.upstreamRes.limit; limit > 0 && int64(len(body)) > limit {
		err = errBodyLimit
	}
	r.delivered = true
	r.completeBodyLoad(body, err)
}

// FailBodyReads makes the hook's attempts to read the response body fail with the given error. The body itself is not
// changed.
func (r *ResponseModifierRun) FailBodyReads(why error) {
	r.completeBodyLoad(nil, why)
}

// completeBodyLoad completes the loading of the body with its bytes or an error, and wakes the hook if it waits for
// that. It does nothing if the response has a body of its own to read from, or if that is already loaded.
func (r *ResponseModifierRun) completeBodyLoad(body []byte, err error) {
	up := r.upstreamRes
	if up.originalBody != nil || up.loadIfArrived() {
		return
	}

	if up.load == nil {
		up.load = &bodyLoad{done: make(chan struct{})}
	}
	up.load.raw = body
	up.load.err = err
	close(up.load.done)

	if up.settleDelivery != nil {
		settle := up.settleDelivery
		up.settleDelivery = nil
		settle(up.wakeWaiters)
	}
}

// Abandon cancels the hook when there is no longer a response to modify. Call it instead of Finish.
func (r *ResponseModifierRun) Abandon() {
	r.upstreamRes.partialResponse.hookEnded()
	_ = r.frame.endHook(r.run, nil)
	r.frame.background.hookEnded()
	r.frame.upstreamRes = nil
	r.frame.discardCustomProps()
}

// Finish waits for the hook and prepares the response for sending. The response's Body stays nil if no body was
// delivered and the hook did not replace it.
func (r *ResponseModifierRun) Finish() error {
	f := r.frame
	returned, err := r.run.Wait()
	if err == nil {
		err = r.applyResult(returned)
	}

	r.upstreamRes.partialResponse.hookEnded()
	err = f.endHook(r.run, err)
	f.background.hookEnded()
	f.upstreamRes = nil
	if r.WantsBody() {
		r.FailBodyReads(errors.New("it was sent to the client when the hook ended: await it in the hook"))
	}

	if err != nil {
		return err
	}

	up := r.upstreamRes
	up.prepareForSending()
	bodyUntouched := up.originalBody == nil && !r.delivered && !up.bodyReplaced
	if bodyUntouched && up.resp.Body != http.NoBody {
		up.resp.Body = nil
	}
	return nil
}

// applyResult applies the value that a successful hook has returned, and the hook's other changes.
func (r *ResponseModifierRun) applyResult(returned goja.Value) error {
	f := r.frame
	// The hook may return a Response to replace the upstream's.
	if _, isObject := returned.(*goja.Object); isObject {
		if err := r.upstreamRes.replaceWith(f, r.run, returned); err != nil {
			return err
		}
	}

	if !r.upstreamRes.bodyReplaced && f.looksLikeContent(returned) {
		// The error is thrown inside the VM, so that it names the hook and module.
		err := r.run.Do(func() error { f.vm.Must(r.upstreamRes.checkReturnedContent(f, returned)); return nil })
		if err != nil {
			return err
		}
	}

	// If a step has refused the request, the hook must not turn that into a success.
	if !f.scope.headerWritten {
		if err := f.refusal.checkStatus(r.upstreamRes.resp.StatusCode); err != nil {
			return err
		}
	}

	// Save the properties that the hook has added to objects such as ctx.
	if f.hasUnsavedCustomProps() {
		if err := r.run.Do(func() error { f.saveCustomProps(); return nil }); err != nil {
			return err
		}
	}

	// If the client asked for only a part of the response, the hook may have seen the whole one. Decide which of the
	// two the client gets.
	if r.upstreamRes.partialResponse == nil || f.scope.headerWritten {
		return nil
	}
	return r.run.Do(func() error { f.vm.Must(r.upstreamRes.partialResponse.chooseWholeOrFirst()); return nil })
}
