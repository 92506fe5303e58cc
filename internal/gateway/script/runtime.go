// Package script runs the hooks of modules for routes, steps, sites and schedules.
package script

import (
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Options are the settings of a [Runtime] that a reload can change.
type Options struct {
	Limits js.Limits
	Env    string      // identifies the environment that scripts see; VMs that saw another are replaced
	Logger *zap.Logger // the parent of the modules' loggers
}

// Runtime holds what all bundles share: the engine, the settings, the counters and the background tasks.
type Runtime struct {
	Engine *js.Engine
	Tail   *tail.Hub // set before the first request; may be nil

	options atomic.Pointer[Options]
	tasks   backgroundTasks
	modules modules
}

// NewRuntime returns a runtime on a new engine. Configure must be called before it is used.
func NewRuntime(engine js.Options) *Runtime {
	engine = hook.WithHooks(engine)
	engine.Data = "options"
	return &Runtime{Engine: js.NewEngine(engine), modules: modules{byName: map[telemetry.Names]*moduleStats{}}}
}

// Configure changes the settings, from the next request on.
func (rt *Runtime) Configure(options Options) { rt.options.Store(&options) }

// Wait waits for scheduled runs and ctx.waitUntil tasks. It returns how many still run when ctx ends.
func (rt *Runtime) Wait(ctx context.Context) int { return rt.tasks.wait(ctx) }

// Record is what the scripts of one request share, and what is known about them.
type Record struct {
	telemetry.Names
	State hook.State
	// Guards counts what the request has passed that may reject another request for the same URL. A cache does not
	// store a response from behind any of that.
	Guards int
}

// meet notes a module on the way of the request. One that only responds is like an upstream.
func (r *Record) meet(p *js.Program) {
	if p.Has(hook.RequestModifier) {
		r.Guards++
	}
}
