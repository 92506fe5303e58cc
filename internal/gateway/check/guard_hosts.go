package check

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// unguardedHostWarnings warns if, after the change but not before it, a route with hosts sends the paths of a guarded
// route to the same application without the guard. There is one warning for each pair of routes.
func (c *checker) unguardedHostWarnings(d *namespaceDraft) {
	bypasses, complete := d.newHostBypasses(c.changedServicesIn(d))

	var pairs [][]hostBypass
	indexOfPair := map[[2]*router.Route]int{}
	for _, b := range bypasses {
		key := [2]*router.Route{b.guarded.route, b.open.route}
		if _, ok := indexOfPair[key]; !ok {
			indexOfPair[key] = len(pairs)
			pairs = append(pairs, nil)
		}
		pairs[indexOfPair[key]] = append(pairs[indexOfPair[key]], b)
	}

	for _, pair := range pairs[:min(len(pairs), maxListedWarnings)] {
		guarded := pair[0].guarded.route.Resource
		c.warn(lint.UnguardedHost.At(
			guarded.Key(), "hosts",
			"route %s: %s: give that host a guarded route for these paths",
			guarded.Name, describeHostBypasses(pair),
		))
	}
	if len(pairs) > maxListedWarnings {
		c.warn(lint.UnguardedHost.New(
			"and %d more cases of a host that serves guarded paths without the guard", len(pairs)-maxListedWarnings,
		))
	}

	if !complete {
		c.warn(lint.UnguardedHost.At(
			d.namespaceAfter.Key(), "",
			"namespace %s: it has too many hosts and guarded paths to compare them all: make smaller changes",
			d.namespaceAfter.Name,
		))
	}
}

// changedServicesIn returns the services that the changes store in a namespace, by name. Unlike the draft, it includes
// those of which only the addresses change.
func (c *checker) changedServicesIn(d *namespaceDraft) map[string]*resource.Service {
	services := map[string]*resource.Service{}
	for _, ch := range c.changes {
		if s, ok := ch.Object.(*resource.Service); ok && s.Namespace == d.namespaceAfter.Name {
			services[s.Name] = s
		}
	}
	return services
}

// newHostBypasses returns the bypasses that the change adds, except those that are declared public. complete is false
// if the change makes the search run out of budget.
func (d *namespaceDraft) newHostBypasses(services map[string]*resource.Service) (found []hostBypass, complete bool) {
	hasHosts := d.before != nil && d.before.Router.HasHosts()
	for _, route := range d.routes {
		hasHosts = hasHosts || (route != nil && len(route.Hosts) > 0)
	}
	if !hasHosts {
		return nil, true
	}

	isAffected := d.affectsHostBypasses(services)
	after := newHostSearch(d.traits, sync.OnceValue(d.routerWithoutStrictPaths), func(name string) *resource.Service {
		if s := services[name]; s != nil {
			return s
		}
		return d.serviceAfter(name)
	})
	found = after.findInvolving(slices.Collect(d.eachRoute), isAffected)
	found = slices.DeleteFunc(found, func(b hostBypass) bool { return b.declaredPublic })

	complete = !after.budget.Exhausted()
	if d.before == nil || (len(found) == 0 && complete) {
		return found, complete
	}

	before, routes := storedHostSearch(d.traits, d.before)
	existed := map[[4]string]bool{}
	for _, b := range before.findInvolving(routes, isAffected) {
		existed[b.key()] = !b.declaredPublic
	}
	found = slices.DeleteFunc(found, func(b hostBypass) bool { return existed[b.key()] })
	return found, complete || before.budget.Exhausted()
}

// affectsHostBypasses returns a function that reports whether the change can involve a route in a new bypass: the route
// or one of its services changes, or it may get the requests that another route of its host gives up.
func (d *namespaceDraft) affectsHostBypasses(services map[string]*resource.Service) func(*router.Route) bool {
	vacatedHosts := map[router.HostKey]bool{}
	for name, route := range d.routes {
		stored := d.routeBefore(name)
		if stored == nil || (route != nil && router.SameRequests(stored.Resource, route)) {
			continue
		}
		for _, host := range stored.HostKeys() {
			vacatedHosts[host] = host != router.AnyHost
		}
	}

	return func(route *router.Route) bool {
		_, changed := d.routes[route.Resource.Name]
		return changed || d.inheritsChange(route.Resource) ||
			route.Resource.HasService(func(name string) bool { return services[name] != nil }) ||
			slices.ContainsFunc(route.HostKeys(), func(host router.HostKey) bool { return vacatedHosts[host] })
	}
}

// storedHostSearch returns the search for a stored namespace, and its routes.
func storedHostSearch(traits traitCache, n *gateway.Namespace) (search *hostSearch, routes []*router.Route) {
	for route := range maps.Values(n.Routes) {
		routes = append(routes, route.Route)
	}

	service := func(name string) *resource.Service {
		if s := n.Services[name]; s != nil {
			return s.Resource
		}
		return nil
	}
	return newHostSearch(traits, func() *router.Router { return n.Router }, service), routes
}

const tooManyHostsCaveat = "some hosts may serve its paths without its guards, because there are too many to compare"

// namedPath is one of the paths of a route.
type namedPath struct {
	route string
	index int
}

// bypassesByPath groups bypasses by their guarded paths.
func bypassesByPath(bypasses []hostBypass) map[namedPath][]hostBypass {
	byPath := map[namedPath][]hostBypass{}
	for _, b := range bypasses {
		path := namedPath{b.guarded.route.Resource.Name, b.guarded.index}
		byPath[path] = append(byPath[path], b)
	}
	return byPath
}

// hostCaveats returns a function that says which hosts serve the i-th path of a guarded route without its guards, or
// returns "". It includes the hosts on which that path is declared public.
func (c traitCache) hostCaveats(n *gateway.Namespace) func(route *router.Route, i int) string {
	search, routes := storedHostSearch(c, n)
	bypasses := bypassesByPath(search.find(routes, routes))

	return func(route *router.Route, i int) string {
		found := bypasses[namedPath{route.Resource.Name, i}]
		switch {
		case len(c.denyByDefaultGuards(route)) == 0:
			return ""
		case found != nil:
			return describeHostBypasses(found)
		case search.budget.Exhausted():
			return tooManyHostsCaveat
		}
		return ""
	}
}

// describeHostBypasses names the hosts and routes of some bypasses of one route, with the first as an example.
func describeHostBypasses(bypasses []hostBypass) string {
	var hosts, routes []string
	for _, b := range bypasses {
		hosts = append(hosts, b.open.host.String())
		routes = append(routes, b.open.route.Resource.Name)
	}
	slices.Sort(hosts)
	slices.Sort(routes)

	first := bypasses[0]
	return fmt.Sprintf(
		"on host %s, requests such as %s %s go to route %s, and reach the same application without %s",
		joinAbbreviated(slices.Compact(hosts)), first.method, first.path,
		joinAbbreviated(slices.Compact(routes)), first.missing,
	)
}
