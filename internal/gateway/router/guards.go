package router

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Guard is a step that can reject a client because of who it is. Within a namespace, equal guards
// admit the same clients.
type Guard struct {
	Policy  string // empty for a module
	Module  string // empty for a policy
	Options string // compact JSON; empty for the entry module of a route
	When    string // empty if the step always runs
	header  string // set alone: an identity header that clients cannot forge; only in Route.Protections
	Known   bool   // false for modules and caddy steps, which may admit everyone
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

// setGuards lists the guards of a route in the order in which they run, and its protections. Optional
// authentication rejects no guest, but a path around it would let a client forge its identity headers.
func (p *Route) setGuards() {
	var guards, headers []Guard
	for _, step := range p.Steps {
		traits := policyinfo.TraitsOf(step.Policy, step.Options)
		p.preflights = p.preflights || traits.Preflights && step.When == ""
		if traits.RewritesPath {
			p.RewriteKey += string(step.Options) + step.When
		}
		for _, name := range traits.IdentityHeaders {
			headers = append(headers, Guard{header: http.CanonicalHeaderKey(name)})
		}
		if traits.Guard != policyinfo.NoGuard {
			guards = append(guards, Guard{
				Policy: step.Policy, Module: step.Module, Options: string(step.Options), When: step.When,
				Known: traits.Guard == policyinfo.KnownGuard,
			})
		}
	}
	if p.Resource.StripPath && slices.ContainsFunc(p.Resource.Paths, func(path string) bool { return path != "/*" && strings.HasSuffix(path, "*") }) {
		p.RewriteKey += "stripPath"
	}
	p.RewriteKey += p.Resource.Rewrite
	if len(p.Resource.Modules) > 0 { // the hooks of the others do not run
		guards = append(guards, Guard{Module: p.Resource.Modules[0]})
	}
	p.Protections = slices.Concat(guards, headers)
	p.Guards = slices.Clip(p.Protections[:len(guards)])
}

// Enforces reports whether the route has the guard, with the same condition or without one.
func (p *Route) Enforces(g Guard) bool {
	always := g
	always.When = ""
	return slices.Contains(p.Protections, g) || slices.Contains(p.Protections, always)
}
