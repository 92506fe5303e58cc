package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// checkPrices returns an error if a route would send requests for a language model without a price through a cost
// budget. culprit is the changed resource to which the error belongs. If the llm step and the budget have different
// conditions, or if hooks are involved, nothing is reported here: the budget then decides for each request.
func (u *usageCheck) checkPrices(route *resource.Route) (culprit resource.Key, err error) {
	if route.Split == nil {
		return u.checkSharePrices(route, nil)
	}
	for _, share := range route.Shares() {
		culprit, err = u.checkSharePrices(share.Route, share.Steps())
		if err != nil {
			break
		}
	}
	return culprit, err
}

// checkSharePrices is checkPrices for one service. shareSteps are the additional steps of the route's share of a split,
// or nil.
func (u *usageCheck) checkSharePrices(
	route *resource.Route, shareSteps []resource.Step,
) (culprit resource.Key, _ error) {
	routeSteps := slices.Concat(route.Steps(), shareSteps)
	namespace := u.holder(resource.Key{Kind: "namespace", Name: route.Namespace})
	service := u.holder(resource.Key{Kind: "service", Namespace: route.Namespace, Name: route.Service})
	namespaceSteps := stepsOrNil(namespace)
	culprit = u.firstChanged(route.Key(), namespace, service)

	for _, step := range reachableLLMSteps(slices.Concat(routeSteps, stepsOrNil(service), namespaceSteps)) {
		for serviceName, fix := range unpricedEntries(step) {
			key := resource.Key{Kind: "service", Namespace: route.Namespace, Name: cmp.Or(serviceName, route.Service)}
			entryService := u.holder(key)
			culprit = u.firstChanged(culprit, entryService)

			stepsOnPath := slices.Concat(routeSteps, namespaceSteps, stepsOrNil(entryService))
			if u.changed[culprit] != nil && limitsCost(stepsOnPath, step.When) {
				return culprit, resource.Invalid("use", "",
					"leaves route %s with a cost budget, but a model without a price: %s, such as "+
						"price: { input: 0.25, output: 2 } per million tokens", route.Name, fix)
			}
		}
	}
	return culprit, nil
}

// firstChanged returns the first changed resource among key and the holders, or else the last of them. It skips nil
// holders.
func (u *usageCheck) firstChanged(key resource.Key, holders ...resource.PolicyHolder) resource.Key {
	for _, holder := range holders {
		if holder != nil && u.changed[key] == nil {
			key = holder.Key()
		}
	}
	return key
}

// stepsOrNil returns the steps of a resource, or nil if there is no resource.
func stepsOrNil(holder resource.PolicyHolder) []resource.Step {
	if holder == nil {
		return nil
	}
	return holder.Steps()
}

// reachableLLMSteps returns the llm steps that can run. Only the first one that applies to a request runs, so a step is
// left out if an earlier one has the same condition, or none.
func reachableLLMSteps(steps []resource.Step) []resource.Step {
	var reachable []resource.Step
	for _, step := range steps {
		covers := func(earlier resource.Step) bool { return earlier.When == "" || earlier.When == step.When }
		if step.Policy == "llm" && !slices.ContainsFunc(reachable, covers) {
			reachable = append(reachable, step)
		}
	}
	return reachable
}

// unpricedEntries yields the service of each entry of an llm step that has no price, and advice on adding one. The
// service is "" for the route's own.
func unpricedEntries(llm resource.Step) iter.Seq2[string, string] {
	var options struct {
		Models map[string][]struct {
			Service string
			Price   any
		}
	}
	_ = json.Unmarshal(llm.Options, &options) // the policy reports invalid options

	return func(yield func(service, fix string) bool) {
		if options.Models == nil {
			yield("", "list the models in llm.models, and give each entry one")
		}
		for _, name := range slices.Sorted(maps.Keys(options.Models)) {
			for i, entry := range options.Models[name] {
				if entry.Price == nil && !yield(entry.Service, fmt.Sprintf("give llm.models.%s[%d] one", name, i)) {
					return
				}
			}
		}
	}
}

// limitsCost reports whether some steps have a cost budget for all requests that meet a condition.
func limitsCost(steps []resource.Step, when string) bool {
	return slices.ContainsFunc(steps, func(s resource.Step) bool {
		applies := s.When == "" || s.When == when
		return applies && isCostBudget(s)
	})
}

func isCostBudget(s resource.Step) bool {
	var options struct{ Count string }
	return s.Policy == "rate-limit" && json.Unmarshal(s.Options, &options) == nil && options.Count == ratelimit.Cost
}
