package script

import (
	"encoding/json"
	"net/http"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Step is a module in a `use` list. Its hooks run around the later steps.
type Step struct {
	Bundle  *Bundle
	Modules []*resource.Module
	Names   telemetry.Names
	options json.RawMessage
	filled  atomic.Pointer[filledOptions] // for the current program
}

// NewStep returns a step that runs modules, the entry first, with the given ctx.options.
func (b Bundles) NewStep(modules []*resource.Module, names telemetry.Names, options json.RawMessage) *Step {
	return &Step{Bundle: b.Get(modules), Modules: modules, Names: names, options: options}
}

// With returns a copy of the step that runs on other bundles.
func (s *Step) With(b Bundles) *Step { return b.NewStep(s.Modules, s.Names, s.options) }

// Serve runs the hooks around next, as [Site.Serve] does. If denied is not nil, it is returned in place of running a
// module with a requestHandler.
func (s *Step) Serve(w http.ResponseWriter, r *http.Request, info hook.Info, denied error, next Next) error {
	u, err := s.Bundle.load(r.Context())
	if err == nil {
		info.Options, err = s.optionsFor(u)
	}
	if err != nil {
		return s.Bundle.runtime.unloaded(r.Context(), s.Names, err)
	}
	if denied != nil && u.prog.Has(hook.RequestHandler) {
		return denied
	}
	return s.Bundle.newRunner(w, r, u, s.Names, info, telemetry.Traced(r.Context())).around(next)
}

// optionsFor are the options with the defaults of the module. They were checked when they were stored, but
// perhaps under another environment or by another program: if they do not fit, the module does not run.
func (s *Step) optionsFor(u *program) (json.RawMessage, error) {
	f := s.filled.Load()
	if f == nil || f.program != u {
		f = &filledOptions{program: u}
		f.options, f.err = FillOptions(u.prog, s.options)
		s.filled.Store(f)
	}
	return f.options, f.err
}

// around runs the hooks around next.
func (v *Runner) around(next Next) error {
	defer v.Finish()
	responded, err := v.modifyRequest()
	switch {
	case responded, err != nil:
	case v.prog.Has(hook.RequestHandler):
		err = v.run(hook.RequestHandler, v.scope.RequestHandler)
	default:
		return v.pass(next)
	}
	if err == nil {
		return nil
	}
	return v.Rescue(err)
}
