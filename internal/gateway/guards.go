package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// guard is a step that can reject a client because of who it is. Within a namespace, equal guards
// admit the same clients.
type guard struct {
	policy  string // empty for a module
	module  string // empty for a policy
	options string // compact JSON; empty for the entry module of a route
	when    string // empty if the step always runs
	header  string // set alone: an identity header that clients cannot forge; only in Plan.protections
	known   bool   // false for modules and caddy steps, which may admit everyone
}

// String names the guard in messages.
func (g guard) String() string {
	if g.header != "" {
		return "a verified " + g.header
	}
	if g.module != "" {
		return "module " + g.module
	}
	return g.policy
}

// setGuards lists the guards of a plan in the order in which they run, and its protections. Optional
// authentication rejects no guest, but a path around it would let a client forge its identity headers.
func (p *Plan) setGuards() {
	var guards, headers []guard
	if p.chain != nil {
		for _, step := range p.chain.Steps {
			traits := policyinfo.TraitsOf(step.Policy, step.Options)
			p.preflights = p.preflights || traits.Preflights && step.When == ""
			if traits.RewritesPath {
				p.rewrite += string(step.Options) + step.When
			}
			for _, name := range traits.IdentityHeaders {
				headers = append(headers, guard{header: http.CanonicalHeaderKey(name)})
			}
			if traits.Guard != policyinfo.NoGuard {
				guards = append(guards, guard{
					policy: step.Policy, module: step.Module, options: string(step.Options), when: step.When,
					known: traits.Guard == policyinfo.KnownGuard,
				})
			}
		}
	}
	if p.route.StripPath && slices.ContainsFunc(p.route.Paths, func(path string) bool { return path != "/*" && strings.HasSuffix(path, "*") }) {
		p.rewrite += "stripPath"
	}
	p.rewrite += p.route.Rewrite
	if len(p.route.Modules) > 0 { // the hooks of the others do not run
		guards = append(guards, guard{module: p.route.Modules[0]})
	}
	p.protections = slices.Concat(guards, headers)
	p.guards = slices.Clip(p.protections[:len(guards)])
}

// enforces reports whether the plan has the guard, with the same condition or without one.
func (p *Plan) enforces(g guard) bool {
	always := g
	always.when = ""
	return slices.Contains(p.protections, g) || slices.Contains(p.protections, always)
}
