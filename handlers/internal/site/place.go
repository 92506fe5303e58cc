// Package site finds out what the directives around a DGate directive do in a Caddy site. Caddy sorts directives, so a
// rule such as `abort @outside` runs after dgate_cache, dgate_admin and dgate_js, wherever it is written.
//
// A [Place] describes the surroundings of one handler, whatever the request. A [Site] follows sample requests, to find
// the rules that some of them avoid.
//
// The package reads provisioned routes, so it cannot be used before the whole server is provisioned.
//
//   - place.go: finding the place of a handler. intercept.go: a handler that an earlier directive hides
//   - earlier.go: whether earlier directives examine the client, which matters to a cache
//   - encode.go: the content codings that encode directives offer
//   - requestheaders.go: the request headers that other directives set or need. branch.go: whether they run
//   - later.go: the rules that run after a handler, and advice on moving them. matchers.go: what their matchers read
//   - site.go: the sites and their samples. follow.go: the handlers that a sample meets. match.go: whether it matches
//   - role.go: which handlers authenticate, reject or proxy. accessrule.go: the strictest rule on the way to a handler
//   - hidden.go: access rules and proxies that a dgate handler hides
//   - latelogin.go: logins that an order line puts after dgate. outline.go: reading a server without provisioning it
//   - slot.go: wrapping a site's handlers. errorpage.go: keeping refused requests to error pages
//   - spelling.go: other spellings of a path, with which a request would have gone to dgate
//   - host.go: the handlers that a host can reach
package site

