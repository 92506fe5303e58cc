package check

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/steporder"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// namespaceDraft is a namespace as a change would leave it. Its routes are prepared on demand, only for routing.
type namespaceDraft struct {
	before         *gateway.Namespace  // nil if the namespace is new
	namespaceAfter *resource.Namespace // nil if it is deleted
	stepsChanged   bool                // its own steps or denyByDefault change

	changedServices             map[string]*resource.Service // those whose steps or identity headers change
	deletedServices             map[string]bool
	routes                      map[string]*resource.Route // those that change, or whose modules do; nil if deleted
	servicesGainingLiteralPaths []string                   // the services that gain literalPaths

	drafted map[string]*router.Route // the results of routeAfter, by name
	runs    map[moduleRun]bool       // see runsAnywhere
	traits  traitCache

	forwardedPaths   map[*router.Route][]router.ForwardedPath // see unchangedPathOf
	changedHeaders   map[string]bool                          // see headersOfChanges
	unchangedHeaders map[string]bool                          // see headersOfUnchanged
}

// draftOf returns the draft of a namespace, and creates it on first use.
func (e *exposure) draftOf(name string) *namespaceDraft {
	d := e.draftsByName[name]
	if d == nil {
		d = &namespaceDraft{
			before:          e.before.Namespaces[name],
			changedServices: map[string]*resource.Service{},
			deletedServices: map[string]bool{},
			routes:          map[string]*resource.Route{},
			drafted:         map[string]*router.Route{},
			forwardedPaths:  map[*router.Route][]router.ForwardedPath{},
			traits:          e.traitCache,
		}
		if d.before != nil {
			d.namespaceAfter = d.before.Resource
		}
		e.draftsByName[name] = d
	}
	return d
}

// addChanges makes a draft of each namespace that changes. routes has the routes that change or whose modules do, with
// nil for a deleted one.
func (e *exposure) addChanges(changes []change.Change, routes map[resource.Key]*resource.Route) {
	for _, ch := range changes {
		switch obj := ch.Object.(type) {
		case *resource.Namespace:
			draft := e.draftOf(obj.Name)
			draft.namespaceAfter = obj
			draft.stepsChanged = draft.before == nil || !sameGuardSettings(draft.before.Resource, obj)
		case *resource.Service:
			draft := e.draftOf(obj.Namespace)
			old := draft.serviceAfter(obj.Name) // still the stored version, unless an earlier change has replaced it
			if old != nil && obj.LiteralPaths && !old.LiteralPaths {
				draft.servicesGainingLiteralPaths = append(draft.servicesGainingLiteralPaths, obj.Name)
			}
			if old == nil || !bytes.Equal(old.Use, obj.Use) || !bytes.Equal(old.IdentityHeaders, obj.IdentityHeaders) {
				draft.changedServices[obj.Name] = obj
			}
		case nil: // a deletion
			switch ch.Key.Kind {
			case "namespace":
				e.draftOf(ch.Key.Name).namespaceAfter = nil
			case "service":
				e.draftOf(ch.Key.Namespace).deletedServices[ch.Key.Name] = true
			}
		}
	}

	for key, route := range routes {
		e.draftOf(key.Namespace).routes[key.Name] = route
	}
}

func sameGuardSettings(a, b *resource.Namespace) bool {
	return bytes.Equal(a.Use, b.Use) && a.DenyByDefault == b.DenyByDefault
}

// addModuleChange marks the routes that inherit the steps of a namespace or a service, one of whose modules changes.
func (e *exposure) addModuleChange(holder resource.PolicyHolder) {
	if s, ok := holder.(*resource.Service); ok {
		e.draftOf(s.Namespace).changedServices[s.Name] = s
	} else {
		e.draftOf(holder.Key().Name).stepsChanged = true
	}
}

// serviceAfter returns a service as the change leaves it, or nil. If nothing that concerns guards changes, it is the
// stored version.
func (d *namespaceDraft) serviceAfter(name string) *resource.Service {
	if s := d.changedServices[name]; s != nil || d.before == nil || d.before.Services[name] == nil {
		return s
	}
	return d.before.Services[name].Resource
}

