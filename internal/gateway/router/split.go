package router

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// NewSplit combines the shares of a route that splits its traffic into the one route that a router has for it. A share
// is the route as it applies to one of the services. A request gets its share only after it has been matched, so the
// result assumes the worst: it enforces only what all shares enforce, but a request that spells its path differently
// must pass the steps of every share.
func NewSplit(route *resource.Route, shares []*Route) *Route {
	first := shares[0]
	split := &Route{
		Resource:        route,
		Shares:          shares,
		Patterns:        first.Patterns,
		hosts:           first.hosts,
		condition:       first.condition,
		rewriteTemplate: first.rewriteTemplate,
		denyByDefault:   first.denyByDefault,
		RewriteKey:      first.RewriteKey,

		// These stay true only if they are true for every share.
		AlwaysRunsGuard:   true,
		LiteralPaths:      true,
		keepsDotSegments:  true,
		answersPreflights: true,
	}

	var headers []Guard
	for _, share := range shares {
		split.AlwaysRunsGuard = split.AlwaysRunsGuard && share.AlwaysRunsGuard
		split.answersPreflights = split.answersPreflights && share.answersPreflights
		split.LiteralPaths = split.LiteralPaths && share.LiteralPaths
		split.keepsDotSegments = split.keepsDotSegments && share.keepsDotSegments
		split.NeedsParams = split.NeedsParams || share.NeedsParams
		split.rejectsByPathParams = split.rejectsByPathParams || share.rejectsByPathParams

		split.Steps = append(split.Steps, share.Steps...)
		split.RewriteKey = max(split.RewriteKey, share.RewriteKey) // not empty if any share rewrites
		split.Guards = union(split.Guards, share.Guards)
		split.guardsToCheck = union(split.guardsToCheck, share.guardsToCheck)
		split.accessChecks = union(split.accessChecks, share.accessChecks)
		headers = union(headers, share.Protections[len(share.Guards):]) // its identity headers
	}
	split.Protections = slices.Concat(split.Guards, headers)
	return split
}

func union(all, more []Guard) []Guard {
	for _, g := range more {
		if !slices.Contains(all, g) {
			all = append(all, g)
		}
	}
	return all
}

// ServingRoutes returns the routes by which requests are served: the shares of a split, or else the route itself. It
// returns nil for a nil route.
func (route *Route) ServingRoutes() []*Route {
	switch {
	case route == nil:
		return nil
	case route.Shares != nil:
		return route.Shares
	}
	return []*Route{route}
}

// coversServices reports whether the route proxies to every service of other.
func (route *Route) coversServices(other *Route) bool {
	return !other.Resource.HasService(func(name string) bool {
		return name != "" && !route.Resource.HasService(func(own string) bool { return own == name })
	})
}
