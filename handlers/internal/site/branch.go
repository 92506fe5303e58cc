package site

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// branch is a route that only some requests enter.
type branch struct {
	matchers caddyhttp.MatcherSets
	rivals   []caddyhttp.MatcherSets // of the earlier routes of its group, such as handle blocks, which take precedence
}

// branches lead to a handler, from the outermost one inward. There are none if all requests reach the handler.
type branches []branch

// admit reports whether a request, as it is at the time of the call, would take all the branches.
func (all branches) admit(r *http.Request) bool {
	for _, b := range all {
		if matches, err := b.matchers.AnyMatchWithError(r); !matches || err != nil {
			return false
		}
		for _, rival := range b.rivals {
			if matches, err := rival.AnyMatchWithError(r); matches || err != nil {
				return false
			}
		}
	}
	return true
}

// visitor gets a handler, and the branches that lead to it.
type visitor func(caddyhttp.MiddlewareHandler, branches)

// visit calls found for each handler in routes and their blocks, in order. The branches outer lead to routes.
func (t routeWalk) visit(routes caddyhttp.RouteList, outer branches, found visitor) {
	groups := map[string][]caddyhttp.MatcherSets{}
	for _, route := range routes {
		way := outer
		if rivals := groups[route.Group]; len(route.MatcherSets) > 0 || rivals != nil {
			way = append(slices.Clip(outer), branch{matchers: route.MatcherSets, rivals: rivals})
		}
		if route.Group != "" {
			groups[route.Group] = append(groups[route.Group], route.MatcherSets)
		}

		for _, handler := range route.Handlers {
			found(handler, way)
			inner, nested := t.enter(handler)
			inner.visit(nested, way, found)
		}
	}
}

// visitEarlier is like visit for the earlier routes of a [position]. The last of them leads to the position, so it is
// no branch, and its last handler contains the earlier routes of the next level.
func (t routeWalk) visitEarlier(earlier caddyhttp.RouteList, found visitor) {
	if len(earlier) == 0 {
		return
	}

	last := len(earlier) - 1
	ownHandlers := earlier[last].Handlers
	t.visit(earlier[:last], nil, found)
	for _, handler := range ownHandlers[:len(ownHandlers)-1] {
		found(handler, nil)
		// Of the routes in a proxy's handle_response, only the next level is known to have run.
		inner, nested := t.enterBlock(handler)
		inner.visit(nested, nil, found)
	}

	_, nextLevel := t.enter(ownHandlers[len(ownHandlers)-1])
	t.visitEarlier(nextLevel, found)
}