// inheritsChange reports whether the steps that a route gets from its namespace or service change.
func (d *namespaceDraft) inheritsChange(route *resource.Route) bool {
	return d.stepsChanged ||
		(len(d.changedServices) > 0 && route.HasService(func(name string) bool { return d.changedServices[name] != nil }))
}

// affects reports whether a route, or the steps that it inherits, change.
func (d *namespaceDraft) affects(route *router.Route) bool {
	_, changed := d.routes[route.Resource.Name]
	return changed || d.inheritsChange(route.Resource)
}

// preferredRouteForWarning returns the one of two routes that a warning should name: an affected one, and otherwise the
// first by name. a may be nil.
func (d *namespaceDraft) preferredRouteForWarning(a, b *router.Route) *router.Route {
	switch {
	case a == nil, d.affects(b) && !d.affects(a):
		return b
	case d.affects(a) == d.affects(b) && b.Resource.Name < a.Resource.Name:
		return b
	}
	return a
}

// affectedRouteNames returns the sorted names of the routes whose patterns or guards may change.
func (d *namespaceDraft) affectedRouteNames() []string {
	if !d.stepsChanged && len(d.changedServices) == 0 {
		return slices.Sorted(maps.Keys(d.routes))
	}
	return d.routeNames(d.inheritsChange)
}

