package check

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// llmWarnings checks the routes with the policy llm that change, or whose inherited steps do.
func (c *checker) llmWarnings() {
	for _, list := range c.stepLists {
		if route, ok := list.holder.(*resource.Route); ok {
			c.llmRouteWarnings(route, list.steps)
		}
	}

	for _, d := range c.exposure.changedDrafts() {
		if d.namespaceAfter == nil || (!d.stepsChanged && len(d.changedServices) == 0) {
			continue
		}
		for _, p := range d.expandSplits(d.routeNames(d.inheritsChange)) {
			if !c.changed[p.Resource.Key()] {
				c.llmRouteWarnings(p.Resource, p.Steps)
			}
		}
	}
}

func (c *checker) llmRouteWarnings(route *resource.Route, steps []resource.Step) {
	c.warn(lint.LLMRoute(route, steps, func(name string) *resource.Service {
		key := resource.Key{Kind: "service", Namespace: route.Namespace, Name: name}
		service, _ := cmp.Or(c.holders[key], storedHolder(c.table, key)).(*resource.Service)
		return service
	})...)
}
