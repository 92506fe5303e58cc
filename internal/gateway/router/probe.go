package router

import (
	"iter"
	"maps"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Probe stands for a request in static analyses, which have no real one.
type Probe struct {
	Host           HostKey   // a wildcard stands for a name that no route lists
	TrueConditions [2]string // the conditions that hold
}

// Holds implements [Evaluator].
func (q Probe) Holds(route *Route, _ *http.Request, _ Reading) (bool, int, error) {
	return slices.Contains(q.TrueConditions[:], route.Resource.When), 0, nil
}

// searchForProbe starts the search for a probe. The caller must release it.
func (rt *Router) searchForProbe(q Probe) *search {
	s := searchPool.Get().(*search)
	s.Router = rt
	s.conditions = q
	s.host = string(q.Host)
	s.isPreflight = false
	return s
}

// Find returns the entry that serves a probe, or nil.
func (rt *Router) Find(q Probe, method, path string) *Entry {
	s := rt.searchForProbe(q)
	defer s.release()
	return s.lookup(method, path)
}

// AllowedMethods returns the sorted methods for which a probe's path has a route.
func (rt *Router) AllowedMethods(q Probe, path string) []string {
	s := rt.searchForProbe(q)
	defer s.release()
	return s.allowedMethods(path)
}

// Lookup returns the entry that would serve r with the given method and normal path, or nil. It makes no checks.
func (rt *Router) Lookup(r *http.Request, conditions Evaluator, method, path string) *Entry {
	s := rt.searchFor(r, conditions)
	defer s.release()
	return s.lookup(method, path)
}

// Holds evaluates the condition of an entry's route for r with the given method and normal path.
func (rt *Router) Holds(entry *Entry, r *http.Request, conditions Evaluator, method, path string) (bool, error) {
	s := rt.searchFor(r, conditions)
	defer s.release()
	return s.holds(entry, method, path)
}

// VisitPrefix visits the entries that may match a path with the given prefix, on any host of the given routes.
func (rt *Router) VisitPrefix(routes []*Route, prefix string, visit func(*Entry)) {
	for tree := range rt.treesNear(routes) {
		tree.VisitPrefix(prefix, visit)
	}
}

// treesNear yields the trees that may share a host with any of the routes. If one has a wildcard host, it yields all.
func (rt *Router) treesNear(routes []*Route) iter.Seq[*pathtree.Tree[*Entry]] {
	near := map[*pathtree.Tree[*Entry]]bool{}
	for _, route := range routes {
		for _, host := range route.HostKeys() {
			if !host.IsExact() {
				return slices.Values(append(slices.Collect(maps.Values(rt.hosts)), rt.tree))
			}
			for tree := range rt.treesForHost(string(host)) {
				near[tree] = true
			}
		}
	}
	return maps.Keys(near)
}

// HasHosts reports whether any route has hosts.
func (rt *Router) HasHosts() bool { return len(rt.hosts) > 0 }

// EntryOf returns the entry by which a route has matched a request, or the request that a preflight or PURGE refers to.
func (rt *Router) EntryOf(route *Route, r *http.Request, conditions Evaluator, method, path string) *Entry {
	s := rt.searchFor(r, conditions)
	defer s.release()

	methods := slices.Concat([]string{method}, resource.Methods, rt.Methods, r.Header["Access-Control-Request-Method"])
	for _, m := range methods {
		if entry := s.lookup(m, path); entry != nil && entry.Route == route {
			return entry
		}
	}

	// A condition has changed its result since the match.
	return &Entry{Route: route, matcher: pathtree.Compile(route.Resource.Paths[0])}
}
