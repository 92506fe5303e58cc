package check

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// detourWarnings reports the guards and token limits of a service that requests skip, because a step such as llm or
// mirror names the service. It covers the changed resources, and the stored routes that name a service whose steps
// change.
func (c *checker) detourWarnings() {
	for _, run := range c.runs {
		for _, ref := range resource.ServiceUses(run.of) {
			c.detourWarning(run.of.Key(), run.steps, ref)
		}
	}
	for _, d := range c.exposure.drafts() {
		if len(d.services) == 0 {
			continue
		}
		for _, p := range d.ways(d.names(func(r *resource.Route) bool {
			return r.Split != nil || bytes.Contains(r.Use, []byte(`"service"`))
		})) {
			if c.changed[p.Resource.Key()] {
				continue
			}
			for _, ref := range resource.ServiceUses(p.Resource) {
				if d.services[ref.Target.Name] != nil {
					c.detourWarning(p.Resource.Key(), p.Steps, ref)
				}
			}
		}
	}
}

func (c *checker) detourWarning(of resource.Key, steps []resource.Step, ref resource.Reference) {
	service := c.exposure.draft(ref.Target.Namespace).service(ref.Target.Name)
	if service == nil {
		return
	}
	for _, step := range service.Steps() {
		traits := c.exposure.traitsOf(asGuard(step))
		protects := traits.Guard != policyinfo.NoGuard || traits.NeedsUsage && !ref.IsModelEntry()
		sameStep := func(own resource.Step) bool { return asGuard(own) == asGuard(step) }
		if protects && !slices.ContainsFunc(steps, sameStep) {
			c.warn(lint.GuardDetour.At(
				of, ref.Field,
				"%s %s: %s: requests reach service %s without its step %s: list that step here too", of.Kind, of.Name,
				ref.Field, ref.Target.Name, step.Policy+step.Module,
			))
		}
	}
}

// guardAvoider returns a module with fetchUpstream if the route relies on the guards of its service or share.
// They do not run if that hook chooses another service. Otherwise, it returns "".
func (c classes) guardAvoider(p *router.Route, n *resource.Namespace, program programOf) string {
	common := p.Steps[:min(len(p.Steps), len(n.Steps())+len(p.Resource.Steps()))]
	if len(common) == len(p.Steps) || p.NeedsGuard() || c.accessOf(p) != audit.Guarded {
		return ""
	}
	i := slices.IndexFunc(common, func(step resource.Step) bool {
		return step.Module != "" && has(program(p, step.Module), hook.FetchUpstream)
	})
	if i < 0 || c.accessOf(draftRoute(p.Resource, common, false)) == audit.Guarded {
		return ""
	}
	return common[i].Module
}

// choiceWarnings reports the routes whose guards fetchUpstream can avoid.
func (c *checker) choiceWarnings() {
	c.warnOfRoutes(func(d *draft, p *router.Route) (f lint.Finding, found bool) {
		module := c.exposure.guardAvoider(p, d.res, c.exposure.programs.after)
		if module == "" || p.Resource.Public {
			return f, false
		}
		return lint.AvoidableGuard.At(p.Resource.Key(), "use",
			"route %s: the guards of service %s do not run if fetchUpstream of module %s chooses another "+
				"service: put a guard on the route, or set denyByDefault",
			p.Resource.Name, p.Resource.Service, module), true
	})
}
