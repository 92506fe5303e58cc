package hook

import (
	"context"
	"sync/atomic"

	"github.com/dop251/goja"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// late is the background work that outlives a hook: the promises passed to ctx.waitUntil.
type late struct {
	f        *frame
	run      *js.Run // the call that continues in the background; nil until the hook ends
	promises []goja.Value

	// The next three fields apply if the hook runs in its own context, which can outlive the request (see enter).
	// cancel cancels the hook's context. Canceling the request does so too, until that link is cut, either by setting
	// released or by calling attached, the stop function from context.AfterFunc.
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

// leave is called when a hook has settled. If the hook has background work and has not exceeded a limit, leave saves
// the call for [Scope.Linger] and returns true.
func (l *late) leave(r *js.Run, err error) bool {
	if l == nil || len(l.promises) == 0 {
		return false
	}
	switch js.KindOf(err) {
	case 0, js.Throw, js.Reject:
		l.run, l.f.s.late = r, l
		l.f.keepUpload(err != nil)
		return true
	}
	l.f.vm.Logger().Warn("ctx.waitUntil tasks were canceled because the hook exceeded a limit")
	return false
}

// begun reports whether the background phase has begun, in which the request is no longer available.
func (l *late) begun() bool { return l != nil && l.run != nil }

// Lingers reports whether the last hook left background work on its VM. If so, no other hook can run on that VM.
func (s *Scope) Lingers() bool { return s.late != nil }

// Linger returns a function that finishes the last hook's background work, or nil if there is none. The function may
// run on another goroutine while the request continues, and takes at most the hook's remaining time. The VM can be
// released when it returns.
func (s *Scope) Linger() (finish func()) {
	l := s.late
	if l == nil {
		return nil
	}
	s.late, s.frame = nil, nil
	return l.finish
}

// finish awaits the promises, including any added meanwhile, until the call times out.
func (l *late) finish() {
	defer l.end()
	vm, failures := l.f.vm, 0
	for i := 0; i < len(l.promises) && vm.Context().Err() == nil; i++ {
		if _, err := l.run.Await(l.promises[i]); err != nil {
			if failures++; failures <= maxLogged {
				vm.Logger().Error("a ctx.waitUntil promise was rejected", zap.Error(err))
			}
		}
	}
	l.run.End()
	headers.Forget(vm)
}

// maxLogged is the maximum number of rejected promises logged per call.
const maxLogged = 10
