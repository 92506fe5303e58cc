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
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Runner runs the hooks of one request. It borrows a VM when the first of them is due, and keeps
// it as long as hooks that follow can use it.
type Runner struct {
	*program
	runtime *Runtime
	names   telemetry.Names
	w       http.ResponseWriter
	r       *http.Request
	scope   *hook.Scope
	vm      *js.VM      // borrowed, or nil
	pool    *js.Pool    // that vm belongs to
	leave   func()      // to call before vm is returned; see [overlay.View.Enter]
	before  savedHeader // the response headers that earlier handlers have set

	modules []*resource.Module // for the reasons of failures

	record *Record // nil for a step, before which no cache stores
	state  *hook.State
	traced bool
	hook   int // that runs, in hook.Hooks
	began  time.Time
	span   trace.Span

	failures []failure // not yet logged

	last       Destination    // nil unless the module is the last of its route
	modifyErr  error          // of its responseModifier, in the proxy
	repeater   *hook.Repeater // nil unless MayRepeat
	guard      bool           // the step has guard: true
	hasService bool
	setHeaders bool // hooks have set response headers before there is a response
}

// newRunner prepares a program for a request. The caller must call around or finish.
func (b *Bundle) newRunner(
	w http.ResponseWriter, r *http.Request, u *program, names telemetry.Names, info hook.Info,
) *Runner {
	info.Late, info.MaxBody = u.usesWaitUntil, u.maxBody()
	return &Runner{
		program: u, runtime: b.runtime, modules: b.Modules,
		names: names, w: w, r: r, traced: telemetry.Traced(r.Context()),
		scope: hook.NewScope(w, r, info), before: saveHeader(w.Header()), state: info.State,
		guard: info.Guard, hasService: info.Service != nil,
	}
}

// run runs a hook on the VM of the request.
func (s *Runner) run(hook int, call func(*js.VM) error) error {
	if err := s.borrow(); err != nil {
		return err
	}
	s.begin(hook)
	return s.returned(call(s.vm))
}

// begin starts timing a hook.
func (s *Runner) begin(index int) {
	s.hook, s.began = index, time.Now()
	if s.traced {
		_, s.span = telemetry.StartSpan(s.r.Context(), "dgate.hook", trace.SpanKindInternal,
			attribute.String("dgate.hook", hook.Hooks[index].Name), attribute.String("dgate.module", s.names.Module))
	}
}

// ended counts the hook that has run.
func (s *Runner) ended(err error) {
	stats := &s.stats.hooks[s.hook]
	stats.Took.Observe(time.Since(s.began))
	s.state.Step(s.began, s.names.Module, hook.Hooks[s.hook].Name)
	if err != nil && s.r.Context().Err() == nil {
		stats.Failures.Add(1)
	}
	telemetry.EndSpan(s.span, err)
	s.span = nil
}

// borrow gets a VM, unless the runner has one.
func (s *Runner) borrow() (err error) {
	if s.vm == nil {
		view := overlay.ViewOf(s.r.Context())
		s.pool, s.leave = s.pools.of(view), view.Enter(s.names.Namespace, s.names.Module)
		s.vm, err = s.pool.GetFor(s.r.Context(), s.names.Route)
	}
	return err
}

// returned handles the result of a hook. After an exception the VM is kept, so that errorHandler can see the thrown
// value. After other failures it may be unusable.
func (s *Runner) returned(err error) error {
	failure := err
	if errors.Is(err, hook.ErrRefused) { // any client can cause it, so it must not look like an outage
		failure = nil
		s.warnOnce(&s.warnedOfRefusal, hook.Hooks[s.hook].Name+" cannot serve a refused request, "+
			"unless its module is a step with servesRefused: true", err)
	}
	s.ended(failure)
	if s.record != nil && s.scope.ReadClient() {
		s.record.MarkPersonal()
	}
	if failure != nil {
		s.recordFailure(failure)
	}
	switch js.KindOf(err) {
	case 0, js.Throw, js.Reject:
		s.detach()
	default:
		s.release()
	}
	return err
}

// detach releases the VM if the last hook has left tasks on it, so that the next hook need not wait for them.
func (s *Runner) detach() {
	if s.scope.Lingers() {
		s.release()
	}
}

// release returns the VM to its pool.
func (s *Runner) release() {
	if vm := s.vm; vm != nil {
		s.vm = nil
		finish := s.scope.Linger()
		if finish == nil {
			s.leave()
			s.pool.Put(vm)
			return
		}
		s.linger(vm, finish)
	}
}

// linger completes the ctx.waitUntil work of the last hook in the background, records its outcome, and returns vm.
func (s *Runner) linger(vm *js.VM, finish func() error) {
	pool, leave, index := s.pool, s.leave, s.hook // the next hook changes them
	counted := slices.ContainsFunc(s.failures, func(f failure) bool { return f.hook == index })
	failed := sync.OnceValue(func() bool {
		defer pool.Put(vm)
		defer leave()
		err := finish()
		if errors.Is(err, hook.ErrRefused) { // returned has reported that
			return false
		}
		s.reportBackground(err)
		if err == nil || errors.Is(err, context.Canceled) { // the client left before the work was registered
			return false
		}
		if !counted {
			s.stats.hooks[index].Failures.Add(1)
		}
		s.runtime.logFailure(zapcore.ErrorLevel, msgBackgroundFailed, s.names, hook.Hooks[index].Name, err)
		return true
	})
	s.runtime.tasks.start(func() { failed() })
	s.state.AddBackground(failed)
}

// finish releases the VM and sends the rest of a script's response. If that fails, it aborts the response, so that the
// client does not take it for complete. The client of a canceled request may still be reading: a read timeout, a
// half-closed connection and a revoked key all cancel the context.
func (s *Runner) finish() {
	s.release()
	if err := s.scope.SendRest(); err != nil {
		if s.r.Context().Err() == nil {
			s.logBroken(err)
			s.noteFailure(err)
		}
		panic(http.ErrAbortHandler)
	}
}
