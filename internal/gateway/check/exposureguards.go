package check

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// loss describes the guards that are removed or weakened.
type loss struct {
	text  string // completes a sentence about the requests; empty if nothing is lost
	known bool   // whether a known guard is among them
}

// lost compares the guards of a stored route with those of a draft's route. If they hold, it compares the identity
// headers, which the same service still trusts.
func (e *exposure) lost(from, to *router.Route) (l loss) {
	var phrases []string
	for i, g := range from.Guards {
		phrase := e.weakening(from, i, to)
		if phrase != "" && !slices.Contains(phrases, phrase) && (g.Module == "" || e.modules.before(from, g)) {
			phrases, l.known = append(phrases, phrase), l.known || g.Known
		}
	}
	if phrases == nil && to.Resource.Service != "" && from.Resource.Service == to.Resource.Service && from.Resource.Namespace == to.Resource.Namespace {
		for _, g := range from.Protections[len(from.Guards):] {
			if phrase := "no longer requires " + g.String(); !to.Enforces(g) && !slices.Contains(phrases, phrase) {
				phrases = append(phrases, phrase)
			}
		}
	}
	l.text = strings.Join(phrases, ", and ")
	return l
}

// weakening says how the i-th guard of from is weaker in to, or returns "" if it is not. It never quotes
// options, which can be long or confidential.
func (e *exposure) weakening(from *router.Route, i int, to *router.Route) (phrase string) {
	g := from.Guards[i]
	for j, h := range to.Guards {
		if h.Policy != g.Policy || h.Module != g.Module || g.Known && !h.Known {
			continue
		}
		if g.Module != "" && (from.Resource.Namespace != to.Resource.Namespace || !e.modules.after(to, h)) {
			continue
		}
		reason := e.guardDifference(from, i, to, j)
		if reason == "" {
			return ""
		}
		if h == g || !slices.Contains(from.Guards, h) { // otherwise h is another step with the same policy
			phrase = "may admit more clients: " + reason
		}
	}
	switch {
	case phrase != "":
		return phrase
	case g.Known:
		return "no longer requires " + g.String()
	}
	return "is no longer checked by " + g.String() + ", which may be a guard"
}

// guardDifference says why the j-th guard of to may admit a request that the i-th guard of from rejects.
func (e *exposure) guardDifference(from *router.Route, i int, to *router.Route, j int) string {
	g, h := from.Guards[i], to.Guards[j]
	switch {
	case h.When == "":
	case g.When == "":
		return g.String() + " now has a condition"
	case g.When != h.When:
		return g.String() + " has a different condition"
	case strings.Contains(h.When, "dgate.") && (from.Resource.Key() != to.Resource.Key() || from.Resource.Service != to.Resource.Service),
		!slices.Equal(from.Resource.Paths, to.Resource.Paths) && resource.PathParams(h.When) != nil:
		return "the condition of " + g.String() + " depends on the route"
	}
	if g.Options != h.Options {
		names, ok := e.loosened[[2]router.Guard{g, h}]
		if !ok { // many routes can inherit one long list
			names = e.traitsOf(h).Access.Loosened(g.Options, h.Options)
			e.loosened[[2]router.Guard{g, h}] = names
		}
		if names != nil {
			return g.String() + " differs in " + abbreviate(names)
		}
	}
	// Modules and directives can respond before a guard runs.
	for _, early := range to.Guards[:j] {
		if !early.Known && !slices.Contains(from.Guards[:i], early) && slices.Contains(from.Guards[i:], early) {
			return early.String() + " now runs before " + g.String()
		}
	}
	if (h.When != "" || !h.Known) && !slices.Equal(e.rewriters(from, i, e.modules.before), e.rewriters(to, j, e.modules.after)) {
		return "the request may be rewritten differently before " + g.String()
	}
	return ""
}

// rewriters returns the steps before the i-th guard that can alter what its condition or its code sees.
func (e *exposure) rewriters(p *router.Route, i int, intercepts func(*router.Route, router.Guard) bool) (steps []router.Guard) {
	passed := 0
	for _, step := range p.Steps {
		s := router.Guard{Policy: step.Policy, Module: step.Module, Options: string(step.Options), When: step.When}
		traits := e.traitsOf(s)
		if traits.Guard != policyinfo.NoGuard {
			if passed++; passed > i {
				break
			}
		}
		if !traits.KeepsRequest && (s.Module == "" || intercepts(p, s)) {
			steps = append(steps, s)
		}
	}
	return steps
}

func (e *exposure) traitsOf(step router.Guard) policyinfo.Traits {
	traits, ok := e.traits[step]
	if !ok {
		traits = policyinfo.TraitsOf(step.Policy, json.RawMessage(step.Options))
		e.traits[step] = traits
	}
	return traits
}

// moduleGuards reports whether a module can stop a request, in a stored route and in a draft's route. Modules
// that only modify responses are not worth a warning. A module that cannot be analyzed counts as one that can.
type moduleGuards struct {
	before, after func(*router.Route, router.Guard) bool
}

func (c *checker) moduleGuards() moduleGuards {
	programs := map[*script.Bundle]*js.Program{}
	m := moduleGuards{
		before: func(p *router.Route, g router.Guard) bool {
			bundle := gateway.RouteOf(p).Bundle
			for _, s := range gateway.RouteOf(p).Chain.ScriptSteps() {
				if s.Names.Module == g.Module {
					bundle = s.Bundle
				}
			}
			if _, ok := programs[bundle]; !ok && bundle != nil {
				programs[bundle], _ = c.compile(bundle.Modules)
			}
			return intercepts(programs[bundle], g)
		},
	}
	m.after = func(p *router.Route, g router.Guard) bool {
		key := resource.Key{Kind: "module", Namespace: p.Resource.Namespace, Name: g.Module}
		if prog := cmp.Or(c.programs[routeEntry{p.Resource, g.Module}], c.alone[key]); prog != nil || c.changed[p.Resource.Key()] {
			return intercepts(prog, g)
		}
		return m.before(c.table.Namespaces[p.Resource.Namespace].Routes[p.Resource.Name].Route, g) // neither route nor module change
	}
	return m
}

// intercepts reports whether a program, nil if unknown, has a hook that can keep a request from its destination.
// The requestHandler of a route's entry module is the destination.
func intercepts(prog *js.Program, g router.Guard) bool {
	entry := g.Options == ""
	return prog == nil || prog.Has(hook.RequestModifier) || prog.Has(hook.FetchUpstream) || !entry && prog.Has(hook.RequestHandler)
}
