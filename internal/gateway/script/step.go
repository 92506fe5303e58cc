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

// Serve runs the hooks around next, as [Site.Serve] does.
func (s *Step) Serve(w http.ResponseWriter, r *http.Request, info hook.Info, next Next) error {
	u, err := s.Bundle.load(r.Context())
	if err == nil {
		info.Options, err = s.optionsFor(u)
	}
	if err != nil {
		return s.Bundle.runtime.unloaded(r.Context(), s.Names, err)
	}
	return s.Bundle.around(u, w, r, s.Names, info, next)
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

// around runs the hooks of a bundle around next.
func (c *Bundle) around(u *program, w http.ResponseWriter, r *http.Request, names telemetry.Names, info hook.Info, next Next) error {
	v := c.newRunner(w, r, u, names, info, telemetry.Traced(r.Context()))
	defer v.Finish()
	responded, err := v.modifyRequest()
	switch {
	case responded, err != nil:
	case u.prog.Has(hook.RequestHandler):
		err = v.run(hook.RequestHandler, v.scope.RequestHandler)
	default:
		return v.pass(next)
	}
	if err == nil {
		return nil
	}
	return v.Rescue(err)
}
