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

// findShadowedHEAD continues a search that has excluded all paths of a GET route because it got a HEAD request. That
// route gets no HEAD where another GET route shadows it, so the paths of each such GET route are searched. It returns
// an example path, if there is one.
func (t *takeovers) findShadowedHEAD(
	pair takeover, rival func(path string) *overlap.Set, served func(path string) bool,
) (string, bool) {
	if t.getEndpoints == nil {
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
