package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// denial says which requests of a route denyByDefault rejects, whatever their credentials. The zero value is none.
type denial struct {
	rejectsAll bool   // every request is rejected
	reason     string // includes the fix
}

// denialOf says which requests of a route denyByDefault would reject, and why, even if the route's namespace does not
// have that setting. denyByDefault rejects the requests that no guard (a step that admits only some clients) has
// accepted. program returns the compiled modules of the route.
func (c traitCache) denialOf(route *router.Route, program programOf) denial {
	if route.Resource.Public {
		return denial{}
	}

	found := c.surveyGuards(route, program)
	if found.guardsAllRequests {
		return found.byEarlyResponder
	}

	// Some requests pass no guard. Choose the most specific advice.
	unusedAuthModule := moduleWithUnusedAuth(route, program)
	exempt := c.addressExemption(route)
	switch {
	case found.hasConditionalGuard && found.byEarlyResponder.reason != "":
		return found.byEarlyResponder
	case exempt != nil && exempt.Matcher == "client_ip":
		return denial{reason: fmt.Sprintf(
			"no guard accepts the addresses that its guard skips: add the step "+
				`{ ip: { allow: ['%s'] }, when: "client_ip('%[1]s')" }`, strings.Join(exempt.Ranges, "', '"),
		)}
	case found.hasConditionalGuard:
		return denial{
			reason: "each of its guards has a condition: add a guard without when, or set public: true to serve the other requests",
		}
	case unusedAuthModule != "":
		return denial{rejectsAll: true, reason: "it has no guard: " + authenticateAdvice(unusedAuthModule)}
	case found.possibleGuard != "":
		return denial{
			rejectsAll: true,
			reason: "it has no guard: add one to use, such as key-auth, or set public: true; if " + found.possibleGuard +
				" is a guard, set guard: true on its step",
		}
	case len(route.Resource.Modules) > 0:
		return denial{
			rejectsAll: true,
			reason:     "it has no guard: add one to use, such as key-auth, or set public: true; a module counts only as a step in use with guard: true",
		}
	}
	return denial{rejectsAll: true, reason: "it has no guard: add one to use, such as key-auth, or set public: true"}
}

// guardSurvey is what the steps of a route do to guard it, up to the point at which every request has met a guard.
type guardSurvey struct {
	guardsAllRequests   bool // there is such a point
	hasConditionalGuard bool
	byEarlyResponder    denial // the denial for a step that can serve requests ahead of all guards, if any
	possibleGuard       string // a step that may be a guard, but is not declared as one
}

func (c traitCache) surveyGuards(route *router.Route, program programOf) guardSurvey {
	moduleHasHook := func(module string, index int) bool {
		return module != "" && hasHook(program(route, module), index)
	}

	var found guardSurvey
	for i, step := range route.Steps {
		g := asRouterGuard(step)
		traits := c.traitsOf(g).WithDeclaredGuard(step.Guard)
		if traits.AdmitsAsGuard && (router.CoversAllRequests(route.Steps, i) || exemptsOnlyOthers(step.When, route)) {
			found.guardsAllRequests = true
			break
		}
		if traits.AdmitsAsGuard {
			found.hasConditionalGuard = true
			continue
		}
		if traits.Guard != policyinfo.UnknownGuard || step.Public {
			continue // it certainly is no guard, or is meant for everyone
		}

		isExposed := !found.hasConditionalGuard && !found.byEarlyResponder.rejectsAll
		if isExposed && (traits.MayReachUpstream || moduleHasHook(step.Module, hook.RequestHandler)) {
			found.byEarlyResponder = earlyResponderDenial(g, moduleHasHook(step.Module, hook.Authenticate))
			found.possibleGuard = g.String()
		} else if found.possibleGuard == "" {
			found.possibleGuard = g.String()
		}
	}
	return found
}

// exemptsOnlyOthers reports whether a condition holds for all requests of a route, because it exempts only paths that
// the route does not have. A namespace's guard with !path('/health') is an example.
func exemptsOnlyOthers(condition string, route *router.Route) bool {
	exemption := when.ExemptionOf(condition)
	if !exemption.IsComplete {
		return false
	}

	for _, glob := range exemption.Globs {
		for _, pattern := range route.Resource.Paths {
			if mayIncludePathOf(glob, pattern) || mayIncludePathOf(pattern, glob) {
				return false
			}
		}
	}
	return true
}

// mayIncludePathOf reports whether a path pattern may match a path of another one that has at least as long a fixed
// start. It disregards a trailing slash.
func mayIncludePathOf(pattern, other string) bool {
	start, isWhole := fixedStartOf(pattern)
	otherStart, _ := fixedStartOf(other)
	if isWhole {
		return start == otherStart || start == otherStart+"/"
	}
	return strings.HasPrefix(otherStart+"/", start)
}

// fixedStartOf returns a path pattern up to its first wildcard or parameter, and whether it has none. The result is in
// lower case, because Caddy's path matcher ignores case.
func fixedStartOf(pattern string) (start string, isWhole bool) {
	if i := strings.IndexAny(pattern, "*{?["); i >= 0 {
		return strings.ToLower(pattern[:i]), false
	}
	return strings.ToLower(pattern), true
}

