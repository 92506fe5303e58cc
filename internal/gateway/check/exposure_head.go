package check

import (
	"maps"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// servesHEADThroughGET reports whether a route serves HEAD only because it serves GET.
func servesHEADThroughGET(route *router.Route) bool {
	return route.Resource.MatchesMethod(http.MethodGet) && !route.Resource.MatchesMethod(http.MethodHead)
}

// findShadowedHEAD looks for a path on which a HEAD request went to the route pair.from before the change, and goes to
// pair.to after it. It returns that path, and whether there is one.
//
// A route for GET also serves HEAD. Once the caller's own search has seen such a route get a HEAD request, it excludes
// all paths of that route. That is too many, because the route gets no HEAD request where another GET route takes
// precedence. So this function searches the paths of each GET route separately.
//
// excludedPaths returns nil for a path that moves between the routes, and otherwise a set of paths to exclude from the
// search. isServed reports whether some route serves a path both before and after the change.
func (t *takeovers) findShadowedHEAD(
	pair takeover, excludedPaths func(path string) *overlap.Set, isServed func(path string) bool,
) (string, bool) {
	if t.getEndpoints == nil {
		t.indexGETEndpoints()
	}

	// The path must match both patterns of the pair, so it is enough to search the narrower one.
	narrower := pair.from
	if overlap.PathsOf(pair.to.pattern()).Within(overlap.PathsOf(pair.from.pattern()), &t.searchBudget) {
		narrower = pair.to
	}
	paths := overlap.PathsOf(narrower.pattern())
	getEndpoints := t.getEndpoints.Overlapping(nil, narrower.key(nil), &t.searchBudget)
	slices.SortFunc(getEndpoints, endpoint.compare)

	exclude := func(path string) *overlap.Set {
		if !isServed(path) {
			return paths // give up on this GET route, rather than exclude paths one at a time
		}
		return excludedPaths(path)
	}
	for _, getEndpoint := range getEndpoints {
		getPaths := overlap.PathsOf(getEndpoint.pattern())
		if example, ok := overlap.FindExample(paths, getPaths, &t.searchBudget, exclude); ok {
			return example, true
		}
	}
	return "", false
}

// indexGETEndpoints sets t.getEndpoints to an index of the endpoints that serve HEAD only because they serve GET. It
// covers the stored routes that lose patterns, and the new routes that may get their requests.
func (t *takeovers) indexGETEndpoints() {
	t.getEndpoints = new(overlap.Index[endpoint])
	routes := slices.AppendSeq(slices.Collect(maps.Keys(t.routesLosingPatterns)), maps.Values(t.contenders))
	for _, route := range routes {
		for getEndpoint := range endpoints(route) {
			if servesHEADThroughGET(route) {
				t.getEndpoints.Add(getEndpoint.key(nil), getEndpoint)
			}
		}
	}
}
