package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Script is a module whose hooks run around what comes after it.
type Script struct {
	code    *code
	modules []*resource.Module
	names   Names
	options json.RawMessage
	filled  atomic.Pointer[filledOptions] // of the unit that runs
}

// newScript readies the module of a step.
func newScript(route *resource.Route, step resource.Step, bundle []string, objs *objects, unit func([]*resource.Module) *code) (*Script, error) {
	modules, err := objs.bundle(route, bundle)
	if err != nil {
		return nil, err
	}
	return &Script{
		code: unit(modules), modules: modules, options: step.Options,
		names: Names{Namespace: route.Namespace, Route: route.Name, Service: route.Service, Module: step.Module},
	}, nil
}

// bundleOf names the modules that a step of a resource runs with. Only a route's own steps can import its modules: one
// of a namespace or a service is the same program on every route.
func bundleOf(holder resource.Key, route *resource.Route, entry string) []string {
	if holder.Kind != "route" {
		return []string{entry}
	}
	return route.Bundle(entry)
}

// bundle returns the named modules for a route.
func (objs *objects) bundle(route *resource.Route, names []string) ([]*resource.Module, error) {
	modules := make([]*resource.Module, len(names))
	for i, name := range names {
		if modules[i] = objs.modules[name]; modules[i] == nil {
			return nil, fmt.Errorf("route %s: module not found: %s", route.Name, name)
		}
	}
	return modules, nil
}

// Serve runs the hooks around next, as [Site.Serve] does, for a request that has matched the route.
func (s *Script) Serve(w http.ResponseWriter, r *http.Request, m Match, client string, trace *Trace, next Next) error {
	p := m.Plan
	u, err := s.code.load(r.Context())
	var options json.RawMessage
	if err == nil {
		options, err = s.optionsFor(u)
	}
	if err != nil {
		return s.code.gateway.unloaded(r.Context(), s.names, err)
	}
	return s.code.around(u, w, r, s.names, hook.Info{
		RemoteAddr: client, Params: m.params, Options: options, State: &trace.State,
		Service: p.serviceView(), Route: p.route, Namespace: p.namespace,
	}, next)
}

// optionsFor are the options with the defaults of the module. They were checked when they were stored, but
// perhaps under another environment or by another program: if they do not fit, the module does not run.
func (s *Script) optionsFor(u *unit) (json.RawMessage, error) {
	f := s.filled.Load()
	if f == nil || f.unit != u {
		f = &filledOptions{unit: u}
		f.options, f.err = fillOptions(u.prog, s.options)
		s.filled.Store(f)
	}
	return f.options, f.err
}

// around runs the hooks of a bundle around next.
func (c *code) around(u *unit, w http.ResponseWriter, r *http.Request, names Names, info hook.Info, next Next) error {
	info.MaxBody = cmp.Or(u.limits.Body, js.DefaultBody)
	v := &visit{maxBody: info.MaxBody, runner: c.gateway.newRunner(w, r, u, names, info)}
	v.traced = traced(r.Context())
	defer v.finish()
	answered, err := v.modifyRequest()
	switch {
	case answered, err != nil:
	case u.prog.Has(hook.RequestHandler):
		err = v.run(hook.RequestHandler, v.scope.RequestHandler)
	default:
		return v.pass(next)
	}
	if err == nil {
		return nil
	}
	return v.rescue(err)
}
