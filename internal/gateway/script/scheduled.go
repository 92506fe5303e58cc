package script

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// RunScheduled runs the module's hook named scheduled for the time due, as [hook.RunScheduled] does. It logs the
// error that it returns.
func (b *Bundle) RunScheduled(
	ctx context.Context, namespace *resource.Namespace, schedule string, due time.Time,
) (dropped string, err error) {
	b.runtime.tasks.add()
	defer b.runtime.tasks.done()
	defer func() {
		if err != nil {
			b.runtime.logFailure(
				zapcore.ErrorLevel, "a scheduled run failed", b.name(), hook.Hooks[hook.Scheduled].Name, err,
			)
		}
	}()

	compiled, err := b.ensureCompiled(ctx)
	if err != nil {
		return "", fmt.Errorf("compile: %w", err)
	}

	pool := compiled.pools.poolFor(nil) // nil selects the pool for live traffic, not that of a canary or rehearsal
	vm, err := pool.Get(ctx)
	if err != nil {
		return "", err
	}
	defer pool.Put(vm)

	stats := &compiled.stats.hooks[hook.Scheduled]
	began := time.Now()
	info := hook.Info{Namespace: namespace, MaxBody: compiled.maxBody()}
	dropped, err = hook.RunScheduled(ctx, vm, info, schedule, due)
	if js.KindOf(err) == js.Cancelled && ctx.Err() != nil {
		err = context.Cause(ctx)
	}

	stats.CallDurations.Observe(time.Since(began))
	if err != nil {
		stats.Failures.Add(1)
	}
	return dropped, err
}
