package check

import (
	"iter"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// neighborhood holds the routes of a draft (a namespace as it would be after the change) whose paths begin like those
// of a changed route. Only they can take part in a new bypass.
type neighborhood struct {
	draft   *namespaceDraft
	prefix  string          // the common prefix of the changed routes' paths, case-folded
	guarded []*router.Route // the nearby routes with a guard that another of them lacks
	router  *router.Router
}

// neighborhoodOfChange returns the routes near those that get new requests, a new service or a new guard. It returns
// nil if the change cannot open a way around a guard.
func (d *namespaceDraft) neighborhoodOfChange() *neighborhood {
	var changed []*router.Route
	for _, name := range d.affectedRouteNames() {
		from := d.routeBefore(name)
		to := d.routeAfter(name)
		if to == nil || !to.Resource.HasUpstream() {
			continue
		}

		rerouted := from == nil || !router.SameRequests(from.Resource, to.Resource) ||
			!slices.EqualFunc(from.ServingRoutes(), to.ServingRoutes(), sameService)
		if rerouted || d.gainsGuard(to) {
			changed = append(changed, to)
		}
	}

	if changed == nil {
		return nil
	}

	n := &neighborhood{draft: d, prefix: foldedPrefix(commonPathPrefix(changed))}
	near := d.routesNear(changed, n.prefix)

	// Only a guard that some other nearby route lacks can be bypassed.
	n.guarded = routesWithGuardsMissingFrom(near, near)
	if n.guarded == nil {
		return nil
	}
	n.router = d.routerAfter()
	return n
}

// routesNear returns the routes of the draft that may match a path with prefix, the case-folded common prefix of the
// changed routes. It considers the affected routes, and the stored ones on the hosts of the changed routes.
func (d *namespaceDraft) routesNear(changed []*router.Route, prefix string) (near []*router.Route) {
	names := d.affectedRouteNames()
	if d.before != nil {
		d.before.Router.VisitPrefix(changed, prefix, func(entry *router.Entry) {
			names = append(names, entry.Route.Resource.Name)
		})
	}
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		route := d.routeAfter(name)
		if route == nil {
			continue
		}
		routePrefix := foldedPrefix(commonPathPrefix([]*router.Route{route}))
		if prefixesOverlap(prefix, routePrefix) {
			near = append(near, route)
		}
	}
	return near
}

// routerAfter returns the router of the draft. It indexes only the affected routes.
func (d *namespaceDraft) routerAfter() *router.Router {
	before := map[string]*router.Route{}
	after := map[string]*router.Route{}
	for _, name := range d.affectedRouteNames() {
		if route := d.routeBefore(name); route != nil {
			before[name] = route
		}
		if route := d.routeAfter(name); route != nil {
			after[name] = route
		}
	}

	if d.before == nil {
		return routerOf(after)
	}
	rt := router.New(after, before, d.before.Router)
	rt.Methods = slices.Concat(d.before.Router.Methods, rt.Methods) // New has seen only the affected routes
	return rt
}

// bypass is a path that goes to a route without one of the guards of a nearby path.
type bypass struct{ path, route string }

// routePath is one of the paths of a route.
type routePath struct {
	route *router.Route
	path  string
}

// newBypasses yields each path of a guarded route for which find returns a bypass after the change, but not before it.
// find searches for a bypass of route.Resource.Paths[i], and returns nil if there is none.
func (n *neighborhood) newBypasses(
	find func(rt *router.Router, route *router.Route, i int) *bypass,
) iter.Seq2[routePath, *bypass] {
	existedBefore := func(route *router.Route, path string) bool {
		old := n.draft.routeBefore(route.Resource.Name)
		if old == nil {
			return false
		}
		i := slices.Index(old.Resource.Paths, path)
		return i >= 0 && find(n.draft.before.Router, old, i) != nil
	}

	return func(yield func(routePath, *bypass) bool) {
		for _, route := range n.guarded {
			// Skip a route unless it has a guard that can admit a request under denyByDefault.
			admits := func(g router.Guard) bool { return n.draft.traits.countsForDenyByDefault(route, g) }
			if !slices.ContainsFunc(route.Guards, admits) {
				continue
			}
			for i, path := range route.Resource.Paths {
				found := find(n.router, route, i)
				if found == nil || !prefixesOverlap(n.prefix, strings.ToLower(found.path)) ||
					existedBefore(route, path) {
					continue
				}
				if !yield(routePath{route, path}, found) {
					return
				}
			}
		}
	}
}

// avoidsGuard reports whether other leads to the upstream of route without one of its guards.
func (d *namespaceDraft) avoidsGuard(route, other *router.Route) bool {
	return route != other && slices.ContainsFunc(route.ServingRoutes(), func(share *router.Route) bool {
		return slices.ContainsFunc(other.ServingRoutes(), func(otherShare *router.Route) bool {
			return d.shareAvoidsGuard(share, otherShare)
		})
	})
}

func sameService(a, b *router.Route) bool { return a.Resource.Service == b.Resource.Service }

// shareAvoidsGuard is avoidsGuard for two shares, or for routes without a split.
func (d *namespaceDraft) shareAvoidsGuard(route, other *router.Route) bool {
	service := d.serviceAfter(route.Resource.Service)
	otherService := d.serviceAfter(other.Resource.Service)
	if service == nil || otherService == nil || d.traits.deniesAllRequests(other) {
		return false
	}

	isMissing := func(g router.Guard) bool { return !other.Enforces(g) }
	return sameUpstream(service, otherService) && slices.ContainsFunc(d.traits.denyByDefaultGuards(route), isMissing)
}

// sameUpstream reports whether two services of a namespace are the same one, or have instances or a URL in common.
func sameUpstream(a, b *resource.Service) bool {
	sameList := a.Instances != "" && a.Instances == b.Instances
	return a.Name == b.Name || sameList ||
		slices.ContainsFunc(a.URLs, func(u string) bool { return slices.Contains(b.URLs, u) })
}

// exampleRequests are requests that a route gets.
type exampleRequests struct {
	methods []string
	path    string
}

// exampleRequestsFor yields requests that reach the i-th path of a route, for each of its hosts and methods. Each comes
// with the probe that stands for its host and condition in the router.
func exampleRequestsFor(rt *router.Router, route *router.Route, i int) iter.Seq2[router.Probe, exampleRequests] {
	return func(yield func(router.Probe, exampleRequests) bool) {
		for _, host := range route.HostKeys() {
			ep := endpoint{route: route, index: i, host: host}
			paths := overlap.PathsOf(ep.pattern())
			budget := overlap.Budget(10 * patternBudget) // limits the search, which can take exponential time
			probe := router.Probe{Host: host, TrueConditions: [2]string{route.Resource.When}}
			for _, method := range route.Resource.Methods {
				// Find an example path of the pattern that no other route takes.
				path, ok := overlap.FindExample(paths, paths, &budget, func(path string) *overlap.Set {
					return ep.pathsGoingElsewhere(rt, probe, method, path)
				})
				if !ok {
					continue
				}

				methods := []string{method}
				if route.Resource.AnyMethod() {
					methods = slices.Concat(resource.Methods, rt.Methods)
				}
				if !yield(probe, exampleRequests{methods, path}) {
					return
				}
			}
		}
	}
}
