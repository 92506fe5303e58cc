package site

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/headers"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// MayHaveExaminedClient reports whether an earlier directive may have told the upstream something about the client that
// a cache does not know. With forward_auth, that depends on whether it has run for this request.
func (p *Place) MayHaveExaminedClient(r *http.Request) bool {
	if p.personalizes {
		return true
	}
	if !p.forwardsAuth {
		return false
	}

	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	_, authServerAsked := repl.Get("http.reverse_proxy.status_code")
	return authServerAsked
}

// noteEarlier records what the routes before the handler do. onlySomeClients is true if not all clients reach them.
func (p *Place) noteEarlier(walk routeWalk, routes caddyhttp.RouteList, onlySomeClients bool) {
	for _, route := range routes {
		forSomeClients := onlySomeClients || len(nonURLMatchers(route.MatcherSets)) > 0
		for _, handler := range route.Handlers {
			if _, ok := handler.(*reverseproxy.Handler); ok { // forward_auth is a reverse proxy
				p.forwardsAuth = true
				continue
			}

			for _, value := range selectingValues(handler) {
				p.personalizes = p.personalizes || forSomeClients || describesClient(value)
			}
			nestedWalk, nestedRoutes := walk.enter(handler)
			p.noteEarlier(nestedWalk, nestedRoutes, forSomeClients)
		}
	}
}

// selectingValues returns the values by which a handler can select the response: request headers, or the site's root.
func selectingValues(handler caddyhttp.MiddlewareHandler) (all []string) {
	if vars, ok := handler.(*caddyhttp.VarsMiddleware); ok && (*vars)["root"] != nil {
		return []string{fmt.Sprint((*vars)["root"])}
	}

	h, ok := handler.(*headers.Handler)
	if !ok || h.Request == nil {
		return nil
	}

	for _, fields := range []http.Header{h.Request.Set, h.Request.Add} {
		for name, values := range fields {
			if !request.IsInformativeHeader(name) {
				all = append(all, values...)
			}
		}
	}
	return all
}

// keyedPrefixes begin the placeholders that are constant, or by which a cache keeps responses apart anyway.
var keyedPrefixes = []string{"env.", "system.", "file.", "http.request.tls.client.", policyinfo.UserPrefix}

// describesClient reports whether a value has a placeholder that may tell clients with one cache key apart.
func describesClient(value string) bool {
	return slices.ContainsFunc(policyinfo.Placeholder.FindAllString(value, -1), func(written string) bool {
		name := strings.Trim(written, "{}")
		keyed := slices.ContainsFunc(keyedPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		return !keyed && policyinfo.PartsOf(name)&^(policyinfo.URL|policyinfo.Connection) != 0
	})
}

// blocksAll reports whether no request gets through the earlier routes of a [position]. The last of those routes leads
// to the position, so its matchers hold, and its last handler contains the earlier routes of the next level.
func (t routeWalk) blocksAll(earlier caddyhttp.RouteList) bool {
	if len(earlier) == 0 {
		return false
	}

	last := len(earlier) - 1
	ownHandlers := earlier[last].Handlers
	_, nextLevel := t.enter(ownHandlers[len(ownHandlers)-1])
	return t.routesAlwaysRespond(earlier[:last]) ||
		t.blocksAll(nextLevel) ||
		slices.ContainsFunc(ownHandlers[:len(ownHandlers)-1], t.alwaysResponds)
}

// routesAlwaysRespond reports whether the routes respond to every request.
func (t routeWalk) routesAlwaysRespond(routes caddyhttp.RouteList) bool {
	passable := map[string]bool{} // the groups of handle blocks that a request can leave through an earlier block
	for _, route := range routes {
		if !slices.ContainsFunc(route.Handlers, t.alwaysResponds) {
			passable[route.Group] = route.Group != ""
		} else if len(route.MatcherSets) == 0 && !passable[route.Group] {
			return true
		}
	}
	return false
}

// alwaysResponds reports whether no request gets past a handler.
func (t routeWalk) alwaysResponds(handler caddyhttp.MiddlewareHandler) bool {
	if block, ok := handler.(*caddyhttp.Subroute); ok {
		return t.routesAlwaysRespond(block.Routes)
	}
	// The collector finds access rules, but also reports whether the handler ends every request.
	return new(collector).collectHandler(t, handler, nil)
}
