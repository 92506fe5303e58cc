package check

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// lateGuardFinding is what goes wrong because a guard of a route runs after another step. A guard is a step that admits
// only some clients. Both the warnings about a change and the audit report it, so the message does not name the route.
type lateGuardFinding struct {
	lint.Finding
	early router.Guard // the other step
}

func (c traitCache) lateGuardFindings(
	route *router.Route, n *resource.Namespace, program programOf,
) []lateGuardFinding {
	return append(c.avoidedServiceGuards(route, n, program), c.withheldResponses(route, program)...)
}

// lateGuardWarnings reports the lateGuardFindings of the affected routes.
func (c *checker) lateGuardWarnings() {
	if len(c.errs) > 0 {
		return
	}

	var found lint.Findings
	for _, draft := range c.exposure.changedDrafts() {
		for _, route := range draft.expandSplits(draft.affectedRouteNames()) {
			findings := c.exposure.lateGuardFindings(route, draft.namespaceAfter, c.exposure.programs.after)
			for _, f := range findings {
				// A public route needs no guard, so it does not matter that one can be avoided.
				if f.Rule != lint.AvoidableGuard || !route.Resource.Public {
					key := draft.subjectOf(route, f.early)
					found = append(found, f.Rule.At(key, "use", "%s %s: %s", key.Kind, key.Name, f.Message))
				}
			}
		}
	}
	c.warn(found.Unique().LimitPerRule()...)
}

// avoidedServiceGuards reports the modules that get around a guard of the route's service, or of a share of its split,
// by choosing another service before that guard has run.
func (c traitCache) avoidedServiceGuards(
	route *router.Route, n *resource.Namespace, program programOf,
) (found []lateGuardFinding) {
	common := slices.Concat(n.Steps(), route.Resource.Steps())
	isCommon := func(step resource.Step) bool {
		guard := asRouterGuard(step)
		return slices.ContainsFunc(common, func(s resource.Step) bool { return asRouterGuard(s) == guard })
	}

	for i, lateStep := range route.Steps {
		guard := asRouterGuard(lateStep)
		traits := c.traitsOf(guard).WithDeclaredGuard(lateStep.Guard)
		rejectsClients := traits.AdmitsAsGuard || traits.Guard == policyinfo.PartialGuard
		if !rejectsClients || isCommon(lateStep) {
			continue
		}

		for _, step := range route.Steps[:i] {
			if step.Module != "" && isCommon(step) && hasHook(program(route, step.Module), hook.FetchUpstream) {
				finding := lint.AvoidableGuard.New(
					"%s of service %s does not run if fetchUpstream of module %s chooses another service: "+
						"move the guard to the route or the namespace", guard, route.Resource.Service, step.Module)
				found = append(found, lateGuardFinding{Finding: finding, early: asRouterGuard(step)})
			}
		}
	}
	return found
}

// withheldResponses reports the steps that serve content before the last guard that every request must pass. Such
// responses get 403.
func (c traitCache) withheldResponses(route *router.Route, program programOf) (found []lateGuardFinding) {
	guardIndex := c.stepOrderOf(route, program).lastRequiredGuard
	for _, step := range route.Steps[:max(guardIndex, 0)] {
		if !c.isPublic(step) && c.servesContent(route, step, program) {
			finding := lint.WithheldResponse.New(
				"%s responds before a later %s, so clients get 403: "+
					"set public: true on the step if anyone may get its response, or move it after the guard",
				asRouterGuard(step), asRouterGuard(route.Steps[guardIndex]))
			found = append(found, lateGuardFinding{Finding: finding, early: asRouterGuard(step)})
		}
	}
	return found
}

// servesContent reports whether a step is known to respond to some requests with content. A requestHandler that
// responds to all of them is left to checkResponders.
func (c traitCache) servesContent(route *router.Route, step resource.Step, program programOf) bool {
	if reads := when.Reads(step.When); reads.MayRead(policyinfo.Method) && !reads.MayRead(policyinfo.Path) {
		return false // probably for CORS preflight requests, which pass
	}

	moduleServes := func(m resource.StepModule) bool { return moduleServesContent(step, m, program(route, m.Name)) }
	return c.traitsOf(asRouterGuard(step)).ServesContent || slices.ContainsFunc(step.Modules(), moduleServes)
}

// moduleServesContent is servesContent for the module m of a step. prog is its program, or nil.
func moduleServesContent(step resource.Step, m resource.StepModule, prog *js.Program) bool {
	switch {
	case prog == nil, m.HandlesMessages:
		return false
	case m.IsAuthenticator:
		return slices.Contains(prog.Findings.HooksServingContent, "authenticate")
	case prog.HasHook(hook.RequestHandler):
		return step.When != ""
	default:
		return slices.Contains(prog.Findings.HooksServingContent, "requestModifier")
	}
}
