package hook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// RunScheduled runs the scheduled hook for the given due time, and waits for its ctx.waitUntil work and its timers.
// dropped describes the timers that were due after the timeout, or is "".
func RunScheduled(
	ctx context.Context, vm *js.VM, info Info, schedule string, due time.Time,
) (dropped string, err error) {
	// A Scope needs a request, so the job gets a placeholder.
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/", http.NoBody)
	if err != nil {
		return "", err
	}

	info.MayUseWaitUntil = true
	s := NewScope(httpwriter.Discard{}, r, info)
	f := s.frameOn(vm)
	f.hook = Scheduled
	args := func() []goja.Value {
		vm.Context() // starts the timeout now, so that a timer of the same length is due after it
		return []goja.Value{scheduledEvent(vm, schedule, due), f.cache.environment(), f.ctxObject()}
	}
	// The context of a detachable hook can outlive the request.
	run := vm.StartWith(f.beginHook(true /* detachable */), Scheduled, f, args)

	var unfinished js.UnfinishedWork // filled in when the run ends
	run.RequireFinished(&unfinished)
	err = f.finishHook(run, nil) // the return value is ignored
	f.background.hookEnded()

	if finishBackground := s.TakeBackgroundWork(); finishBackground != nil {
		err = errors.Join(err, finishBackground())
	}
	return describeDropped(unfinished.DroppedTimers, vm.Limits().Timeout), errors.Join(err, unfinished.Err)
}

// describeDropped names timers by their delays. It returns "" if there are none.
func describeDropped(delays []time.Duration, timeout time.Duration) string {
	if len(delays) == 0 {
		return ""
	}

	const maxNamed = 5
	var names []string
	for _, delay := range delays[:min(len(delays), maxNamed)] {
		names = append(names, delay.String())
	}
	if len(delays) > maxNamed {
		names = append(names, fmt.Sprintf("and %d more", len(delays)-maxNamed))
	}
	return fmt.Sprintf("timers due after the timeout of %s: %s", timeout, strings.Join(names, ", "))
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
