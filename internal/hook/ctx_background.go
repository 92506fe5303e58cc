package hook

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// backgroundWork is the background work that outlives a hook: the promises passed to ctx.waitUntil.
type backgroundWork struct {
	f        *frame
	run      *js.Run // the call that continues in the background; nil until the hook ends
	promises []goja.Value

	// The next three fields matter only if frame.beginHook gave the hook a context that can outlive the request.
	// Calling cancel cancels that context. By default, a context.AfterFunc calls cancel when the request is canceled.
	// To prevent that, either set survivesDisconnect or call stopCancelOnDisconnect, which is the AfterFunc's stop
	// function.
	cancel                 context.CancelCauseFunc
	stopCancelOnDisconnect func() bool
	survivesDisconnect     atomic.Bool

	stopWatchingRequest func() bool // nil until surviveDisconnect is called

	stopWatches []func() bool // each function unregisters one callback of watchClient
	aborts      []func()      // each function aborts one request.signal
	writeFailed bool          // the client has left during a streamed response

	signals       []*goja.Object // request.signal, of each Request whose signal the script has read
	responseWatch *responseWatch // nil unless the call waits for the end of a response that needs no VM
}

// beginHook prepares f, the state of a request on one VM, for a hook. It returns the context to run the hook in. If
// detachable is true, the context can outlive the request.
func (f *frame) beginHook(detachable bool) context.Context {
	requestCtx := f.scope.takeHookContext()
	f.background = nil
	f.claimsObj = nil // the JavaScript objects are built anew for each hook
	f.consumerObj = nil

	// These are copied for background work, which must not access the request.
	f.cdnLoop = f.scope.r.Header["Cdn-Loop"]
	f.forwardedHeadersRead = f.scope.info.State.forwardedRead
	if f.scope.info.State.hostWasRead { // an earlier hook may have passed the host on
		f.markHostAsRead()
	}

	if !detachable {
		return requestCtx
	}

	// The context is canceled with the request, unless the hook has asked by then to survive a disconnect.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(requestCtx))
	bg := &backgroundWork{f: f, cancel: cancel}
	bg.stopCancelOnDisconnect = context.AfterFunc(requestCtx, func() {
		if !bg.survivesDisconnect.Load() {
			cancel(context.Cause(requestCtx))
		}
	})
	f.background = bg
	return ctx
}

// waitUntil implements ctx.waitUntil(promise).
func waitUntil(c *vmCache, call goja.FunctionCall) goja.Value {
	f := c.runningFrame()
	if f == nil {
		c.vm.ThrowType("request is finished")
	}

	if f.background == nil {
		f.background = &backgroundWork{f: f}
	}
	f.refusal.moveHeldCallsToBackground()
	f.background.surviveDisconnect()
	f.background.promises = append(f.background.promises, call.Argument(0))
	return goja.Undefined()
}

// surviveDisconnect lets the call outlive its request. Once it does, no client waits for it, and its timeout no longer
// pauses.
func (bg *backgroundWork) surviveDisconnect() {
	if bg.survivesDisconnect.Load() {
		return
	}

	bg.survivesDisconnect.Store(true)
	bg.stopWatchingRequest = context.AfterFunc(bg.f.scope.r.Context(), js.WaitsOf(bg.f.vm).CountAll)
}

// onDisconnect registers a function that aborts request.signal if the client disconnects before the response is
// complete.
func (bg *backgroundWork) onDisconnect(signal *goja.Object, abort func()) {
	bg.signals = append(bg.signals, signal)
	bg.aborts = append(bg.aborts, abort)
	bg.watchClient(bg.abortSignals)
}

// abortSignals runs the listeners of request.signal, unless they have run already.
func (bg *backgroundWork) abortSignals() {
	aborts := bg.aborts
	bg.aborts = nil
	for _, abort := range aborts {
		abort()
	}
}

// cancelOnDisconnect registers a function that cancels the response's body if the client disconnects. That ends the
// hook, so the listeners of request.signal, and the promise callbacks that they cause, get their turn first.
func (bg *backgroundWork) cancelOnDisconnect(cancelBody func()) {
	bg.watchClient(func() {
		bg.abortSignals()
		js.Subscribe(bg.f.vm)(cancelBody)
	})
}

