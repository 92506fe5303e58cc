package router

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// ForwardedPath is one path of a route as its service gets it, after stripPath or rewrite. Static analyses use it to
// predict what [search.findClaims] finds for real requests.
type ForwardedPath struct {
	guardedPath
}

// ForwardedPaths returns one element for each path of a route without a split, or of a share.
func (route *Route) ForwardedPaths() []ForwardedPath {
	patterns := route.compileForwarded("" /* basePath */)
	paths := make([]ForwardedPath, len(patterns))
	for i := range patterns {
		paths[i] = ForwardedPath{guardedPath{forwardedPattern: &patterns[i], route: route, index: i}}
	}
	return paths
}

// Text returns the pattern.
func (p ForwardedPath) Text() string { return p.text }

// Imposes reports whether a request on host that reaches the path p through open must pass g, a guard of the route of
// p. It assumes that both routes have the same destinations, and that the request has a method and meets a condition
// that the route of p serves.
func (p ForwardedPath) Imposes(g Guard, open ForwardedPath, host HostKey) bool {
	isOtherGuard := func(own Guard) bool { return !p.route.Enforces(own) }
	if open.route.listsAdmitter || slices.ContainsFunc(open.route.admitters, isOtherGuard) {
		return false
	}
	if open.route.hosts != nil && !p.route.HasHost(host) {
		return false
	}
	if !slices.Contains(p.route.barriers, g) {
		return false
	}
	return (p.singlesOutPaths() && pathtree.Compare(open.exact, p.exact) > 0) || p.imposesByCondition(g, open)
}

// imposesByCondition reports whether g runs only for paths that its condition singles out, and each of those is more
// specific than open.
func (p ForwardedPath) imposesByCondition(g Guard, open ForwardedPath) bool {
	isLeftOpen := func(selected selectedPath) bool {
		text, ok := p.forwardSelected(selected)
		return selected.condition == g.When && (!ok || pathtree.Compare(open.exact, pathtree.Compile(text)) <= 0)
	}
	return when.SelectionOf(g.When).IsComplete && !slices.ContainsFunc(p.route.selected, isLeftOpen)
}
