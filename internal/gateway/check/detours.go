package check

import (
	"bytes"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// detours lists the services from which the steps of a resource get responses in place of the route's.
func detours(holder resource.PolicyHolder) []resource.Reference {
	return slices.DeleteFunc(resource.ServiceUses(holder), func(ref resource.Reference) bool { return !strings.Contains(ref.Field, ".models.") })
}

// detourWarnings reports the guards and token limits of a service that a changed resource skips by naming it in a step.
func (c *checker) detourWarnings() {
	var changed map[resource.Key]resource.PolicyHolder
	for _, run := range c.runs {
		for _, ref := range detours(run.of) {
			if changed == nil {
				changed = make(map[resource.Key]resource.PolicyHolder, len(c.changes))
				for _, ch := range c.changes {
					changed[ch.Target()], _ = ch.Object.(resource.PolicyHolder)
				}
			}
			service, ok := changed[ref.Target]
			if !ok {
				service = storedHolder(c.table, ref.Target)
			}
			if service == nil {
				continue
			}
			for _, step := range service.Steps() {
				traits := policyinfo.TraitsOf(step.Policy, step.Options)
				if (traits.Guard != policyinfo.NoGuard || traits.NeedsUsage) && !slices.ContainsFunc(run.steps, func(own resource.Step) bool {
					return own.Policy == step.Policy && own.Module == step.Module && own.When == step.When && bytes.Equal(own.Options, step.Options)
				}) {
					c.warn("%s %s: %s: requests reach service %s without its step %s: list that step here too",
						run.of.Key().Kind, run.of.Key().Name, ref.Field, ref.Target.Name, step.Policy+step.Module)
				}
			}
		}
	}
}
