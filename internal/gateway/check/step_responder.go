package check

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// firstResponderIndex returns the index of the first step that no request gets past, or -1. That is a module with a
// requestHandler and without a condition.
func firstResponderIndex(route *router.Route, steps []resource.Step, program programOf) int {
	return slices.IndexFunc(steps, func(step resource.Step) bool {
		return step.Module != "" && step.When == "" && hasHook(program(route, step.Module), hook.RequestHandler)
	})
}

// stepOrder describes the steps of a route that can respond before one of its guards, which are the steps that admit
// only some clients. An index is -1 if there is no such step.
type stepOrder struct {
	lastGuard              int
	lastRequiredGuard      int // the last guard that every request must pass; earlier successes get 403
	unconditionalResponder int // a step before lastGuard that no request gets past
	// firstPossibleResponder is the first step before lastGuard that is not public, and whose success reaches the
	// client, because the guards after it have conditions.
	firstPossibleResponder int
	firstPublic            int // the first step before lastGuard that is public

	responderBlocked bool // the successful responses of unconditionalResponder get 403
}

// stepOrderOf finds the steps of a route that can respond before its guards. program looks up a module's program.
func (c traitCache) stepOrderOf(route *router.Route, program programOf) stepOrder {
	firstGuard, lastGuard, lastRequiredGuard := c.guardIndexes(route.Steps)
	order := stepOrder{lastGuard: lastGuard, lastRequiredGuard: lastRequiredGuard, firstPossibleResponder: -1}

	beforeLastGuard := route.Steps[:max(order.lastGuard, 0)]
	order.unconditionalResponder = firstResponderIndex(route, beforeLastGuard, program)
	order.firstPublic = slices.IndexFunc(beforeLastGuard, c.isPublic)

	// The loop runs backward, so firstPossibleResponder ends up as the first such step.
	for i, step := range slices.Backward(beforeLastGuard) {
		if c.isPublic(step) {
			continue
		}
		beforeAnyGuard := route.NeedsGuard() && i < firstGuard // denyByDefault applies to the route
		beforeRequiredGuard := i < order.lastRequiredGuard
		if beforeRequiredGuard || beforeAnyGuard { // its successful responses get 403
			order.responderBlocked = order.responderBlocked || i == order.unconditionalResponder
			continue
		}

		// If no guard is required of every request, the conditional ones count.
		if order.lastRequiredGuard < 0 && c.mayServeContent(route, step, program) {
			order.firstPossibleResponder = i
		}
	}
	return order
}

// isPublic reports whether a step that precedes a guard may respond before it.
func (c traitCache) isPublic(step resource.Step) bool {
	return step.Public || c.traitsOf(asRouterGuard(step)).ServesOnlyConstantText
}

// guardIndexes returns the indexes of the first guard, the last guard, and the last guard that every request must pass
// if it gets that far. Each is -1 if there is none.
func (c traitCache) guardIndexes(steps []resource.Step) (first, last, lastRequired int) {
	first, last, lastRequired = -1, -1, -1
	for i, step := range steps {
		if !c.traitsOf(asRouterGuard(step)).WithDeclaredGuard(step.Guard).AdmitsAsGuard {
			continue
		}
		if first < 0 {
			first = i
		}
		last = i
		if router.CoversAllRequests(steps, i) {
			lastRequired = i
		}
	}
	return first, last, lastRequired
}

// mayServeContent reports whether a step can respond with content.
func (c traitCache) mayServeContent(route *router.Route, step resource.Step, program programOf) bool {
	g := asRouterGuard(step)
	if step.Module != "" {
		return canIntercept(program(route, step.Module), g)
	}

	// Only a policy whose behavior is unknown, such as a plugin, may respond.
	traits := c.traitsOf(g)
	return traits.Guard == policyinfo.UnknownGuard && !traits.NeverServesContent
}

// checkResponders warns about guards that never run because a module responds first. It rejects a new or changed
// route if that module's responses would get 403.
func (c *checker) checkResponders() { c.warnOfAffectedRoutes(c.examineResponders) }

// examineResponders is checkResponders for one route. It returns the warning, if there is one.
func (c *checker) examineResponders(draft *namespaceDraft, route *router.Route) (_ lint.Finding, found bool) {
	exposure := c.exposure
	order := exposure.stepOrderOf(route, exposure.programs.after)
	if order.unconditionalResponder < 0 {
		return lint.Finding{}, false
	}
	if route.NeedsGuard() && exposure.denialOf(route, exposure.programs.after).rejectsAll {
		return lint.Finding{}, false // denyByDefault rejects every request of the route, which checkDenials reports
	}

	key := route.Resource.Key()
	problem := fmt.Sprintf(
		"%s never runs, because the requestHandler of module %s responds first: put the guard before the module",
		asRouterGuard(route.Steps[order.lastGuard]),
		route.Steps[order.unconditionalResponder].Module,
	)
	if order.responderBlocked {
		problem += "; until then, its responses become 403"
		c.warn(lint.Defect.At(key, "use", "route %s: %s", key.Name, problem))
	}

	subject := draft.subjectOf(route, asRouterGuard(route.Steps[order.unconditionalResponder]))
	return lint.UnreachableGuard.At(subject, "use", "%s %s: %s", subject.Kind, subject.Name, problem), true
}

// rejectSteps records an error in the "use" list of a resource.
func (c *checker) rejectSteps(key resource.Key, problem string) {
	fe := resource.Invalid("use", "", "%s", problem)
	fe.Sentence = "use: " + fe.Problem
	c.reject(key, fe)
}

// warnOfAffectedRoutes calls examine for each route that the changes affect, unless they have errors, and warns about
// what it finds. examine may also reject a route, so it sees all of them, although only the first warnings of each rule
// are kept.
func (c *checker) warnOfAffectedRoutes(examine func(*namespaceDraft, *router.Route) (_ lint.Finding, found bool)) {
	if len(c.errs) > 0 {
		return
	}

	counts := map[lint.Rule]int{}
	seen := map[lint.Finding]bool{}
	for _, draft := range c.exposure.changedDrafts() {
		for _, route := range draft.expandSplits(draft.affectedRouteNames()) {
			if f, found := examine(draft, route); found && !seen[f] {
				seen[f] = true
				counts[f.Rule]++
				if counts[f.Rule] <= maxListedWarnings {
					c.warn(f)
				}
			}
		}
	}
}