// earlyResponderDenial returns the denial for a step that can serve requests itself, and that no guard precedes.
// authenticates says whether it is a module with the hook authenticate.
func earlyResponderDenial(step router.Guard, authenticates bool) denial {
	fix := "set guard: true on it if it is one"
	if authenticates {
		fix = authenticateAdvice(step.Module)
	} else if step.When != "" {
		fix += ", or public: true if anyone may get its responses"
	}

	reason := step.String() + " can serve requests before a guard has accepted them: move it after a guard, or " + fix
	return denial{rejectsAll: step.When == "", reason: reason}
}

// addressExemption returns the condition of a guard that only some addresses skip, or nil.
func (c traitCache) addressExemption(route *router.Route) *policyinfo.AddressTest {
	everyone := func(cidr string) bool { return strings.HasSuffix(cidr, "/0") }
	for _, g := range c.denyByDefaultGuards(route) {
		test := when.Reads(g.When).Address
		if test != nil && test.Negated && !slices.ContainsFunc(test.Ranges, everyone) {
			return test
		}
	}
	return nil
}

// skippedStep returns the first step that denyByDefault skips because no guard precedes it, or the zero value.
func (c traitCache) skippedStep(route *router.Route) router.Guard {
	for _, step := range route.Steps {
		g := asRouterGuard(step)
		traits := c.traitsOf(g).WithDeclaredGuard(step.Guard)
		if traits.AdmitsAsGuard {
			break
		}
		if traits.NeedsAdmission && route.NeedsGuard() {
			return g
		}
	}
	return router.Guard{}
}

// shareNote returns the text that follows the name of a route in a message about one share of its split, or "".
func shareNote(route *router.Route) string {
	if route.Resource.Split == nil {
		return ""
	}
	return " (the share of " + cmp.Or(route.Resource.Service, "no service") + ")"
}

// hasHook reports whether a program, which may be nil, has the hook with an index in [hook.Hooks].
func hasHook(prog *js.Program, index int) bool { return prog != nil && prog.HasHook(index) }

// checkDenials rejects a changed route if denyByDefault would reject all of its requests. It warns about routes that
// would get 403 for some requests or have a step skipped, and about unchanged routes that denyByDefault begins to
// affect.
func (c *checker) checkDenials() {
	distinct := map[lint.Finding]bool{}
	warnUpToLimit := func(finding lint.Finding) {
		isNew := !distinct[finding]
		distinct[finding] = true
		if isNew && len(distinct) <= maxListedWarnings {
			c.warn(finding)
		}
	}

	for _, draft := range c.exposure.changedDrafts() {
		if !draft.namespaceAfter.DenyByDefault {
			continue
		}
		for _, route := range draft.expandSplits(draft.affectedRouteNames()) {
			c.checkRouteDenial(draft, route, warnUpToLimit)
		}
	}

	if more := len(distinct) - maxListedWarnings; more > 0 {
		c.warn(lint.DeniedByDefault.New(
			"and %d more routes that denyByDefault affects; audit lists those that get 403", more,
		))
	}
}

// checkRouteDenial does the work of checkDenials for one route, or one share of its split, as it is after the changes.
func (c *checker) checkRouteDenial(draft *namespaceDraft, after *router.Route, warn func(lint.Finding)) {
	before := draft.storedCounterpart(after) // nil for a new route
	name := after.Resource.Name + shareNote(after)
	if after.Resource.Service != "" && draft.serviceAfter(after.Resource.Service) == nil {
		return // the missing service is reported elsewhere
	}
	if len(c.errs) > 0 && slices.ContainsFunc(after.Steps, c.isInvalidStep) {
		return // an invalid step may be a guard once it is corrected
	}

	e := c.exposure
	key := after.Resource.Key()
	denied := e.denialOf(after, e.programs.after)
	edited := c.changed[key] || before == nil
	switch {
	case denied.reason == "": // no request is denied, but a step may be skipped
		skipped := e.skippedStep(after)
		if skipped.Policy == "" || (!edited && e.skippedStep(before).Policy == skipped.Policy) {
			return
		}

		const format = "%s %s: denyByDefault of namespace %s skips %s, because it comes before the first guard: " +
			"move it after a guard"
		subject := draft.subjectOf(after, skipped)
		if subject != key {
			name = subject.Name
		}
		warn(lint.DeniedByDefault.At(subject, "use", format, subject.Kind, name, key.Namespace, skipped))
	case c.changed[key] && denied.rejectsAll:
		c.rejectSteps(key, fmt.Sprintf(
			"denyByDefault of namespace %s would reject every request to this route%s, because %s",
			key.Namespace, shareNote(after), denied.reason,
		))
	case edited || !before.NeedsGuard() || e.denialOf(before, e.programs.before) != denied:
		// The route is edited, or the denial is new.
		which := "some"
		if denied.rejectsAll {
			which = "all"
		}
		warn(lint.DeniedByDefault.At(
			key, "use",
			"route %s: denyByDefault of namespace %s responds to %s of its requests with 403, because %s",
			name, key.Namespace, which, denied.reason,
		))
	}
}