// watchClient runs fn on the event loop if the client disconnects before the response is complete. From now on, a
// disconnect no longer cancels the hook. Instead, fn must notify the script so that the script can stop.
func (bg *backgroundWork) watchClient(fn func()) {
	if bg.onlyBackgroundRemains() {
		return
	}
	bg.surviveDisconnect()

	runOnEventLoop := js.Subscribe(bg.f.vm)
	stop := context.AfterFunc(bg.f.scope.r.Context(), func() { runOnEventLoop(fn) })
	bg.stopWatches = append(bg.stopWatches, stop)
}

// hookEnded is called when the hook has ended, and stops watching for a client disconnect. If no background work
// follows, it also cancels the hook's context. bg may be nil.
func (bg *backgroundWork) hookEnded() {
	if bg == nil {
		return
	}

	if bg.stopCancelOnDisconnect != nil {
		bg.stopCancelOnDisconnect()
	}
	for _, stop := range bg.stopWatches {
		stop()
	}
	bg.stopWatches = nil

	if bg.run == nil {
		bg.cancelContext()
		bg.f.background = nil
	}
}

func (bg *backgroundWork) cancelContext() {
	if bg.stopWatchingRequest != nil {
		bg.stopWatchingRequest()
	}
	if bg.cancel != nil {
		bg.cancel(nil)
	}
}

// continueInBackground is called when a hook has returned or failed with err. If the hook passed promises to
// ctx.waitUntil or waits for a responseWatch, and has not exceeded a limit, it saves r for [Scope.TakeBackgroundWork]
// and returns true. The caller must then not end r.
func (bg *backgroundWork) continueInBackground(r *js.Run, err error) bool {
	if bg == nil || (len(bg.promises) == 0 && bg.responseWatch == nil) {
		return false
	}

	switch js.KindOf(err) {
	case 0, js.Throw, js.Reject: // 0: no error, or none of a script
		// These record who sent the request, and its ID for the log, while the request is still accessible.
		bg.f.Peer()
		bg.f.scope.info.State.ID()

		bg.run = r
		bg.f.scope.background = bg
		if len(bg.promises) > 0 {
			bg.f.bufferUploadForBackground(err != nil)
		}
		return true
	}

	bg.f.vm.Logger().Warn("ctx.waitUntil tasks were canceled because the hook exceeded a limit")
	return false
}

// onlyBackgroundRemains reports whether the hook has ended and only its ctx.waitUntil work remains. From then on,
// scripts must not access the request. bg may be nil.
func (bg *backgroundWork) onlyBackgroundRemains() bool { return bg != nil && bg.run != nil }

// HasBackgroundWork reports whether the last hook left background work on its VM. If so, no other hook can run on that
// VM.
func (s *Scope) HasBackgroundWork() bool { return s.background != nil }

// TakeBackgroundWork returns a function that waits for the promises that the last hook passed to ctx.waitUntil, or nil
// if there are none. The function may run on another goroutine while the request continues, and is bounded by the
// hook's timeout, which a responseWatch extends. Release the VM only after the function has returned.
func (s *Scope) TakeBackgroundWork() (finish func() error) {
	bg := s.background
	if bg == nil {
		return nil
	}

	s.background = nil
	s.frame = nil
	return bg.finish
}

// finish awaits the ctx.waitUntil promises, including any added meanwhile, and the responseWatch. It then ends bg.run.
// It stops waiting when the hook's timeout expires. It returns the failures, joined.
func (bg *backgroundWork) finish() error {
	defer bg.cancelContext()

	var failures []error
	ctx := bg.f.vm.Context()
	awaited := 0
	for ctx.Err() == nil && (awaited < len(bg.promises) || bg.responseWatch.isActive()) {
		var err error
		if awaited < len(bg.promises) {
			_, err = bg.run.Await(bg.promises[awaited])
			awaited++
		} else {
			err = bg.responseWatch.wait()
		}

		if err != nil && len(failures) < maxFailures {
			failures = append(failures, err)
		}
	}
	if awaited < len(bg.promises) && failures == nil {
		failures = append(failures, fmt.Errorf("ctx.waitUntil: %w", context.Cause(ctx)))
	}

	bg.responseWatch.stop()
	bg.run.End()
	headers.ForgetLastView(bg.f.vm)
	return errors.Join(failures...)
}

// maxFailures is the maximum number of rejected promises reported per call.
const maxFailures = 10
