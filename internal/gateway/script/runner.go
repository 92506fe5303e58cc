package script

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Runner runs the hooks of one request. It borrows a VM when the first hook is due, and keeps it as long as later hooks
// can use it.
type Runner struct {
	*program
	runtime        *Runtime
	names          telemetry.Names
	w              http.ResponseWriter
	req            *http.Request
	scope          *hook.Scope
	vm             *js.VM      // borrowed, or nil
	pool           *js.Pool    // the pool that vm belongs to
	leaveView      func()      // to call before vm is returned; see [overlay.View.EnterModule]
	earlierHeaders savedHeader // the response headers that earlier handlers have set

	modules []*resource.Module // for the reasons of failures

	record      *Record // nil for a step, whose effect on caches the chain knows
	state       *hook.State
	traced      bool
	currentHook int       // the running hook, as an index into hook.Hooks
	began       time.Time // when that hook began
	span        trace.Span

	failures []failure // not yet logged

	destination   Destination    // nil unless the module is the last of its route
	modifyErr     error          // the error of responseModifier, when the proxy has called it
	repeater      *hook.Repeater // nil unless MayRepeatRequest
	guard         bool           // the step has guard: true
	hasService    bool
	hasSetHeaders bool // hooks have set response headers before there is a response
}

// newRunner prepares a program for a request. The caller must call serve or finish.
func (b *Bundle) newRunner(
	w http.ResponseWriter, r *http.Request, compiled *program, names telemetry.Names, info hook.Info,
) *Runner {
	info.MayUseWaitUntil = compiled.usesWaitUntil
	info.MaxBody = compiled.maxBody()
	return &Runner{
		program:        compiled,
		runtime:        b.runtime,
		modules:        b.Modules,
		names:          names,
		w:              w,
		req:            r,
		traced:         telemetry.Traced(r.Context()),
		scope:          hook.NewScope(w, r, info),
		earlierHeaders: saveHeader(w.Header()),
		state:          info.State,
		guard:          info.IsGuard,
		hasService:     info.Service != nil,
	}
}

// runHook runs a hook on the VM of the request.
func (rn *Runner) runHook(hookIndex int, call func(*js.VM) error) error {
	if err := rn.borrowVM(); err != nil {
		return err
	}
	rn.beginHook(hookIndex)
	return rn.handleHookResult(call(rn.vm))
}

// beginHook starts timing a hook.
func (rn *Runner) beginHook(index int) {
	rn.currentHook = index
	rn.began = time.Now()
	if rn.traced {
		_, rn.span = telemetry.StartSpan(rn.req.Context(), "dgate.hook", trace.SpanKindInternal,
			attribute.String("dgate.hook", hook.Hooks[index].Name), attribute.String("dgate.module", rn.names.Module))
		rn.scope.SetNextHookSpan(rn.span)
	}
}

// endHook records the duration and the result of the hook that has run.
func (rn *Runner) endHook(err error) {
	stats := &rn.stats.hooks[rn.currentHook]
	stats.CallDurations.Observe(time.Since(rn.began))
	rn.state.Step(rn.began, rn.names.Module, hook.Hooks[rn.currentHook].Name) // for clients that watch requests live
	// A hook that the node has stopped for the sake of other requests is not at fault.
	wasStopped := errors.Is(err, memory.ErrShort) || errors.Is(err, js.ErrGaveWay)
	if err != nil && rn.req.Context().Err() == nil && !wasStopped {
		stats.Failures.Add(1)
	}
	telemetry.EndSpan(rn.span, err)
	rn.span = nil
}

// borrowVM gets a VM, unless the runner has one. It fails if the one that it has kept has given way.
func (rn *Runner) borrowVM() error {
	if err := rn.stopKeepingVM(); err != nil {
		return err
	}
	return rn.borrowVMWithin(0)
}

// borrowVMWithin is borrowVM with the patience of [js.Pool.GetWithin].
func (rn *Runner) borrowVMWithin(patience time.Duration) (err error) {
	if rn.vm == nil {
		view := overlay.ViewOf(rn.req.Context())
		rn.pool = rn.pools.poolFor(view)
		rn.leaveView = view.EnterModule(rn.names.Namespace, rn.names.Module)
		rn.vm, err = rn.pool.GetWithin(rn.req.Context(), rn.names.Route, patience)
	}
	return err
}