import (
	"slices"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// Place describes the directives around a handler.
type Place struct {
	// Hosts are those of the site, for messages.
	Hosts []string
	// LaterRules has the rules that a request skips if the handler responds to it.
	LaterRules []Rule
	// Unreachable is true if earlier directives respond to every request.
	Unreachable bool
	// Encodings are the content codings of the earlier encode directives.
	Encodings []string

	forwardsAuth bool // an earlier directive may ask another server about the client
	personalizes bool // an earlier directive changes the request depending on the client

	headerEdits    []headerEdits // of the earlier directives, for each position of the handler
	passwordChecks []branches    // the ways to the later directives that may need a Basic login
}

// PlaceFinder returns a function that finds the place of a handler on its first call. Call PlaceFinder from Provision,
// and the function from ServeHTTP.
func PlaceFinder(ctx caddy.Context, handler caddyhttp.MiddlewareHandler) func() *Place {
	var server *caddyhttp.Server
	if ctx.Context != nil { // a handler can be provisioned outside Caddy
		server, _ = ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	}

	return sync.OnceValue(func() *Place {
		all := new(Place)
		for _, place := range FindPlaces(server, func(h caddyhttp.MiddlewareHandler) bool { return h == handler }) {
			all.Hosts = append(all.Hosts, place.Hosts...)
			all.LaterRules = append(all.LaterRules, place.LaterRules...)
			all.Encodings = append(all.Encodings, place.Encodings...)
			all.forwardsAuth = all.forwardsAuth || place.forwardsAuth
			all.personalizes = all.personalizes || place.personalizes
			all.headerEdits = append(all.headerEdits, place.headerEdits...)
			all.passwordChecks = append(all.passwordChecks, place.passwordChecks...)
		}
		return all
	})
}

// FindPlaces returns the places of the selected handlers. A handler in a named route has a place for each invoke
// directive that runs the route.
func FindPlaces(server *caddyhttp.Server, selects func(caddyhttp.MiddlewareHandler) bool) (places []Place) {
	if server == nil {
		return nil
	}

	walk := routeWalk{server: server}
	for _, pos := range walk.locate(server.Routes, selects) {
		var later collector
		later.collectRoutes(walk, pos.later, nil)
		place := Place{Hosts: pos.hosts, LaterRules: later.rules, Unreachable: walk.blocksAll(pos.earlier)}
		place.noteEarlier(walk, pos.earlier, false) // false: all clients reach these routes
		place.Encodings = walk.encodings(pos.earlier)
		place.headerEdits = []headerEdits{walk.findHeaderEdits(pos.earlier)}
		place.passwordChecks = walk.findPasswordChecks(pos.later)
		places = append(places, place)
	}
	return places
}

// routeWalk is the state of a walk through the routes of a server.
type routeWalk struct {
	server  *caddyhttp.Server
	invoked []string // the named routes that the walk is within; they can invoke each other
}

// enter returns the routes within a handler, such as those of a handle block, and the state for walking them.
func (t routeWalk) enter(handler caddyhttp.MiddlewareHandler) (_ routeWalk, routes caddyhttp.RouteList) {
	switch h := handler.(type) {
	case *caddyhttp.Subroute:
		routes = h.Routes
	case *caddyhttp.Invoke:
		if route := t.server.NamedRoutes[h.Name]; route != nil && !slices.Contains(t.invoked, h.Name) {
			t.invoked = append(slices.Clip(t.invoked), h.Name)
			routes = caddyhttp.RouteList{*route}
		}
	case *reverseproxy.Handler:
		for _, response := range h.HandleResponse {
			routes = append(routes, response.Routes...)
		}
	}
	return t, routes
}

// enterBlock is like enter, but leaves out the routes of a reverse proxy, which depend on its response.
func (t routeWalk) enterBlock(handler caddyhttp.MiddlewareHandler) (routeWalk, caddyhttp.RouteList) {
	if _, proxies := handler.(*reverseproxy.Handler); proxies {
		return t, nil
	}
	return t.enter(handler)
}

// position has the routes that a request can pass before and after a handler, and the hosts of the handler's site.
type position struct {
	earlier, later caddyhttp.RouteList
	hosts          []string
}

// locate returns the positions of the selected handlers.
func (t routeWalk) locate(routes caddyhttp.RouteList, selects func(caddyhttp.MiddlewareHandler) bool) (all []position) {
	for i, route := range routes {
		for j, handler := range route.Handlers {
			inner, nested := t.enter(handler)
			found := inner.locate(nested, selects)
			if selects(handler) {
				found = []position{{}} // nothing comes before or after the handler within itself
			}
			for _, pos := range found {
				all = append(all, pos.extendedOutward(routes, i, j))
			}
		}
	}
	return all
}

// extendedOutward takes a position inside the handler routes[routeIndex].Handlers[handlerIndex], and returns it as seen
// from routes: with the handlers and routes that come before and after that handler.
func (p position) extendedOutward(routes caddyhttp.RouteList, routeIndex, handlerIndex int) position {
	ownRoute := routes[routeIndex]
	restOfRoute := caddyhttp.Route{Handlers: ownRoute.Handlers[handlerIndex+1:], Terminal: ownRoute.Terminal}
	outer := position{later: append(p.later, restOfRoute)}

	for k, other := range routes {
		switch {
		case ownRoute.Group != "" && other.Group == ownRoute.Group: // only one of them runs, as with handle blocks
		case k < routeIndex && !other.Terminal:
			outer.earlier = append(outer.earlier, other)
		case k > routeIndex && !ownRoute.Terminal:
			outer.later = append(outer.later, other)
		}
	}

	for _, matcher := range slices.Concat(ownRoute.MatcherSets...) {
		if hosts, ok := matcher.(*caddyhttp.MatchHost); ok {
			outer.hosts = *hosts
		}
	}

	outer.earlier = append(outer.earlier, routeBefore(ownRoute, handlerIndex, p.earlier))
	return outer
}

// routeBefore returns a copy of route with only what runs before a position inside route.Handlers[handlerIndex]: the
// earlier handlers, and a subroute with nested, which are the earlier routes inside that handler.
func routeBefore(route caddyhttp.Route, handlerIndex int, nested caddyhttp.RouteList) caddyhttp.Route {
	end := handlerIndex
	// If the handler is a reverse proxy, the position is in its handle_response, so the proxy comes earlier.
	if _, proxied := route.Handlers[handlerIndex].(*reverseproxy.Handler); proxied {
		end++
	}
	route.Handlers = append(slices.Clone(route.Handlers[:end]), &caddyhttp.Subroute{Routes: nested})
	return route
}