// routeNames returns the sorted names of the changed routes, and of the stored ones that are selected.
func (d *namespaceDraft) routeNames(selected func(*resource.Route) bool) []string {
	names := slices.Collect(maps.Keys(d.routes))
	if d.before != nil {
		for name, p := range d.before.Routes {
			if selected(p.Resource) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// eachRoute yields the routes that the namespace has after the change, in any order.
func (d *namespaceDraft) eachRoute(yield func(*router.Route) bool) {
	for name := range d.routes {
		if p := d.routeAfter(name); p != nil && !yield(p) {
			return
		}
	}

	if d.before == nil {
		return
	}
	for name, stored := range d.before.Routes {
		if _, changed := d.routes[name]; changed {
			continue
		}

		route := stored.Route
		if d.inheritsChange(route.Resource) {
			route = d.routeAfter(name)
		}
		if !yield(route) {
			return
		}
	}
}

func byName(a, b *router.Route) int { return strings.Compare(a.Resource.Name, b.Resource.Name) }

// allRoutes returns the routes in the order of their names.
func (d *namespaceDraft) allRoutes() []*router.Route { return slices.SortedFunc(d.eachRoute, byName) }

// routesWithGuardsMissingFrom returns those of routes that have a guard which one of others lacks, sorted by name. Only
// those routes can be bypassed through others, and comparing guards is much faster than searching their paths. It takes
// linear time, because the search for a guard ends at the first route without it.
func routesWithGuardsMissingFrom(others, routes []*router.Route) (exposed []*router.Route) {
	missingByGuard := map[router.Guard]bool{}
	isMissing := func(g router.Guard) bool {
		missing, ok := missingByGuard[g]
		if !ok {
			missing = slices.ContainsFunc(others, func(other *router.Route) bool { return !other.Enforces(g) })
			missingByGuard[g] = missing
		}
		return missing
	}

	for _, route := range routes {
		if slices.ContainsFunc(route.Guards, isMissing) {
			exposed = append(exposed, route)
		}
	}
	slices.SortFunc(exposed, byName)
	return exposed
}

// routeAfter returns the named route as the change leaves it, with the steps of its namespace and service, or nil if it
// is deleted. The name must be that of a stored or changed route. Results are cached in d.drafted.
func (d *namespaceDraft) routeAfter(name string) *router.Route {
	if drafted := d.drafted[name]; drafted != nil {
		return drafted
	}

	stored := d.routeBefore(name)
	route, changed := d.routes[name]
	switch {
	case !changed && !d.inheritsChange(stored.Resource):
		return stored
	case !changed:
		route = stored.Resource
	case route == nil:
		return nil
	case (stored == nil || !router.SameRequests(stored.Resource, route)) && route.Validate() != nil:
		// The route has new patterns and is invalid. The change will be rejected, and those patterns must not reach a
		// router.
		return stored
	}

	d.drafted[name] = d.buildRoute(route)
	return d.drafted[name]
}

// buildRoute prepares a route for routing. A route with a split divides its requests into shares, each with its own
// steps and service.
func (d *namespaceDraft) buildRoute(route *resource.Route) *router.Route {
	var shares []*router.Route
	for _, share := range route.Shares() {
		shares = append(shares, d.withInheritedSteps(share.Route, share.Steps()))
	}
	if shares == nil {
		return d.withInheritedSteps(route, nil)
	}
	return router.NewSplit(route, shares)
}

// withInheritedSteps prepares a route with the steps of its namespace, its own, shareSteps and those of its service.
func (d *namespaceDraft) withInheritedSteps(route *resource.Route, shareSteps []resource.Step) *router.Route {
	var steps []resource.Step
	var owners []resource.Key
	add := func(owner resource.Key, listed []resource.Step) []resource.Step {
		steps = append(steps, listed...)
		owners = append(owners, slices.Repeat([]resource.Key{owner}, len(listed))...)
		return listed
	}

	namespaceSteps := add(d.namespaceAfter.Key(), d.namespaceAfter.Steps())
	routeSteps := add(route.Key(), route.Steps())
	add(route.Key(), shareSteps)
	var serviceSteps []resource.Step
	if s := d.serviceAfter(route.Service); s != nil {
		serviceSteps = add(s.Key(), s.Steps())
	}

	order := steporder.Of(namespaceSteps, routeSteps, shareSteps, serviceSteps)
	steporder.Apply(order, steps)
	steporder.Apply(order, owners)
	return draftRoute(route, steps, d.namespaceAfter.DenyByDefault, owners...)
}

// expandSplits returns the named routes that are not deleted. A route with a split is replaced by its shares.
func (d *namespaceDraft) expandSplits(names []string) (all []*router.Route) {
	for _, name := range names {
		all = append(all, d.routeAfter(name).ServingRoutes()...)
	}
	return all
}

// storedCounterpart returns the stored version of a route or share, or nil. If the stored route has a split, it returns
// the share with the same service, or else the first.
func (d *namespaceDraft) storedCounterpart(route *router.Route) *router.Route {
	if before := predecessors(d.routeBefore(route.Resource.Name), route); before != nil {
		return before[0]
	}
	return nil
}

// predecessors returns the old routes with which the new route to is compared: the route from, which may be nil, or its
// shares if it has a split. If some shares have the same service as to, it returns only those.
func predecessors(from, to *router.Route) []*router.Route {
	if from == nil || from.Shares == nil {
		return from.ServingRoutes()
	}

	hasOtherService := func(p *router.Route) bool { return p.Resource.Service != to.Resource.Service }
	if same := slices.DeleteFunc(slices.Clone(from.Shares), hasOtherService); len(same) > 0 {
		return same
	}
	return from.Shares
}

// routeBefore returns a route as it is before the change, or nil.
func (d *namespaceDraft) routeBefore(name string) *router.Route {
	if d.before == nil || d.before.Routes[name] == nil {
		return nil
	}
	return d.before.Routes[name].Route
}

// makesPublic reports whether the change sets public on a route of the draft.
func (d *namespaceDraft) makesPublic(route *router.Route) bool {
	stored := d.routeBefore(route.Resource.Name)
	return route.Resource.Public && (stored == nil || !stored.Resource.Public)
}

// asNamespace returns as much of the draft's compiled form as an analysis needs. Its cost grows with the number of
// routes.
func (d *namespaceDraft) asNamespace() *gateway.Namespace {
	n := &gateway.Namespace{
		Resource: d.namespaceAfter, Routes: map[string]*gateway.Route{}, Services: map[string]*upstream.Service{},
	}

	routes := map[string]*router.Route{}
	for _, route := range d.allRoutes() {
		routes[route.Resource.Name] = route
		n.Routes[route.Resource.Name] = &gateway.Route{Route: route}
	}

	if d.before != nil {
		maps.Copy(n.Services, d.before.Services)
	}
	for name, s := range d.changedServices {
		n.Services[name] = &upstream.Service{Resource: s}
	}

	n.Router = routerOf(routes)
	return n
}
