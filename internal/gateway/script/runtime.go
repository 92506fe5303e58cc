// Package script runs the hooks of modules for routes, steps, sites and schedules.
//
// A [Runtime] (runtime.go) compiles lists of modules into a [Bundle] (bundle.go), which keeps its VMs in pools.go.
//
//   - The ways to run one: step.go in a `use` list, last.go as the last module of a route or a Worker, site.go for
//     dgate_js, authenticate.go for that policy, and scheduled.go on a schedule.
//   - For a request they create a [Runner] (runner.go). The order of the hooks, and errorHandler, are in sequence.go.
//   - responseModifier gets a response through modifierwriter.go. headers.go and framing.go decide which headers of
//     hooks replace the upstream's, and restrictions.go warns if that drops a CSP or a Cache-Control.
//   - Failures: status.go picks the status, failures.go logs them, and reason.go and hostreason.go remove request data
//     from their messages.
//   - options.go validates ctx.options, limits.go caps a module's limits, and console.go routes its log.
//   - bodytypes.go infers from the source whether modules use bodies, and needs.go says what they need of a response.
//   - background.go waits for scheduled runs and ctx.waitUntil, and stats.go counts the calls of hooks.
//
// The objects that hooks see are in package hook, and the VMs themselves in package js.
package script

import (
	"context"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// Options are the settings of a [Runtime] that a reload can change.
type Options struct {
	Limits    js.Limits
	MaxLimits MaxLimits
	Env       string      // identifies the environment that scripts see; VMs that saw another are replaced
	Logger    *zap.Logger // the parent of the modules' loggers
}

// Runtime holds what all bundles share: the engine, the settings, the counters and the background tasks.
type Runtime struct {
	Engine *js.Engine
	Tail   *tail.Hub  // set before the first request; may be nil
	Events *event.Log // replaced before the first request by that of the node, if there is one

	options atomic.Pointer[Options]
	tasks   backgroundTasks
	modules statsRegistry

	messageBudgets sync.Map // see [Runtime.messageBudget]
}

// NewRuntime returns a runtime on a new engine. Configure must be called before it is used.
func NewRuntime(engine js.Options) *Runtime {
	engine = hook.WithHookNames(engine)
	engine.DataExports = append(engine.DataExports, "options", "bodies")
	engine.CheckData = checkBodies
	if !engine.IsForReplay { // a rehearsal is part of a change, and no change depends on the signal
		engine.Memory = memory.Process
	}

	return &Runtime{
		Events:  new(event.Log),
		Engine:  js.NewEngine(engine),
		modules: statsRegistry{byName: map[telemetry.Names]*moduleStats{}},
	}
}

// Configure changes the settings, from the next request on.
func (rt *Runtime) Configure(options Options) { rt.options.Store(&options) }

// Wait waits for scheduled runs and ctx.waitUntil tasks. It returns how many still run when ctx ends.
func (rt *Runtime) Wait(ctx context.Context) int { return rt.tasks.wait(ctx) }

// Record is what the scripts of one request share, and what is known about them.
type Record struct {
	telemetry.Names
	Script hook.State

	uncacheableCount uint32 // how often the request has been marked as uncacheable
}

// MarkUncacheable records that another request for the same URL may get another response, or be rejected.
func (r *Record) MarkUncacheable() { r.uncacheableCount++ }

// UncacheableCount returns how often the request has been marked as uncacheable. A cache stores a response only if that
// has not grown while the response was produced.
func (r *Record) UncacheableCount() uint32 { return r.uncacheableCount }

// trackCacheability makes the hooks of a route or a site mark their response as uncacheable if they can reject the
// request, or once they have read more of it than its method and URL. A requestHandler is treated like an upstream.
func (rn *Runner) trackCacheability(record *Record) *Runner {
	rn.record = record
	if rn.prog.HasHook(hook.RequestModifier) {
		record.MarkUncacheable()
	}
	return rn
}
