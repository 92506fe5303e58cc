package site

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
)

// Slot is the position of a handler in a provisioned route.
type Slot struct {
	Handler caddyhttp.MiddlewareHandler

	route *caddyhttp.Route
	index int // in the handlers of route
}

// Wrapper runs in place of a handler. It can call that handler, or skip it by calling next.
type Wrapper func(w http.ResponseWriter, r *http.Request, handler, next caddyhttp.Handler) error

// Wrap makes the requests of the slot's handler go to wrapper. The server must not be serving yet.
func (s Slot) Wrap(wrapper Wrapper) {
	all := *caddycompat.Middleware.Of(s.route)
	original := all[s.index]
	all[s.index] = func(next caddyhttp.Handler) caddyhttp.Handler {
		handler := original(next)
		return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			return wrapper(w, r, handler, next)
		})
	}
}

// Slots returns the slots of all handlers of the site, including those in blocks and named routes.
func (s *Site) Slots() []Slot { return s.tree.slots(s.routes) }

// ErrorSlots returns the slots of the handlers that run after an error, as those in handle_errors do. It lists each
// once.
func ErrorSlots(server *caddyhttp.Server) []Slot {
	walk := routeWalk{server: server}
	var routes caddyhttp.RouteList
	if server.Errors != nil {
		routes = slices.Clone(server.Errors.Routes)
	}
	for _, slot := range walk.slots(server.Routes) {
		if block, ok := slot.Handler.(*caddyhttp.Subroute); ok && block.Errors != nil {
			routes = append(routes, block.Errors.Routes...)
		}
	}

	// Several blocks may invoke the same named route.
	seen := map[*caddyhttp.MiddlewareHandler]bool{}
	return slices.DeleteFunc(walk.slots(routes), func(slot Slot) bool {
		position := &slot.route.Handlers[slot.index]
		isRepeated := seen[position]
		seen[position] = true
		return isRepeated
	})
}

func (t routeWalk) slots(routes caddyhttp.RouteList) []Slot {
	var all []Slot
	for i := range routes {
		for j, handler := range routes[i].Handlers {
			inner, nested := t.enter(handler)
			all = append(all, Slot{Handler: handler, route: &routes[i], index: j})
			all = append(all, inner.slots(nested)...)
		}
	}
	return all
}

// AsProxy returns the handler as a reverse proxy that serves requests. It returns nil for forward_auth, which only asks
// about them, and for all other handlers.
func AsProxy(handler caddyhttp.MiddlewareHandler) *reverseproxy.Handler {
	proxy, ok := handler.(*reverseproxy.Handler)
	if !ok || hasShapeOfForwardAuth(proxy) {
		return nil
	}
	return proxy
}

// hasShapeOfForwardAuth reports whether a reverse proxy is configured as the directive forward_auth does it. That is
// stricter than [isForwardAuth], which accepts any handle_response block that lets the request go on.
func hasShapeOfForwardAuth(proxy *reverseproxy.Handler) bool {
	asksByGet := proxy.Rewrite != nil && proxy.Rewrite.Method == http.MethodGet
	return asksByGet && slices.ContainsFunc(proxy.HandleResponse, func(response caddyhttp.ResponseHandler) bool {
		const successClass = 2 // stands for 2xx
		return response.Match != nil && slices.Contains(response.Match.StatusCode, successClass)
	})
}

// Serves reports whether a request has one of the site's hosts. A site without hosts serves all.
func (s *Site) Serves(r *http.Request) bool {
	if !s.routes[0].Terminal {
		return true
	}
	some, _ := requestsMatchingHost(s.routes[0].MatcherSets, r)
	return some
}
