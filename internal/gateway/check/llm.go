package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// llmWarnings checks the routes with the policy llm that change, or whose inherited steps do.
func (c *checker) llmWarnings() {
	for _, run := range c.runs {
		if route, ok := run.of.(*resource.Route); ok {
			c.llmRouteWarnings(route, run.steps)
		}
	}
	for _, d := range c.exposure.drafts() {
		if d.res == nil || !d.newUse && len(d.services) == 0 {
			continue
		}
		for _, name := range d.names(d.inherits) {
			if p := d.route(name); p != nil && !c.changed[p.Resource.Key()] {
				c.llmRouteWarnings(p.Resource, p.Steps)
			}
		}
	}
}

func (c *checker) llmRouteWarnings(route *resource.Route, steps []resource.Step) {
	proxies := false
	for _, step := range steps {
		if step.Policy != "llm" {
			continue
		}
		// An inherited step with a condition may be meant for other routes.
		if step.When == "" ||
			slices.ContainsFunc(route.Steps(), func(own resource.Step) bool { return own.Policy == step.Policy }) {
			proxies = route.Service != ""
			c.failoverWarning(route, step)
		}
	}
	other := slices.IndexFunc(route.Paths, func(path string) bool {
		return !knownEndpoint(path) && !knownEndpoint(route.Rewrite)
	})
	if proxies && other >= 0 {
		c.warn(
			"route %s: %s lets through endpoints that llm does not know, such as files, where clients share what the provider stores: list the paths, such as /v1/chat/completions and /v1/models",
			route.Name,
			route.Paths[other],
		)
	}
}

func knownEndpoint(pattern string) bool {
	return llmapi.KindOf(http.MethodPost, pattern) != llmapi.Other ||
		llmapi.KindOf(http.MethodGet, pattern) != llmapi.Other
}

// failoverWarning reports the services without retryOn that have another entry after them.
func (c *checker) failoverWarning(route *resource.Route, step resource.Step) {
	var options struct {
		Models map[string][]struct{ Service string }
	}
	_ = json.Unmarshal(step.Options, &options) // the policy reports invalid options
	lacking := map[string]bool{}
	for _, entries := range options.Models {
		for _, entry := range entries[:max(len(entries)-1, 0)] {
			key := resource.Key{Kind: "service", Namespace: route.Namespace, Name: cmp.Or(entry.Service, route.Service)}
			if s, ok := cmp.Or(
				c.holders[key], storedHolder(c.table, key),
			).(*resource.Service); ok && len(s.RetryOn) == 0 {
				lacking[s.Name] = true
			}
		}
	}
	if len(lacking) > 0 {
		c.warn(
			"route %s: llm does not try the next entry of models after an error response of service %s: set retryOn there, such as [429, 503]",
			route.Name,
			strings.Join(slices.Sorted(maps.Keys(lacking)), " or "),
		)
	}
}
