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
	Policy     string // empty for a module
	Module     string // empty for a policy
	Options    string // compact JSON; empty for the entry module of a route
	When       string // empty if the step always runs
	header     string // set alone: an identity header that clients cannot forge; only in Route.Protections
	IsDefinite bool   // false for modules and caddy steps, which may admit everyone

	counters   resource.Key // the resource that lists a limit, unless its counters are shared
	runsOnCopy bool         // see [policyinfo.Traits.CanRunOnCopy]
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

// classifyGuards classifies the steps of a route that can reject requests, and sets the flags that follow from its
// steps. owners has the resource that lists each step, and may be nil. It builds four lists, each of which extends the
// one before:
//
//   - Guards: the steps that decide who gets in, or might.
//   - Protections adds the identity headers. Optional authentication rejects no guest, but a path around it would let a
//     client forge these headers.
//   - accessChecks adds the 403 of denyByDefault.
//   - guardsToCheck adds the other steps that can reject a request, such as rate limits.
func (route *Route) classifyGuards(owners []resource.Key) {
	var guards, headerGuards, defaultDeny, otherChecks []Guard
	hasParams := slices.ContainsFunc(route.Resource.Paths, func(path string) bool {
		return strings.Contains(path, "{")
	})
	for i, step := range route.Steps {
		traits := step.Traits()
		route.setStepFlags(i, &traits)
		for _, name := range traits.IdentityHeaders {
			header := http.CanonicalHeaderKey(name)
			headerGuards = append(headerGuards, Guard{header: header, runsOnCopy: traits.CanRunOnCopy})
		}

		g := guardOf(step)
		g.IsDefinite = traits.Guard != policyinfo.UnknownGuard
		g.runsOnCopy = traits.CanRunOnCopy
		// A step that reads path parameters cannot check a copy of another route's request, which lacks their values.
		if hasParams && traits.PlaceholderReads.Params != nil {
			g.runsOnCopy = false
			route.rejectsByPathParams = route.rejectsByPathParams || !traits.NeverRejects
		}
		if traits.HasOwnCounters && owners != nil {
			g.counters = owners[i]
		}
		route.stepGuards = append(route.stepGuards, g)

		switch {
		case traits.NeverRejects, step.NeverGuards:
			continue
		case traits.Guard == policyinfo.NoGuard: // it rejects requests, but not for who the client is
			otherChecks = append(otherChecks, g)
		default:
			guards = append(guards, g)
			route.classifyBarrier(i, owners, &traits)
		}
		if when.Reads(step.When).MayRead(policyinfo.Path) {
			route.setPathCondition(i, g)
		}
	}

	route.extendRewriteKey()
	// The route's final module is not among its steps, but may reject requests too.
	if last := route.Resource.FinalModuleStep(); last.Module != "" && !last.NeverGuards {
		guards = append(guards, Guard{Module: last.Module, Options: string(last.Options)})
		if last.Guard {
			route.barriers = append(route.barriers, guards[len(guards)-1])
		}
	}
	// The 403 of denyByDefault counts as a guard. The route's name makes it differ from that of every other route.
	if route.NeedsGuard() && !route.AlwaysRunsGuard {
		defaultDeny = []Guard{{Policy: "a guard (denyByDefault)", Options: route.Resource.Name}}
	}

	// The shorter lists are prefixes of the full one.
	route.guardsToCheck = slices.Concat(guards, headerGuards, defaultDeny, otherChecks)
	route.accessChecks = route.guardsToCheck[:len(route.guardsToCheck)-len(otherChecks)]
	route.Protections = slices.Clip(route.guardsToCheck[:len(guards)+len(headerGuards)])
	route.Guards = slices.Clip(route.guardsToCheck[:len(guards)])
}

// setStepFlags updates the fields of the route that summarize its steps, for the i-th step, which has the given traits.
func (route *Route) setStepFlags(i int, traits *policyinfo.Traits) {
	step := route.Steps[i]
	if traits.AnswersPreflights && step.When == "" {
		route.answersPreflights = true
	}
	if !route.AlwaysRunsGuard && traits.AdmitsAsGuard {
		route.AlwaysRunsGuard = CoversAllRequests(route.Steps, i)
	}
	if traits.RewritesPath {
		// RewriteKey only has to be equal for routes that rewrite paths in the same way.
		route.RewriteKey += string(step.Options) + step.When
	}
}

// extendRewriteKey adds the route's own fields stripPath and rewrite to RewriteKey, after the rewrites of its steps.
func (route *Route) extendRewriteKey() {
	isPrefixPattern := func(path string) bool { return path != "/*" && strings.HasSuffix(path, "*") }
	if route.Resource.StripPath && slices.ContainsFunc(route.Resource.Paths, isPrefixPattern) {
		route.RewriteKey += "stripPath"
	}
	route.RewriteKey += route.Resource.Rewrite
}

// CoversAllRequests reports whether every request has met a guard once it is past the i-th step, which must be a guard.
// That is so if the step has no condition, or the opposite of an earlier guard's, as in "the office's address, or a
// key".
func CoversAllRequests(steps []resource.Step, i int) bool {
	return steps[i].When == "" || slices.ContainsFunc(steps[:i], func(earlier resource.Step) bool {
		return when.AreComplementary(earlier.When, steps[i].When) && earlier.Traits().AdmitsAsGuard
	})
}

func guardOf(step resource.Step) Guard {
	return Guard{Policy: step.Policy, Module: step.Module, Options: step.OptionsText(), When: step.When}
}

// NeedsGuard reports whether the route denies each request that no guard has accepted.
func (route *Route) NeedsGuard() bool { return route.denyByDefault && !route.Resource.Public }

// RespondsToPreflight reports whether r is a CORS preflight request, to which a step of the route responds.
func (route *Route) RespondsToPreflight(r *http.Request) bool {
	return route.answersPreflights && IsPreflight(r)
}

// HasStepOf reports whether the route has the step of other with the given index, with the same condition or without
// one.
func (route *Route) HasStepOf(other *Route, step int) bool {
	return route.Enforces(other.stepGuards[step])
}

// Enforces reports whether the route has the guard, with the same condition or without one.
func (route *Route) Enforces(g Guard) bool {
	if route.Shares != nil { // a split enforces only what each of its shares does
		return !slices.ContainsFunc(route.Shares, func(share *Route) bool { return !share.Enforces(g) })
	}
	return slices.ContainsFunc(route.guardsToCheck, func(own Guard) bool {
		return own.Policy == g.Policy && own.Module == g.Module && own.header == g.header && own.Options == g.Options &&
			own.counters == g.counters && (own.When == "" || own.When == g.When)
	})
}
