package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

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

// lost compares the guards of a stored plan with those of a draft's plan. If they hold, it compares the identity
// headers, which the same service still trusts.
func (e *exposure) lost(from, to *Plan) (l loss) {
	var phrases []string
	for i, g := range from.guards {
		phrase := e.weakening(from, i, to)
		if phrase != "" && !slices.Contains(phrases, phrase) && (g.module == "" || e.modules.before(from, g)) {
			phrases, l.known = append(phrases, phrase), l.known || g.known
		}
	}
	if phrases == nil && to.route.Service != "" && from.route.Service == to.route.Service && from.route.Namespace == to.route.Namespace {
		for _, g := range from.protections[len(from.guards):] {
			if phrase := "no longer requires " + g.String(); !to.enforces(g) && !slices.Contains(phrases, phrase) {
				phrases = append(phrases, phrase)
			}
		}
	}
	l.text = strings.Join(phrases, ", and ")
	return l
}

// weakening says how the i-th guard of from is weaker in to, or returns "" if it is not. It never quotes
// options, which can be long or confidential.
func (e *exposure) weakening(from *Plan, i int, to *Plan) (phrase string) {
	g := from.guards[i]
	for j, h := range to.guards {
		if h.policy != g.policy || h.module != g.module || g.known && !h.known {
			continue
		}
		if g.module != "" && (from.route.Namespace != to.route.Namespace || !e.modules.after(to, h)) {
			continue
		}
		reason := e.guardDifference(from, i, to, j)
		if reason == "" {
			return ""
		}
		if h == g || !slices.Contains(from.guards, h) { // otherwise h is another step with the same policy
			phrase = "may admit more clients: " + reason
		}
	}
	switch {
	case phrase != "":
		return phrase
	case g.known:
		return "no longer requires " + g.String()
	}
	return "is no longer checked by " + g.String() + ", which may be a guard"
}

// guardDifference says why the j-th guard of to may admit a request that the i-th guard of from rejects.
func (e *exposure) guardDifference(from *Plan, i int, to *Plan, j int) string {
	g, h := from.guards[i], to.guards[j]
	switch {
	case h.when == "":
	case g.when == "":
		return g.String() + " now has a condition"
	case g.when != h.when:
		return g.String() + " has a different condition"
	case strings.Contains(h.when, "dgate.") && (from.route.Key() != to.route.Key() || from.route.Service != to.route.Service),
		!slices.Equal(from.route.Paths, to.route.Paths) && resource.PathParams(h.when) != nil:
		return "the condition of " + g.String() + " depends on the route"
	}
	if g.options != h.options {
		names, ok := e.loosened[[2]guard{g, h}]
		if !ok { // many routes can inherit one long list
			names = e.traitsOf(h).Access.Loosened(g.options, h.options)
			e.loosened[[2]guard{g, h}] = names
		}
		if names != nil {
			return g.String() + " differs in " + abbreviate(names)
		}
	}
	// Modules and directives can respond before a guard runs.
	for _, early := range to.guards[:j] {
		if !early.known && !slices.Contains(from.guards[:i], early) && slices.Contains(from.guards[i:], early) {
			return early.String() + " now runs before " + g.String()
		}
	}
	if (h.when != "" || !h.known) && !slices.Equal(e.rewriters(from, i, e.modules.before), e.rewriters(to, j, e.modules.after)) {
		return "the request may be rewritten differently before " + g.String()
	}
	return ""
}

// rewriters returns the steps before the i-th guard that can alter what its condition or its code sees.
func (e *exposure) rewriters(p *Plan, i int, intercepts func(*Plan, guard) bool) (steps []guard) {
	if p.chain == nil {
		return nil
	}
	passed := 0
	for _, step := range p.chain.Steps {
		s := guard{policy: step.Policy, module: step.Module, options: string(step.Options), when: step.When}
		traits := e.traitsOf(s)
		if traits.Guard != policyinfo.NoGuard {
			if passed++; passed > i {
				break
			}
		}
		if !traits.KeepsRequest && (s.module == "" || intercepts(p, s)) {
			steps = append(steps, s)
		}
	}
	return steps
}

func (e *exposure) traitsOf(step guard) policyinfo.Traits {
	traits, ok := e.traits[step]
	if !ok {
		traits = policyinfo.TraitsOf(step.policy, json.RawMessage(step.options))
		e.traits[step] = traits
	}
	return traits
}

// moduleGuards reports whether a module can stop a request, in a stored plan and in a draft's plan. Modules
// that only modify responses are not worth a warning. A module that cannot be analyzed counts as one that can.
type moduleGuards struct{ before, after func(*Plan, guard) bool }

func (c *checker) moduleGuards(ctx context.Context, table *Table) moduleGuards {
	programs := map[*code]*js.Program{}
	m := moduleGuards{
		before: func(p *Plan, g guard) bool {
			bundle := p.code
			for _, s := range p.chain.scripts() {
				if s.names.Module == g.module {
					bundle = s.code
				}
			}
			if _, ok := programs[bundle]; !ok && bundle != nil {
				programs[bundle], _ = c.gateway.engine.Compile(ctx, sources(bundle.modules), c.gateway.options.Load().Limits)
			}
			return intercepts(programs[bundle], g)
		},
	}
	m.after = func(p *Plan, g guard) bool {
		key := resource.Key{Kind: "module", Namespace: p.route.Namespace, Name: g.module}
		if prog := cmp.Or(c.programs[routeEntry{p.route, g.module}], c.alone[key]); prog != nil || c.changed[p.route.Key()] {
			return intercepts(prog, g)
		}
		return m.before(table.namespaces[p.route.Namespace].plans[p.route.Name], g) // neither route nor module change
	}
	return m
}

// intercepts reports whether a program, nil if unknown, has a hook that can keep a request from its destination.
// The requestHandler of a route's entry module is the destination.
func intercepts(prog *js.Program, g guard) bool {
	entry := g.options == ""
	return prog == nil || prog.Has(hook.RequestModifier) || prog.Has(hook.FetchUpstream) || !entry && prog.Has(hook.RequestHandler)
}
