package hook

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// RunScheduled runs the scheduled hook for the given due time. If the script used ctx.waitUntil, the caller must call
// finish to complete the background work before releasing the VM. Otherwise finish is nil.
func RunScheduled(
	ctx context.Context, vm *js.VM, info Info, schedule string, due time.Time,
) (finish func() error, err error) {
	// A Scope needs a request, so the job gets a placeholder.
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/", http.NoBody)
	if err != nil {
		return nil, err
	}

	info.MayUseWaitUntil = true
	s := NewScope(httpwriter.Discard{}, r, info)
	f := s.frameOn(vm)
	f.hook = Scheduled
	args := func() []goja.Value {
		return []goja.Value{scheduledEvent(vm, schedule, due), f.cache.environment(), f.ctxObject()}
	}
	// The context of a detachable hook can outlive the request.
	run := vm.StartWith(f.beginHook(true /* detachable */), Scheduled, f, args)

	// Work that the job has not awaited, and that fails or is canceled, becomes this error.
	var unfinishedErr error
	run.RequireFinished(&unfinishedErr)
	err = f.finishHook(run, nil) // the return value is ignored
	f.background.hookEnded()

	if finishBackground := s.TakeBackgroundWork(); finishBackground != nil {
		return func() error {
			backgroundErr := finishBackground() // this call may set unfinishedErr
			return errors.Join(backgroundErr, unfinishedErr)
		}, err
	}
	if err == nil {
		err = unfinishedErr
	}
	return nil, err
}

// scheduledEvent returns the first argument of the scheduled hook.
func scheduledEvent(vm *js.VM, schedule string, due time.Time) *goja.Object {
	// Workers call noRetry to prevent what DGate never does.
	noRetry := vm.NewFunction("noRetry", 0, func(goja.FunctionCall) goja.Value { return goja.Undefined() })

	event := vm.Runtime().NewObject()
	_ = event.Set("cron", schedule) // cannot fail on a new plain object
	_ = event.Set("scheduledTime", due.UnixMilli())
	_ = event.Set("noRetry", noRetry)
	return event
}
