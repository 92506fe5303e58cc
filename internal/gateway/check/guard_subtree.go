package check

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// subtreeWarnings warns if, after the change, the paths below a guarded one such as /admin reach the same upstream
// without the guard, through a wider route such as /*. In Kong and nginx, /admin would be a prefix and cover them.
func (c *checker) subtreeWarnings(d *namespaceDraft, near *neighborhood) {
	count := 0
	for guarded, found := range near.newBypasses(d.findOpenSubtree) {
		count++
		if count > maxListedWarnings {
			continue
		}
		c.warn(lint.UnguardedSubtree.At(
			guarded.route.Resource.Key(), "paths",
			"route %s: its guard covers only %s, and paths below it, such as %s, go to route %s: add %s/* to its paths",
			guarded.route.Resource.Name, guarded.path, found.path, found.route, strings.TrimSuffix(guarded.path, "/"),
		))
	}

	if count > maxListedWarnings {
		c.warn(
			lint.UnguardedSubtree.New("and %d more guarded paths with unguarded ones below", count-maxListedWarnings),
		)
	}
}

// findOpenSubtree looks for a path below route.Resource.Paths[i] that a wider route serves without the route's guards.
func (d *namespaceDraft) findOpenSubtree(rt *router.Router, route *router.Route, i int) *bypass {
	path := strings.TrimSuffix(route.Resource.Paths[i], "/")
	if path == "" || strings.HasSuffix(path, "*") {
		return nil
	}

	for probe, example := range exampleRequestsFor(rt, route, i) {
		below := strings.TrimSuffix(example.path, "/") + "/users" // an arbitrary segment
		for _, method := range example.methods {
			other := rt.Find(probe, method, below)
			if other != nil && isWider(other.Pattern().Text, path) && d.avoidsGuard(route, other.Route) {
				return &bypass{path: below, route: other.Route.Resource.Name}
			}
		}
	}
	return nil
}

// isWider reports whether a pattern that matches below a path has its wildcard above that path. Other patterns, such as
// /admin/* or /admin/{id} for /admin, were written for those requests.
func isWider(pattern, path string) bool {
	return strings.Count(pattern, "/") <= strings.Count(path, "/")
}
