package site

import (
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// Sample is a request of which only the host and the path are known.
type Sample struct {
	Host, Path string
	// FallsThrough reports whether the dgate handler gateway passes on a request for path, instead of responding to it.
	FallsThrough func(gateway caddyhttp.MiddlewareHandler, path string) bool
	// WithoutGateway follows the request as if the site had no dgate, and no handle block that ends with one.
	WithoutGateway bool

	isRequest bool // Path is that of one request, and stands for no others
}

// Stop is a handler whose matchers may accept a [Sample].
type Stop struct {
	Handler caddyhttp.MiddlewareHandler
	Role    Role
	// Path is that of the request at this point, after rewrites.
	Path string
	// IsReachable is false if an earlier handler certainly responds, or an earlier handle block takes the request.
	IsReachable bool

	escapedPath string
	blocks      []block // the routes around the handler, the outermost first
}

// block is a route whose matchers may accept a sample.
type block struct {
	route *caddyhttp.Route
	match match
}

// TraceSample returns the handlers that match a sample, in the order in which they run. It continues past the one that
// responds, so the result also shows what that one hides.
func (s *Site) TraceSample(sample Sample) []Stop {
	r := &http.Request{Method: http.MethodGet, Host: sample.Host, URL: &url.URL{Path: sample.Path}, Body: http.NoBody}
	w := walk{sample: sample, replacer: caddy.NewReplacer(), impliedMatches: map[string]match{}}
	w.request = caddyhttp.PrepareRequest(r, w.replacer, request.DiscardWriter(), new(caddyhttp.Server))

	w.followRoutes(s.tree, s.routes, nil, true)
	return w.stops
}

// walk is one run of [Site.TraceSample].
type walk struct {
	sample   Sample
	request  *http.Request
	replacer *caddy.Replacer
	stops    []Stop

	impliedMatches  map[string]match // results implied by the way so far; see [walk.assumeRejected]
	skippedGateways int              // how many dgate handlers [Sample.WithoutGateway] has left out
}

// followRoutes adds the stops of routes, which lie within the blocks outer. reached says whether the request can get to
// the routes, and the result says whether it can get past them. The matchers of a route accept the sample never, maybe
// or always, because only its host and path are known. t finds the nested routes and the role of each handler.
func (w *walk) followRoutes(t routeWalk, routes caddyhttp.RouteList, outer []block, reached bool) (passes bool) {
	takenGroups := map[string]bool{} // Caddy runs only one route of a group, such as one handle block
	for i := range routes {
		route := &routes[i]
		matched := w.matchAny(route.MatcherSets)
		if matched == never {
			continue
		}

		canEnter := reached && !takenGroups[route.Group]
		blocks := append(slices.Clip(outer), block{route: route, match: matched}) // a copy, because stops keep it
		certainlyEnters, canLeave := w.followBlock(t, blocks, canEnter)
		switch {
		case certainlyEnters:
			reached = canLeave
			if route.Group != "" {
				takenGroups[route.Group] = true
			}
		case canEnter && !canLeave: // the request gets past the block only by not matching it
			w.assumeRejected(route.MatcherSets)
		}
	}
	return reached
}

// followBlock adds the stops of the innermost route, which is the last of blocks. It reports whether the request
// certainly enters that route, and whether it can get past its handlers. Changes to the URL and to the implied matches
// are undone unless the request has certainly been through the route.
func (w *walk) followBlock(t routeWalk, blocks []block, canEnter bool) (certainlyEnters, canLeave bool) {
	urlBefore := *w.request.URL
	impliedBefore := maps.Clone(w.impliedMatches)
	skippedGatewaysBefore := w.skippedGateways
	canLeave = w.followHandlers(t, blocks, canEnter)

	// With Sample.WithoutGateway, a handle block from which a dgate handler was left out must not take the request,
	// because a site without dgate would not have that block either.
	current := blocks[len(blocks)-1]
	isOnlyForGateway := canLeave && current.route.Group != "" && w.skippedGateways > skippedGatewaysBefore
	certainlyEnters = canEnter && current.match == always && !isOnlyForGateway

	if !certainlyEnters || !canLeave {
		*w.request.URL = urlBefore
	}
	if !certainlyEnters {
		w.impliedMatches = impliedBefore
	}
	return certainlyEnters, canLeave
}

// followHandlers is like followRoutes, for the handlers of the innermost route, which is the last of blocks.
func (w *walk) followHandlers(t routeWalk, blocks []block, reached bool) (passes bool) {
	for _, handler := range blocks[len(blocks)-1].route.Handlers {
		if nestedTree, nestedRoutes := t.enterBlock(handler); nestedRoutes != nil {
			reached = w.followRoutes(nestedTree, nestedRoutes, blocks, reached)
			continue
		}
		if h, ok := handler.(*rewrite.Rewrite); ok {
			h.Rewrite(w.request, w.replacer)
			continue
		}

		stop := Stop{
			Handler:     handler,
			Role:        t.roleOf(handler),
			Path:        w.request.URL.Path,
			IsReachable: reached,
			escapedPath: w.request.URL.EscapedPath(),
			blocks:      blocks,
		}
		if stop.Role == Gateway && w.sample.WithoutGateway {
			w.skippedGateways++
			continue
		}

		w.stops = append(w.stops, stop)
		if stop.Role == Gateway {
			reached = reached && w.sample.FallsThrough(handler, stop.Path)
		} else {
			reached = reached && !t.alwaysResponds(handler)
		}
	}
	return reached
}
