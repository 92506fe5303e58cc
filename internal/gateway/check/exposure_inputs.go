package check

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// inputDifference says why earlier steps may hand to.Guards[newIndex] another request or identity than
// from.Guards[oldIndex] gets, or returns "". That matters for a guard with a condition, and for a step that only may be
// a guard.
func (e *exposure) inputDifference(
	from *router.Route, oldIndex int, to *router.Route, newIndex int, readsPart readsParts,
) string {
	oldGuard := from.Guards[oldIndex]
	newGuard := to.Guards[newIndex]

	before := e.stepsBefore(from, oldIndex)
	after := e.stepsBefore(to, newIndex)
	before = slices.DeleteFunc(slices.Clone(before), func(step resource.Step) bool {
		return !step.Guard && isDeclaredNoGuard(to, asRouterGuard(step)) // this change may have added the declaration
	})

	// An earlier step can pass a header on to the guard in another form.
	guardStep := resource.Step{
		Policy: oldGuard.Policy, Module: oldGuard.Module, Options: []byte(oldGuard.Options), When: oldGuard.When,
	}
	readers := append(slices.Clip(before), guardStep)
	isRead := func(header string) bool {
		return slices.ContainsFunc(readers, func(s resource.Step) bool { return e.mayReadHeader(from, s, header) })
	}

	oldRewrites := e.rewritingSteps(from, before, e.programs.before, isRead)
	newRewrites := e.rewritingSteps(to, after, e.programs.after, isRead)
	if !slices.Equal(oldRewrites, newRewrites) {
		return "the request may be rewritten differently before " + oldGuard.String()
	}

	reads := when.Reads(newGuard.When)
	mayDependOnIdentity := !newGuard.IsDefinite || !reads.ReadsOnly(apartFromIdentity)
	if mayDependOnIdentity && !e.sameIdentity(before, after, to, readsPart(reads, policyinfo.User)) {
		return "authentication differs before " + oldGuard.String() + ", which may depend on it"
	}
	return ""
}

// apartFromIdentity has the parts of a request that authentication leaves alone. It sets and removes headers, and
// removes a key from the query.
const apartFromIdentity = policyinfo.Method | policyinfo.Host | policyinfo.Path | policyinfo.Route |
	policyinfo.Client | policyinfo.Connection

// sameIdentity reports whether a guard of to sees the same identity as before the change. before and after are the
// steps that precede it in the old and the new route, and readsUser says whether its condition reads the user. A
// removed guard is ignored, because it gets its own warning.
func (e *exposure) sameIdentity(before, after []resource.Step, to *router.Route, readsUser bool) bool {
	remaining := e.authenticatingSteps(to.Steps)
	old := slices.DeleteFunc(e.authenticatingSteps(before), func(g router.Guard) bool {
		return e.traitsOf(g).AdmitsAsGuard &&
			!slices.ContainsFunc(remaining, func(other router.Guard) bool { return other.Policy == g.Policy })
	})

	next := e.authenticatingSteps(after)
	if !readsUser { // further authentication only rejects more, so compare only the last steps
		next = next[max(0, len(next)-len(old)):]
	}

	return slices.EqualFunc(old, next, func(a, b router.Guard) bool {
		// The step may lose its condition, but not gain or change one.
		return a.Policy == b.Policy && (b.When == "" || b.When == a.When)
	})
}

// stepsBefore returns the steps that precede route.Guards[guardIndex].
func (e *exposure) stepsBefore(route *router.Route, guardIndex int) []resource.Step {
	guardsSeen := 0
	for n, step := range route.Steps {
		if e.traitsOf(asRouterGuard(step)).Guard != policyinfo.NoGuard && !step.NeverGuards {
			guardsSeen++
			if guardsSeen > guardIndex {
				return route.Steps[:n]
			}
		}
	}
	return route.Steps
}

// rewritingSteps returns those of a route's steps that can alter what a later condition or module sees. isRead says
// whether that may depend on a header.
func (e *exposure) rewritingSteps(
	route *router.Route, steps []resource.Step, program programOf, isRead func(header string) bool,
) (found []router.Guard) {
	for _, step := range steps {
		g := asRouterGuard(step)
		traits := e.traitsOf(g)
		switch {
		case step.NeverGuards, traits.NeverRewritesRequest:
		case traits.RewritesOnlyHeaders && !slices.ContainsFunc(traits.RewrittenHeaders, isRead):
		case g.Module == "" || canIntercept(program(route, g.Module), g):
			found = append(found, g)
		}
	}
	return found
}

// mayReadHeader reports whether what a step of a stored route does may depend on a request header.
func (e *exposure) mayReadHeader(route *router.Route, step resource.Step, name string) bool {
	if step.NeverGuards {
		return false
	}

	name = http.CanonicalHeaderKey(name)
	isPattern := strings.ContainsAny(name, "*{") // a wildcard or a placeholder
	if isPattern || name == "Host" {
		return true
	}

	condition := when.Reads(step.When)
	if condition.ComputedNames || condition.IsKnownToRead(policyinfo.Unknown) || namesHeader(condition, name) {
		return true
	}

	traits := e.traitsOf(asRouterGuard(step))
	if traits.MayReachUpstream || namesHeader(traits.PlaceholderReads, name) {
		return true
	}

	return slices.ContainsFunc(step.Modules(), func(m resource.StepModule) bool {
		if e.programs.before(route, m.Name) == nil {
			return true
		}
		return slices.ContainsFunc(gateway.RouteOf(route).Scripts(), func(s *script.Step) bool {
			return s.Names.Module == m.Name && s.MayReadHeader(name)
		})
	})
}

// namesHeader reports whether reads has the header with a canonical name.
func namesHeader(reads policyinfo.Reads, name string) bool {
	return slices.Contains(reads.Headers, name) || (name == "Cookie" && reads.Cookies != nil)
}
