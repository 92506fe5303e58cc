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
	pair takeover, rival func(path string) *overlap.Set, served func(path string) bool,
) (string, bool) {
	if t.getEndpoints == nil { // built on first use
		t.getEndpoints = new(overlap.Index[endpoint])
		for _, p := range slices.AppendSeq(slices.Collect(maps.Keys(t.moved)), maps.Values(t.contenders)) {
			for get := range endpoints(p) {
				if servesHEADThroughGET(p) {
					t.getEndpoints.Add(get.key(nil), get)
				}
			}
		}
	}

	narrower := pair.from
	if overlap.Path(pair.to.pattern()).Within(overlap.Path(pair.from.pattern()), &t.budget) {
		narrower = pair.to
	}
	paths := overlap.Path(narrower.pattern())
	gets := t.getEndpoints.Overlapping(nil, narrower.key(nil), &t.budget)
	slices.SortFunc(gets, endpoint.compare)

	for _, get := range gets {
		example, ok := overlap.Find(paths, overlap.Path(get.pattern()), &t.budget, func(path string) *overlap.Set {
			if !served(path) {
				return paths // rival would exclude such paths one at a time
			}
			return rival(path)
		})
		if ok {
			return example, true
		}
	}
	return "", false
}
