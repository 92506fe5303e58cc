package check

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// planWarnings reports consumers whose plan looks like a misspelling of one that a rate limit lists.
func (c *checker) planWarnings() {
	plansByNamespace := map[string][]string{}
	for _, ch := range c.changes {
		consumer, ok := ch.Object.(*resource.Consumer)
		if !ok || consumer.Plan == "" {
			continue
		}

		plans, known := plansByNamespace[consumer.Namespace]
		if !known {
			plans = c.plansOf(consumer.Namespace)
			plansByNamespace[consumer.Namespace] = plans
		}
		c.warn(lint.MisspelledPlanFindings(consumer, plans)...)
	}
}

// plansOf returns the sorted names of the plans that a namespace's rate limits list after the changes.
func (c *checker) plansOf(namespace string) []string {
	var options struct{ Plans map[string]json.RawMessage }
	addPlans := func(holder resource.PolicyHolder) {
		for _, step := range resource.ListedSteps(holder) {
			if step.Policy == "rate-limit" {
				// Unmarshal adds to options.Plans, and keeps the earlier entries. validatePolicies reports errors.
				_ = json.Unmarshal(step.Options, &options)
			}
		}
	}

	seen := map[string]bool{} // many routes have the same steps
	addStored := func(holder resource.PolicyHolder, stepsJSON []byte) {
		if bytes.Contains(stepsJSON, []byte(`"plans"`)) && !seen[string(stepsJSON)] && !c.changed[holder.Key()] {
			seen[string(stepsJSON)] = true
			addPlans(holder)
		}
	}

	if n := c.table.Namespaces[namespace]; n != nil && n.Resource != nil {
		addStored(n.Resource, n.Resource.Use)
		for _, s := range n.Services {
			addStored(s.Resource, s.Resource.Use)
		}
		for _, r := range n.Routes {
			addStored(r.Resource, r.Resource.Use)
			addStored(r.Resource, r.Resource.Split)
		}
	}

	for _, holder := range c.changedHolders {
		if namespaceOf(holder.Key()) == namespace {
			addPlans(holder)
		}
	}
	return slices.Sorted(maps.Keys(options.Plans))
}
