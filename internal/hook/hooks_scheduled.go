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

// strictSchedule is the name of an export that makes a job fail if some of its work is canceled when it ends. Other
// jobs get a warning, because they may abandon work on purpose, as with Promise.race.
const strictSchedule = "strictSchedule"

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
		event := f.cache.rt.NewObject()
		_ = event.Set("cron", schedule) // cannot fail on a new plain object
		_ = event.Set("scheduledTime", due.UnixMilli())
		return []goja.Value{event, f.cache.environment(), f.ctxObject()}
	}
	// The context of a detachable hook can outlive the request.
	run := vm.StartWith(f.beginHook(true /* detachable */), Scheduled, f, args)

	// If the module exports strictSchedule = true, work that is canceled when the job ends becomes this error.
	var canceledWorkErr error
	if string(vm.Program().DataExportJSON(strictSchedule)) == "true" {
		run.RequireFinished(&canceledWorkErr)
	}
	err = f.finishHook(run, nil) // the return value is ignored
	f.background.hookEnded()

	if finishBackground := s.TakeBackgroundWork(); finishBackground != nil {
		return func() error {
			backgroundErr := finishBackground() // this call may set canceledWorkErr
			return errors.Join(backgroundErr, canceledWorkErr)
		}, err
	}
	if err == nil {
		err = canceledWorkErr
	}
	return nil, err
}
