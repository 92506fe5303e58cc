package hook

import (
	"context"
	"net/http"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// RunScheduled runs the hook scheduled for a time that its schedule has. If the script has left something to
// be done with ctx.waitUntil, finish does it; the VM can be given back after that.
func RunScheduled(ctx context.Context, vm *js.VM, info Info, schedule string, due time.Time) (finish func(), err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/", http.NoBody)
	if err != nil {
		return nil, err
	}
	info.Late = true
	s := NewScope(httpwriter.Discard{}, r, info)
	f := s.bind(vm)
	f.hook = Scheduled
	run := vm.StartWith(f.enter(true), Scheduled, f, func() []goja.Value {
		event := f.c.rt.NewObject()
		_ = event.Set("cron", schedule) // a new plain object takes everything
		_ = event.Set("scheduledTime", due.UnixMilli())
		return []goja.Value{event, f.c.environment(), f.context()}
	})
	err = f.finish(run, nil)
	f.late.answered()
	return s.Linger(), err
}
