package router

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// Guard is a step that can reject a request. Within a namespace, equal guards admit the same clients.
type Guard struct {
	Policy  string // empty for a module
	Module  string // empty for a policy
	Options string // compact JSON; empty for the entry module of a route
	When    string // empty if the step always runs
	header  string // set alone: an identity header that clients cannot forge; only in Route.Protections
	Known   bool   // false for modules and caddy steps, which may admit everyone

	counters resource.Key // the resource that lists a limit, unless its counters are shared
	portable bool         // see [policyinfo.Traits.Portable]
}

// String names the guard in messages.
func (g Guard) String() string {
	if g.header != "" {
		return "a verified " + g.header
	}
	if g.Module != "" {
		return "module " + g.Module
	}
	return g.Policy
}

// Header returns the identity header that an element of [Route.Protections] stands for, or "".
func (g Guard) Header() string { return g.header }

// setGuards classifies the steps of a route. Optional authentication rejects no guest, but a path around it would let
// a client forge its identity headers.
func (p *Route) setGuards(owners []resource.Key) {
	var guards, headers, closed, others []Guard
	hasParams := slices.ContainsFunc(p.Resource.Paths, func(path string) bool { return strings.Contains(path, "{") })
	for i, step := range p.Steps {
		traits := step.Traits()
		p.preflights = p.preflights || (traits.Preflights && step.When == "")
		p.Guarded = p.Guarded || (traits.Admits && GuardsTheRest(p.Steps, i))
		if traits.RewritesPath {
			p.RewriteKey += string(step.Options) + step.When
		}
		for _, name := range traits.IdentityHeaders {
			headers = append(headers, Guard{header: http.CanonicalHeaderKey(name), portable: traits.Portable})
		}
		g := guardOf(step)
		g.Known = traits.Guard != policyinfo.UnknownGuard
		g.portable = traits.Portable
		if hasParams && traits.Reads.Params != nil { // a request of another route lacks their values
			g.portable = false
			p.judgesParams = p.judgesParams || !traits.NeverRejects
		}
		if traits.OwnCounters && owners != nil {
			g.counters = owners[i]
		}
		p.stepGuards = append(p.stepGuards, g)
		switch {
		case traits.NeverRejects, step.NeverGuards:
			continue
		case traits.Guard == policyinfo.NoGuard:
			others = append(others, g)
		default:
			guards = append(guards, g)
		}
		if when.Reads(step.When).May(policyinfo.Path) {
			p.setPathCondition(i, g)
		}
	}
	if p.Resource.StripPath &&
		slices.ContainsFunc(p.Resource.Paths, func(path string) bool {
			return path != "/*" && strings.HasSuffix(path, "*")
		}) {
		p.RewriteKey += "stripPath"
	}
	p.RewriteKey += p.Resource.Rewrite
	if last := p.Resource.Last(); last.Module != "" && !last.NeverGuards {
		guards = append(guards, Guard{Module: last.Module, Options: string(last.Options)})
	}
	if p.NeedsGuard() && !p.Guarded {
		closed = []Guard{{Policy: "a guard (denyByDefault)", Options: p.Resource.Name}}
	}
	p.checks = slices.Concat(guards, headers, closed, others)
	p.access = p.checks[:len(p.checks)-len(others)]
	p.Protections = slices.Clip(p.checks[:len(guards)+len(headers)])
	p.Guards = slices.Clip(p.checks[:len(guards)])
}

// GuardsTheRest reports whether every request has met a guard after the i-th step, which is one. That is so if the step
// has no condition, or the opposite of an earlier guard's, as in "the office's address, or a key".
func GuardsTheRest(steps []resource.Step, i int) bool {
	return steps[i].When == "" || slices.ContainsFunc(steps[:i], func(earlier resource.Step) bool {
		return when.Opposite(earlier.When, steps[i].When) && earlier.Traits().Admits
	})
}

func guardOf(step resource.Step) Guard {
	return Guard{Policy: step.Policy, Module: step.Module, Options: step.OptionsText(), When: step.When}
}

// NeedsGuard reports whether the route denies each request that no guard has accepted.
func (p *Route) NeedsGuard() bool { return p.denyByDefault && !p.Resource.Public }

// RespondsToPreflight reports whether r is a CORS preflight request, to which a step of the route responds.
func (p *Route) RespondsToPreflight(r *http.Request) bool { return p.preflights && IsPreflight(r) }

// Runs reports whether the route has a step of another, with the same condition or without one.
func (p *Route) Runs(other *Route, step int) bool { return p.Enforces(other.stepGuards[step]) }

// Enforces reports whether the route has the guard, with the same condition or without one.
func (p *Route) Enforces(g Guard) bool {
	if p.Shares != nil {
		return !slices.ContainsFunc(p.Shares, func(share *Route) bool { return !share.Enforces(g) })
	}
	return slices.ContainsFunc(p.checks, func(own Guard) bool {
		return own.Policy == g.Policy && own.Module == g.Module && own.header == g.header && own.Options == g.Options &&
			own.counters == g.counters && (own.When == "" || own.When == g.When)
	})
}
