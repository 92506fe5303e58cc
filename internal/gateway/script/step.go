package script

import (
	"encoding/json"
	"net/http"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Step is a module in a `use` list, or the first in a route's field "modules". Its hooks run around what follows it.
type Step struct {
	Bundle  *Bundle
	Modules []*resource.Module // those of Bundle may be earlier versions with the same source
	Names   telemetry.Names
	options json.RawMessage               // nil for a module of the field "modules"
	filled  atomic.Pointer[filledOptions] // for the current program
}

// NewStep returns a step that runs modules, the entry first, with the given ctx.options.
func (b Bundles) NewStep(modules []*resource.Module, names telemetry.Names, options json.RawMessage) *Step {
	return &Step{Bundle: b.Get(modules), Modules: modules, Names: names, options: options}
}

// WithBundles returns a copy of the step that runs on other bundles.
func (s *Step) WithBundles(b Bundles) *Step { return b.NewStep(s.Modules, s.Names, s.options) }

// Serve runs the hooks around next, as [Site.Serve] does. If denied is not nil, it is returned in place of running a
// module with a requestHandler.
func (s *Step) Serve(w http.ResponseWriter, r *http.Request, info hook.Info, denied error, next Next) error {
	runner, err := s.newRunner(w, r, info)
	switch {
	case err != nil:
		return err
	case denied != nil && runner.prog.HasHook(hook.RequestHandler):
		return denied
	}
	return runner.serve(next)
}

// Check is like [Step.Serve] for a copy of a request that another route serves, so no hook runs after next. A
// requestHandler may both judge and serve, so a declared guard with one returns denied.
func (s *Step) Check(w http.ResponseWriter, r *http.Request, info hook.Info, denied error, next Next) error {
	runner, err := s.newRunner(w, r, info)
	switch {
	case err != nil:
		return err
	case info.IsGuard && runner.prog.HasHook(hook.RequestHandler):
		return denied
	}

	defer runner.finish()
	if _, err := runner.examineRequest(); err != nil || runner.scope.HasStartedResponse() {
		return runner.handleError(err)
	}

	runner.state.Admission.MarkChecksPassed()
	runner.scope.ReleaseBody()
	runner.releaseVM()
	return next(runner.w, runner.req)
}

// newRunner prepares the hooks of the step for a request. An error is a *StatusError.
func (s *Step) newRunner(w http.ResponseWriter, r *http.Request, info hook.Info) (*Runner, error) {
	compiled, err := s.Bundle.ensureCompiled(r.Context())
	if err == nil {
		info.Options, err = s.optionsFor(compiled)
	}
	if err != nil {
		return nil, s.Bundle.runtime.reportLoadFailure(r.Context(), info.State, s.Names, err)
	}
	if compiled.openGuard != nil {
		return nil, compiled.openGuard
	}

	upstream.RemoveRoutingHeaders(r.Header) // a hook could mistake the client's for the gateway's
	return s.Bundle.newRunner(w, r, compiled, s.Names, info), nil
}

// optionsFor returns the step's options with the defaults of the module. They were checked when they were stored, but
// perhaps in another environment or by another program. If they are invalid now, the module does not run.
func (s *Step) optionsFor(compiled *program) (json.RawMessage, error) {
	f := s.filled.Load()
	if f == nil || f.program != compiled {
		f = &filledOptions{program: compiled}
		if s.options != nil {
			f.options, f.err = FillOptions(compiled.prog, s.options)
		} else if defaults, err := FillOptions(compiled.prog, json.RawMessage("{}")); err == nil {
			f.options = defaults // the field "modules" cannot give options, so missing ones are no error
		}
		s.filled.Store(f)
	}
	return f.options, f.err
}
