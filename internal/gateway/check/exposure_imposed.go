package check

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// staysGuarded reports whether the requests on host that move between the endpoints of a pair must still pass all the
// guards that they leave. The router imposes those on an open route to the same application, as long as the guarded
// route has the more specific pattern: /admin/* stays guarded when a route with hosts and /* takes its requests.
func (t *takeovers) staysGuarded(pair takeover, host router.HostKey) bool {
	from := pair.from.route
	to := pair.to.route
	if from.Resource.Namespace != to.Resource.Namespace || deniesUnguarded(from) {
		return false
	}

	d := t.draftsByName[to.Resource.Namespace]
	guarded, ok := d.survivorOf(pair.from)
	if !ok {
		return false
	}

	imposesAny := false
	for _, share := range to.ServingRoutes() {
		open := endpoint{route: share, index: pair.to.index, host: host}
		for _, g := range from.Guards {
			if share.Enforces(g) {
				continue
			}
			if !d.imposes(guarded, g, open) {
				return false
			}
			imposesAny = true
		}
	}
	return imposesAny
}

// survivorOf returns a stored endpoint as the change leaves it. ok is false unless its route keeps that pattern, its
// methods and its condition. Its hosts may change.
func (d *namespaceDraft) survivorOf(stored endpoint) (_ endpoint, ok bool) {
	old := stored.route.Resource
	route := d.routeAfter(old.Name)
	if route == nil || route.Resource.When != old.When || !slices.Equal(route.Resource.Methods, old.Methods) {
		return endpoint{}, false
	}

	index := slices.Index(route.Resource.Paths, old.Paths[stored.index])
	return endpoint{route: route, index: index}, index >= 0
}

// imposes reports whether the requests of open, which has no split, must pass g if their path matches guarded.
func (d *namespaceDraft) imposes(guarded endpoint, g router.Guard, open endpoint) bool {
	openService := d.serviceAfter(open.route.Resource.Service)
	openPath, ok := d.unchangedPathOf(open.route, open.index)
	if openService == nil || !ok {
		return false
	}

	return slices.ContainsFunc(guarded.route.ServingRoutes(), func(share *router.Route) bool {
		service := d.serviceAfter(share.Resource.Service)
		path, ok := d.unchangedPathOf(share, guarded.index)
		return ok && service != nil && sameUpstream(service, openService) && path.Imposes(g, openPath, open.host)
	})
}

// unchangedPathOf returns the i-th path of a route. ok is false if the route strips or rewrites it.
func (d *namespaceDraft) unchangedPathOf(route *router.Route, i int) (_ router.ForwardedPath, ok bool) {
	if d.forwardedPaths[route] == nil {
		d.forwardedPaths[route] = route.ForwardedPaths()
	}
	path := d.forwardedPaths[route][i]
	return path, path.Text() == route.Resource.Paths[i]
}