// keepVM keeps the VM, if the runner has one, for responseModifier. cancel ends the wait for the upstream.
func (rn *Runner) keepVM(cancel context.CancelCauseFunc) {
	if rn.vm != nil {
		rn.scope.NoteWaitForUpstream(rn.vm, cancel)
	}
}

// stopKeepingVM is called when the wait of keepVM is over. It returns an error if the request has had to give way.
func (rn *Runner) stopKeepingVM() error {
	if rn.vm == nil {
		return nil
	}
	return js.StopKeeping(rn.vm)
}

// handleHookResult records the result of a hook, and returns err. After an exception the VM is kept, so that
// errorHandler can see the thrown value. After other failures it may be unusable, and is released.
func (rn *Runner) handleHookResult(err error) error {
	failure := err
	// ErrRefused means that the hook has tried to serve a request that a guard has refused. Any client can cause that,
	// so it is not counted as a failure, which would look like an outage.
	if errors.Is(err, hook.ErrRefused) {
		failure = nil
		rn.warnOnce(&rn.warnedOfRefusal, hook.Hooks[rn.currentHook].Name+" cannot serve a refused request, "+
			"unless its module is a step with servesRefused: true", err)
	}

	rn.endHook(failure)
	if rn.record != nil && rn.scope.MayHaveReadClientData() {
		rn.record.MarkUncacheable()
	}
	if failure != nil {
		rn.recordFailure(failure)
	}

	switch js.KindOf(err) {
	case 0, js.Throw, js.Reject: // 0: no error, or none from the script
		rn.releaseVMIfBusy()
	default:
		rn.releaseVM()
	}
	return err
}

// releaseVMIfBusy releases the VM if the last hook has left tasks on it, so that the next hook need not wait for them.
func (rn *Runner) releaseVMIfBusy() {
	if rn.scope.HasBackgroundWork() {
		rn.releaseVM()
	}
}

// releaseVM returns the VM to its pool, at once or, if ctx.waitUntil tasks remain, when they have ended.
func (rn *Runner) releaseVM() {
	vm := rn.vm
	if vm == nil {
		return
	}
	rn.vm = nil

	if finish := rn.scope.TakeBackgroundWork(); finish != nil {
		rn.finishInBackground(vm, finish)
		return
	}
	rn.leaveView()
	rn.pool.Put(vm)
}

// finishInBackground calls finish in the background, which completes the ctx.waitUntil work of the last hook. It
// records the outcome, and then returns vm to its pool.
func (rn *Runner) finishInBackground(vm *js.VM, finish func() error) {
	// Copy the fields that the next hook changes.
	pool := rn.pool
	leave := rn.leaveView
	hookIndex := rn.currentHook
	alreadyCounted := slices.ContainsFunc(rn.failures, func(f failure) bool { return f.hook == hookIndex })

	// finishOnce reports whether the work has failed. A canary calls it too, to wait for that result.
	finishOnce := sync.OnceValue(func() bool {
		defer pool.Put(vm)
		defer leave()

		err := finish()
		if errors.Is(err, hook.ErrRefused) { // handleHookResult has reported that
			return false
		}

		rn.recordBackgroundEvent(err)
		if err == nil || errors.Is(err, context.Canceled) { // canceled: the client left before the work was registered
			return false
		}

		if !alreadyCounted {
			rn.stats.hooks[hookIndex].Failures.Add(1)
		}
		rn.logFailure(zapcore.ErrorLevel, msgBackgroundFailed, hook.Hooks[hookIndex].Name, err)
		return true
	})

	pool.MoveToBackground(rn.req.Context(), vm)
	rn.runtime.tasks.start(func() { finishOnce() })
	rn.state.AddBackgroundWaiter(finishOnce)
}

// finish releases the VM and sends the rest of a script's response. If that fails, it aborts the response, so that the
// client does not mistake it for complete. It does so even for a canceled request, whose client may still be reading: a
// read timeout, a half-closed connection and a revoked key all cancel the context.
func (rn *Runner) finish() {
	rn.releaseVM()
	if err := rn.scope.SendPendingResponse(); err != nil {
		if rn.req.Context().Err() == nil {
			rn.logAbortedResponse(err)
			rn.keepFirstHookError(err)
		}
		panic(http.ErrAbortHandler)
	}
}
