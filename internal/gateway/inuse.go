package gateway

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ResourcesInUse returns the set of resources that are in use: those involved in the routes and services for which this
// node's statistics have requests. Domains have no statistics, so a domain is in use if its namespace is.
func (g *Gateway) ResourcesInUse() map[resource.Key]bool {
	table := g.Table()
	used := map[resource.Key]bool{}
	for _, series := range g.Traffic.SeriesKeys() {
		if series.Kind == traffic.Service {
			used[resource.Key{Kind: "service", Namespace: series.Namespace, Name: series.Name}] = true
		} else if n := table.Namespaces[series.Namespace]; n != nil {
			markRouteUsed(used, n.Routes[series.Name])
		}
	}

	for d := range table.Domains.All() {
		used[d.Key()] = used[resource.Key{Kind: "namespace", Name: d.Namespace}]
	}
	return used
}

// markRouteUsed adds the resources of a route to used. The statistics do not say how far its requests got, so it
// assumes that they used everything on the route.
func markRouteUsed(used map[resource.Key]bool, route *Route) {
	allHooksRan := func(string) bool { return true }
	const proxied = true
	match := Match{Route: route}
	for _, key := range match.UsedResources(allHooksRan, proxied) {
		used[key] = true
	}
}

// ModulesOfSchedules returns the set of the modules that have a schedule, and of those that they import.
func (g *Gateway) ModulesOfSchedules(ctx context.Context) map[resource.Key]bool {
	scheduled := map[resource.Key]bool{}
	for _, n := range g.Table().Namespaces {
		for _, job := range n.scheduled {
			for i, m := range job.modules {
				if i == 0 || job.code.Imports(ctx, m.Name) { // the first is the scheduled module itself
					scheduled[m.Key()] = true
				}
			}
		}
	}
	return scheduled
}
