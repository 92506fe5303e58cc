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

// unpriced returns an error if a route would send a model without a price through a cost budget, and the changed
// resource to which it belongs. Where that depends on different conditions or on hooks, the budget decides for each
// request.
func (u *usageCheck) unpriced(route *resource.Route) (culprit resource.Key, err error) {
	if route.Split == nil {
		return u.unpricedWith(route, nil)
	}
	for _, share := range route.Shares() {
		if culprit, err = u.unpricedWith(share.Route, share.Steps()); err != nil {
			break
		}
	}
	return culprit, err
}

// unpricedWith is unpriced for one service, with the steps of its share.
func (u *usageCheck) unpricedWith(route *resource.Route, share []resource.Step) (culprit resource.Key, _ error) {
	culprit = route.Key()
	stepsOf := func(kind, namespace, name string) []resource.Step {
		holder := u.holder(resource.Key{Kind: kind, Namespace: namespace, Name: name})
		if holder == nil {
			return nil
		}
		if u.changed[culprit] == nil {
			culprit = holder.Key()
		}
		return holder.Steps()
	}
	own, inherited := slices.Concat(route.Steps(), share), stepsOf("namespace", "", route.Namespace)
	taken := map[string]bool{} // the conditions of earlier llm steps, of which only the first that applies runs
	for _, step := range slices.Concat(own, stepsOf("service", route.Namespace, route.Service), inherited) {
		if step.Policy != "llm" || taken[""] || taken[step.When] {
			continue
		}
		taken[step.When] = true
		for service, fix := range unpricedEntries(step) {
			limits := slices.Concat(own, inherited, stepsOf("service", route.Namespace, cmp.Or(service, route.Service)))
			if u.changed[culprit] != nil && limitsCost(limits, step.When) {
				return culprit, resource.Invalid("use", "",
					"leaves route %s with a cost budget, but a model without a price: %s, such as "+
						"price: { input: 0.25, output: 2 } per million tokens", route.Name, fix)
			}
		}
	}
	return culprit, nil
}

// unpricedEntries yields the service of each entry of an llm step that has no price, and advice on adding one.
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
		var options struct{ Count string }
		applies := s.Policy == "rate-limit" && (s.When == "" || s.When == when)
		return applies && json.Unmarshal(s.Options, &options) == nil && options.Count == ratelimit.Cost
	})
}
