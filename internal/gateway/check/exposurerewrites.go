package check

import (
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// guardedRoute is a guard with the first route that has it.
type guardedRoute struct {
	router.Guard
	route string
}

// checkRewrite records an opening if a route begins to rewrite paths for a service that other routes guard: with
// stripPath, /public/admin/x reaches the upstream as /admin/x. from is nil for a new route.
func (e *exposure) checkRewrite(d *draft, from, to *router.Route) {
	if to == nil || to.RewriteKey == "" || from != nil && from.RewriteKey == to.RewriteKey && from.Resource.Service == to.Resource.Service {
		return
	}
	for _, g := range d.guardsOfService(to.Resource.Service) {
		if !e.budget.Spend(1) {
			return
		}
		if g.route != to.Resource.Name && !to.Enforces(g.Guard) {
			text := "may admit more clients: its rewritten path can lead to what route " + g.route + " guards with " + g.String()
			e.openRoute(loss{text: text}, to)
			return
		}
	}
}

// guardsOfService returns the known guards that the stored routes to a service have after the change.
func (d *draft) guardsOfService(service string) []guardedRoute {
	if d.serviceGuards == nil {
		d.serviceGuards = map[string][]guardedRoute{}
		seen := map[guardedRoute]bool{} // with the service in place of the route
		for _, name := range slices.Sorted(maps.Keys(d.base.Routes)) {
			p := d.route(name)
			if p == nil || p.Resource.Service == "" {
				continue
			}
			for _, g := range p.Guards {
				if key := (guardedRoute{g, p.Resource.Service}); g.Known && !seen[key] {
					seen[key] = true
					d.serviceGuards[key.route] = append(d.serviceGuards[key.route], guardedRoute{g, name})
				}
			}
		}
	}
	return d.serviceGuards[service]
}
