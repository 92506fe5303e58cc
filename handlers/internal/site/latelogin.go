package site

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/caddyauth"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// LateLogin is a login that stands in the same block as a dgate handler, but runs after it because of an order line.
type LateLogin struct {
	Handler caddyhttp.MiddlewareHandler
	// Directive is the login's directive. It is "" for that of a plugin, whose handler does not tell.
	Directive string

	matchers caddyhttp.MatcherSets
}

// Covers reports whether the login was written for a request. It is true if a matcher fails.
func (l LateLogin) Covers(r *http.Request) bool {
	matches, err := l.matchers.AnyMatchWithError(r)
	return matches || err != nil
}

// LateLogins returns the late logins of a dgate handler. laterDirectives are those that order lines put after dgate.
// Any other login that follows the handler was written after it in a route block, and so is meant for other requests.
func LateLogins(server *caddyhttp.Server, gateway caddyhttp.MiddlewareHandler, laterDirectives []string) []LateLogin {
	var logins []LateLogin
	for _, route := range (routeWalk{server: server}).routesAfter(server.Routes, gateway) {
		for _, handler := range route.Handlers {
			directive, isLogin := loginDirective(handler)
			isPlugin := directive == ""
			if isLogin && (isPlugin || slices.Contains(laterDirectives, directive)) {
				logins = append(logins, LateLogin{Handler: handler, Directive: directive, matchers: route.MatcherSets})
			}
		}
	}
	return logins
}

// routesAfter returns the routes that follow a handler in its own block, which is routes or lies within them. The first
// has the rest of the handler's own route.
func (t routeWalk) routesAfter(routes caddyhttp.RouteList, target caddyhttp.MiddlewareHandler) caddyhttp.RouteList {
	for i, route := range routes {
		for j, handler := range route.Handlers {
			if handler == target {
				return append(caddyhttp.RouteList{{Handlers: route.Handlers[j+1:]}}, routes[i+1:]...)
			}

			inner, nested := t.enterBlock(handler)
			if found := inner.routesAfter(nested, target); found != nil {
				return found
			}
		}
	}
	return nil
}

// loginDirective reports whether a handler is known to be a login, and returns its directive, or "" for a plugin's.
// The handler need not be provisioned.
func loginDirective(handler caddyhttp.MiddlewareHandler) (directive string, isLogin bool) {
	switch h := handler.(type) {
	case *reverseproxy.Handler:
		return "forward_auth", hasShapeOfForwardAuth(h)
	case *caddyauth.Authentication:
		if h.Providers["http_basic"] != nil || h.ProvidersRaw["http_basic"] != nil {
			return "basic_auth", true
		}
		return "", true
	}

	name := caddy.GetModuleName(handler)
	return name, isAuthenticator(name)
}
