package check

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// llmWarnings checks the routes with the policy llm that change, or whose inherited steps do.
func (c *checker) llmWarnings() {
	for _, list := range c.stepLists {
		if route, ok := list.holder.(*resource.Route); ok {
			c.warn(lint.LLMRoute(route, list.steps)...)
		}
	}

	for _, d := range c.exposure.changedDrafts() {
		if d.namespaceAfter == nil || (!d.stepsChanged && len(d.changedServices) == 0) {
			continue
		}
		for _, p := range d.expandSplits(d.routeNames(d.inheritsChange)) {
			if !c.changed[p.Resource.Key()] {
				c.warn(lint.LLMRoute(p.Resource, p.Steps)...)
			}
		}
	}
}
