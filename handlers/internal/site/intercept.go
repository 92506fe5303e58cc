package site

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// InterceptedHandler finds a handler that a request cannot reach, because an earlier directive responds first. It
// returns the first handler for which selects is true and whose matchers accept the request, or nil if there is none or
// the request reaches it. It ignores rewrites, and routes that depend on more than the method and URL.
func InterceptedHandler(
	server *caddyhttp.Server, selects func(caddyhttp.MiddlewareHandler) bool, method, host, path string,
) caddyhttp.MiddlewareHandler {
	ctx := context.WithValue(context.Background(), caddy.ReplacerCtxKey, caddy.NewReplacer())
	r := &http.Request{Method: method, Host: host, URL: &url.URL{Path: path}}
	p := probe{request: r.WithContext(ctx), selects: selects}
	found := p.find(routeWalk{server: server}, server.Routes)
	if !p.responded {
		return nil
	}
	return found
}

// probe follows a request through routes, and continues past the directive that responds to it.
type probe struct {
	request   *http.Request
	selects   func(caddyhttp.MiddlewareHandler) bool
	responded bool // an earlier directive responds to the request
}

// find returns the first selected handler among routes whose matchers accept the request, or nil. It sets p.responded
// if it passes a handler that always responds.
func (p *probe) find(walk routeWalk, routes caddyhttp.RouteList) caddyhttp.MiddlewareHandler {
	enteredGroups := map[string]bool{} // Caddy runs only one route of a group
	for _, route := range routes {
		matches := len(route.MatcherSets) == 0 || slices.ContainsFunc(route.MatcherSets, p.matches)
		// Once a directive has responded, the other routes of its group are entered too, to find the handlers that it
		// hides.
		if !matches || (enteredGroups[route.Group] && !p.responded) {
			continue
		}

		if route.Group != "" {
			enteredGroups[route.Group] = true
		}
		if found := p.findInRoute(walk, route.Handlers); found != nil {
			return found
		}
	}
	return nil
}

// findInRoute is like find, for the handlers of one route and the routes nested in them.
func (p *probe) findInRoute(walk routeWalk, handlers []caddyhttp.MiddlewareHandler) caddyhttp.MiddlewareHandler {
	for _, handler := range handlers {
		if p.selects(handler) {
			return handler
		}
		// The routes within a reverse_proxy depend on the upstream's response, so they are not followed.
		if _, isProxy := handler.(*reverseproxy.Handler); !isProxy {
			nestedWalk, nestedRoutes := walk.enter(handler)
			if found := p.find(nestedWalk, nestedRoutes); found != nil {
				return found
			}
		}
		p.responded = p.responded || walk.alwaysResponds(handler)
	}
	return nil
}

// matches evaluates a matcher set. A set that reads more than the method, host and path does not match.
func (p *probe) matches(set caddyhttp.MatcherSet) bool {
	for _, matcher := range set {
		switch matcher.(type) {
		case *caddyhttp.MatchHost, *caddyhttp.MatchPath, *caddyhttp.MatchMethod:
		default:
			return false
		}
	}

	matches, _ := set.MatchWithError(p.request) // these matchers do not fail
	return matches
}
