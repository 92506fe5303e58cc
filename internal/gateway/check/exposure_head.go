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
	return route.Resource.Answers(http.MethodGet) && !route.Resource.Answers(http.MethodHead)
}

// findShadowedHEAD looks for a path on which a HEAD request moves between the routes of a pair. A GET route also serves
// HEAD, so the caller's search has excluded all paths of one that got such a request. But it gets no HEAD where another
// GET route takes precedence, so the paths of those GET routes are searched here.
//
// rival returns nil for a path that moves, and otherwise a set of paths to exclude from the search.
func (t *takeovers) findShadowedHEAD(
	pair takeover, excludedPaths func(path string) *overlap.Set, isServed func(path string) bool,
) (string, bool) {
	if t.getEndpoints == nil { // built on first use
		t.getEndpoints = new(overlap.Index[endpoint])
		for _, route := range slices.AppendSeq(slices.Collect(maps.Keys(t.moved)), maps.Values(t.contenders)) {
			for getEndpoint := range endpoints(route) {
				if servesHEADThroughGET(route) {
					t.getEndpoints.Add(getEndpoint.key(nil), getEndpoint)
				}
			}
		}
	}

	narrower := pair.from
	if overlap.Path(pair.to.pattern()).Within(overlap.Path(pair.from.pattern()), &t.budget) {
		narrower = pair.to
	}
	paths := overlap.Path(narrower.pattern())
	getEndpoints := t.getEndpoints.Overlapping(nil, narrower.key(nil), &t.budget)
	slices.SortFunc(getEndpoints, endpoint.compare)

	for _, getEndpoint := range getEndpoints {
		example, ok := overlap.Find(paths, overlap.Path(getEndpoint.pattern()), &t.budget, func(path string) *overlap.Set {
			if !isServed(path) {
				return paths // rival would exclude such paths one at a time
			}
			return excludedPaths(path)
		})
		if ok {
			return example, true
		}
	}
	return "", false
}
