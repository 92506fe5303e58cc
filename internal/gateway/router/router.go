package router

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Router finds the route of a request in one namespace. It is immutable once in use, and shares most of its
// tree with the router that it replaces. Paths are in the normal form of package urlpath.
type Router struct {
	tree                *pathtree.Tree[*Entry] // of the routes without hosts
	hosts               map[HostKey]*pathtree.Tree[*Entry]
	guards              map[Guard]int // how many routes have each guard
	guardedPaths        guardedPaths
	hasRespelledPattern bool     // a route has had a pattern with escapes, which can cause clashes
	Methods             []string // nonstandard methods that routes name
	Clashes             []string // method and pattern pairs that several routes have
}

// New returns the router for routes, which are keyed by name. If prev is not nil, it is the router for oldRoutes, and
// only the routes that differ from those are indexed again.
func New[R routable](routes, oldRoutes map[string]R, prev *Router) *Router {
	rt := &Router{guards: map[Guard]int{}}
	if prev != nil {
		*rt = *prev
	}
	rt.hosts = maps.Clone(rt.hosts)

	changes := reindex(rt, routes, oldRoutes)
	rt.countGuards(changes.guardDelta)
	rt.guardedPaths = rt.guardedPaths.with(&changes.guardedPaths)

	// Routes can clash only if a pattern is written with escapes, so that two spellings stand for the same path.
	if changes.requests && rt.hasRespelledPattern {
		rt.Clashes = findClashes(routes)
	}
	if changes.methods {
		rt.Methods = namedMethods(routes)
	}
	return rt
}

// routeChanges summarizes how two sets of routes differ.
type routeChanges struct {
	requests   bool          // whether the requests that some route matches change
	methods    bool          // whether an added or removed route has a nonstandard method
	guardDelta map[Guard]int // the change in the number of routes with each guard

	guardedPaths guardedPathEdits
}

// count records that a route was added (delta 1) or removed (delta -1).
func (c *routeChanges) count(route *Route, delta int) {
	for _, g := range route.guardsToCheck {
		c.guardDelta[g] += delta
	}
	c.guardedPaths.record(route, delta)
	c.methods = c.methods || nonstandardMethods(route.Resource) != nil
}

// reindex updates the trees of rt, which have oldRoutes, so that they have routes.
func reindex[R routable](rt *Router, routes, oldRoutes map[string]R) routeChanges {
	changes := routeChanges{guardDelta: map[Guard]int{}}

	unmatchedOld := len(oldRoutes) // lets the search for deleted routes stop early
	for name, route := range routes {
		old, known := oldRoutes[name]
		if known {
			unmatchedOld--
			if route == old || route.routerRoute() == old.routerRoute() {
				continue
			}
			rt.remove(old.routerRoute())
			changes.count(old.routerRoute(), -1)
		}

		rt.add(route.routerRoute())
		changes.count(route.routerRoute(), 1)
		if !known || !SameRequests(route.routerRoute().Resource, old.routerRoute().Resource) {
			changes.requests = true
		}
	}

	for name, old := range oldRoutes {
		if unmatchedOld == 0 {
			break
		}
		if _, kept := routes[name]; !kept {
			rt.remove(old.routerRoute())
			changes.count(old.routerRoute(), -1)
			changes.requests = true
			unmatchedOld--
		}
	}
	return changes
}

// HasGuard reports whether a policy guards any route.
func (rt *Router) HasGuard(policy string) bool {
	for g := range rt.guards {
		if g.Policy == policy {
			return true
		}
	}
	return false
}

// add indexes each pattern of a route under each of its hosts.
func (rt *Router) add(route *Route) {
	for i, path := range route.Resource.Paths {
		matcher := pathtree.Compile(path)
		rt.hasRespelledPattern = rt.hasRespelledPattern || route.Patterns[i].Respelled
		// Only a route with guards needs to be matched in any letter case. That pattern is compiled at its first use.
		var caseFolded func() *pathtree.Pattern
		if len(route.guardsToCheck) > 0 {
			caseFolded = sync.OnceValue(matcher.Folded)
		}

		for _, host := range route.HostKeys() {
			entry := &Entry{Route: route, Index: i, Host: host, matcher: matcher, foldedPattern: caseFolded}
			rt.update(host, matcher, func(entries []*Entry) []*Entry {
				at, _ := slices.BinarySearchFunc(entries, entry, compareEntries)
				return slices.Insert(entries, at, entry)
			})
		}
	}
}

func (rt *Router) remove(route *Route) {
	for _, path := range route.Resource.Paths {
		matcher := pathtree.Compile(path)
		for _, host := range route.HostKeys() {
			rt.update(host, matcher, func(entries []*Entry) []*Entry {
				return slices.DeleteFunc(entries, func(entry *Entry) bool { return entry.Route == route })
			})
		}
	}
}

// update edits the entries at the place of a pattern in the tree of a host.
func (rt *Router) update(host HostKey, pattern *pathtree.Pattern, edit func([]*Entry) []*Entry) {
	if host == AnyHost {
		rt.tree = rt.tree.Update(pattern, edit)
		return
	}

	if rt.hosts == nil {
		rt.hosts = map[HostKey]*pathtree.Tree[*Entry]{}
	}
	rt.hosts[host] = rt.hosts[host].Update(pattern, edit)
	if rt.hosts[host] == nil {
		delete(rt.hosts, host)
	}
}

// treesForHost yields the trees whose routes match a canonical host, in order of precedence.
func (rt *Router) treesForHost(host string) iter.Seq[*pathtree.Tree[*Entry]] {
	return func(yield func(*pathtree.Tree[*Entry]) bool) {
		for key := range keysOfHost(host) {
			if tree := rt.hosts[key]; tree != nil && !yield(tree) {
				return
			}
		}
		yield(rt.tree)
	}
}

// countGuards adds to the number of routes with each guard. The previous router shares the counts until one changes.
func (rt *Router) countGuards(guardDelta map[Guard]int) {
	maps.DeleteFunc(guardDelta, func(_ Guard, n int) bool { return n == 0 })
	if len(guardDelta) > 0 {
		rt.guards = maps.Clone(rt.guards)
	}

	for g, n := range guardDelta {
		rt.guards[g] += n
		if rt.guards[g] == 0 {
			delete(rt.guards, g)
		}
	}
}

// SameRequests reports whether two routes match the same requests.
func SameRequests(a, b *resource.Route) bool {
	return slices.Equal(a.Paths, b.Paths) && slices.Equal(a.Methods, b.Methods) && slices.Equal(a.Hosts, b.Hosts) &&
		a.When == b.When
}
