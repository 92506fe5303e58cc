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

// late is the background work that outlives a hook: the promises passed to ctx.waitUntil.
type late struct {
	f        *frame
	run      *js.Run // the call that continues in the background; nil until the hook ends
	promises []goja.Value

	// The next three fields matter only if frame.enter gave the hook a context that can outlive the request. Calling
	// cancel cancels that context. By default, a context.AfterFunc calls cancel when the request is canceled. To
	// prevent that, either set released or call attached, which is the AfterFunc's stop function.
	cancel   context.CancelCauseFunc
	attached func() bool
	released atomic.Bool

	watches []func() bool // each function unregisters one onDisconnect callback
}

// enter prepares f for a hook and returns the context to run the hook in. If detachable is true, the context can
// outlive the request.
func (f *frame) enter(detachable bool) context.Context {
	request := f.s.r.Context()
	f.late, f.claimsObj, f.consumerObj, f.loops = nil, nil, nil, f.s.r.Header["Cdn-Loop"]
	f.forwardedRead = f.s.info.State.forwardedRead
	if f.s.info.State.hostRead { // an earlier hook may have passed it on
		f.revealHost()
	}
	if !detachable {
		return request
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(request))
	l := &late{f: f, cancel: cancel}
	l.attached = context.AfterFunc(request, func() {
		if !l.released.Load() {
			cancel(context.Cause(request))
		}
	})
	f.late = l
	return ctx
}

// waitUntil implements ctx.waitUntil(promise).
func waitUntil(c *vmCache, call goja.FunctionCall) goja.Value {
	f := c.running()
	if f == nil {
		c.vm.ThrowType("request is finished")
	}
	if f.late == nil {
		f.late = &late{f: f}
	}
	f.refusal.claim()
	f.late.released.Store(true)
	f.late.promises = append(f.late.promises, call.Argument(0))
	return goja.Undefined()
}

// onDisconnect registers fn to be called if the client disconnects before the response is complete. Once a callback is
// registered, a disconnect no longer cancels the hook. Instead, fn must notify the script so that the script can stop.
func (l *late) onDisconnect(fn func()) {
	if l.begun() {
		return
	}
	l.released.Store(true)
	l.watches = append(l.watches, context.AfterFunc(l.f.s.r.Context(), fn))
}

// answered is called when the hook has ended, and stops watching for a client disconnect. If no background work
// follows, it also cancels the hook's context. l may be nil.
func (l *late) answered() {
	if l == nil {
		return
	}
	if l.attached != nil {
		l.attached()
	}
	for _, stop := range l.watches {
		stop()
	}
	l.watches = nil
	if l.run == nil {
		l.end()
		l.f.late = nil
	}
}

func (l *late) end() {
	if l.cancel != nil {
		l.cancel(nil)
	}
}

// leave is called when a hook has returned or failed with err. If the hook passed promises to ctx.waitUntil and has not
// exceeded a limit, leave saves r for [Scope.Linger] and returns true. The caller must then not end r.
func (l *late) leave(r *js.Run, err error) bool {
	if l == nil || len(l.promises) == 0 {
		return false
	}
	switch js.KindOf(err) {
	case 0, js.Throw, js.Reject:
		l.f.Peer()
		l.run = r
		l.f.s.late = l
		l.f.keepUpload(err != nil)
		return true
	}
	l.f.vm.Logger().Warn("ctx.waitUntil tasks were canceled because the hook exceeded a limit")
	return false
}

// begun reports whether the hook has ended and only its ctx.waitUntil work remains. From then on, scripts must not
// access the request. l may be nil.
func (l *late) begun() bool { return l != nil && l.run != nil }

// Lingers reports whether the last hook left background work on its VM. If so, no other hook can run on that VM.
func (s *Scope) Lingers() bool { return s.late != nil }

// Linger returns a function that waits for the promises that the last hook passed to ctx.waitUntil, or nil if there are
// none. The function may run on another goroutine while the request continues, and is bounded by the hook's timeout.
// Release the VM only after the function has returned.
func (s *Scope) Linger() (finish func() error) {
	l := s.late
	if l == nil {
		return nil
	}
	s.late = nil
	s.frame = nil
	return l.finish
}

// finish awaits the ctx.waitUntil promises, including any added meanwhile, and then ends l.run. It stops waiting when
// the hook's timeout expires. It returns the failures, joined.
func (l *late) finish() error {
	defer l.end()
	var failures []error
	ctx := l.f.vm.Context()
	awaited := 0
	for ; awaited < len(l.promises) && ctx.Err() == nil; awaited++ {
		if _, err := l.run.Await(l.promises[awaited]); err != nil && len(failures) < maxFailures {
			failures = append(failures, err)
		}
	}
	if awaited < len(l.promises) && failures == nil {
		failures = append(failures, fmt.Errorf("ctx.waitUntil: %w", context.Cause(ctx)))
	}
	l.run.End()
	headers.Forget(l.f.vm)
	return errors.Join(failures...)
}

// maxFailures is the maximum number of rejected promises reported per call.
const maxFailures = 10
