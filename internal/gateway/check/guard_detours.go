package check

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// skippedServiceStepWarnings warns if a step such as llm or mirror sends requests directly to a service, so that they
// skip that service's own guards (steps that admit only some clients) and token limits. It covers the changed
// resources, and the stored routes with such a step for a service whose steps change.
func (c *checker) skippedServiceStepWarnings() {
	for _, list := range c.stepLists {
		for _, ref := range resource.ServiceReferences(list.holder) {
			c.warnOfSkippedServiceSteps(list.holder.Key(), list.steps, ref)
		}
	}

	for _, draft := range c.exposure.changedDrafts() {
		if len(draft.changedServices) > 0 {
			c.warnOfStoredServiceDetours(draft)
		}
	}
}

// warnOfStoredServiceDetours is [checker.skippedServiceStepWarnings] for the unchanged routes of a draft, which is a
// namespace as it will be after the changes.
func (c *checker) warnOfStoredServiceDetours(draft *namespaceDraft) {
	mayNameService := func(r *resource.Route) bool { // a quick test that avoids decoding
		return r.Split != nil || bytes.Contains(r.Use, []byte(`"service"`))
	}
	for _, route := range draft.expandSplits(draft.routeNames(mayNameService)) {
		if c.changed[route.Resource.Key()] {
			continue
		}
		for _, ref := range resource.ServiceReferences(route.Resource) {
			if draft.changedServices[ref.Target.Name] != nil {
				c.warnOfSkippedServiceSteps(route.Resource.Key(), route.Steps, ref)
			}
		}
	}
}

// warnOfSkippedServiceSteps warns about each guard and token limit of the service that ref names, unless it is also in
// steps. holder is the resource that has ref and steps.
func (c *checker) warnOfSkippedServiceSteps(holder resource.Key, steps []resource.Step, ref resource.Reference) {
	service := c.exposure.draftOf(ref.Target.Namespace).serviceAfter(ref.Target.Name)
	if service == nil {
		return
	}

	for _, step := range service.Steps() {
		g := asRouterGuard(step)
		traits := c.exposure.traitsOf(g)
		isNoGuard := step.NeverGuards || (!step.Guard && c.exposure.isOutageOrMove(g))
		mayGuard := traits.Guard != policyinfo.NoGuard && !isNoGuard
		limitsTokens := traits.NeedsUsage
		protects := mayGuard || (limitsTokens && !ref.IsLLMModelEntry())
		sameStep := func(own resource.Step) bool { return asRouterGuard(own) == g }
		if protects && !slices.ContainsFunc(steps, sameStep) {
			c.warn(lint.GuardDetour.At(
				holder,
				ref.Field,
				"%s %s: %s: requests reach service %s without its step %s: list that step here too",
				holder.Kind,
				holder.Name,
				ref.Field,
				ref.Target.Name,
				step.Policy+step.Module,
			))
		}
	}
}
