package handlers

import (
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// isUnservedHost reports whether no site with the directive dgate serves the host of r, so that Caddy would respond
// instead of the gateway. It returns false if that cannot be determined.
func isUnservedHost(ctx caddy.Context, r *http.Request) bool {
	found, err := ctx.AppIfConfigured("http")
	app, ok := found.(*caddyhttp.App)
	if err != nil || !ok {
		return false
	}

	gateways := 0
	for _, server := range app.Servers {
		if len(server.NamedRoutes) > 0 { // it is unknown which sites invoke them
			return false
		}

		n, reached := countGateways(server.Routes, r)
		if reached {
			return false
		}
		gateways += n
	}
	// A configuration without any dgate handler says nothing about hosts.
	return gateways > 0
}

// countGateways counts the dgate handlers in routes, and reports whether a request for the host of r can reach one.
func countGateways(routes caddyhttp.RouteList, r *http.Request) (count int, reached bool) {
	for _, route := range routes {
		for _, handler := range route.Handlers {
			n := 0
			leadsToGateway := false
			switch h := handler.(type) {
			case *Gateway:
				n = 1
				leadsToGateway = true
			case *caddyhttp.Subroute:
				n, leadsToGateway = countGateways(h.Routes, r)
			}

			count += n
			reached = reached || (leadsToGateway && acceptsHost(route.MatcherSets, r))
		}
	}
	return count, reached
}

// acceptsHost reports whether any of the matcher sets accepts the host of r, or there are no sets. Only host matchers
// are considered.
func acceptsHost(sets caddyhttp.MatcherSets, r *http.Request) bool {
	for _, set := range sets {
		accepted := true
		for _, matcher := range set {
			if hosts, ok := matcher.(*caddyhttp.MatchHost); ok && !hosts.Match(r) {
				accepted = false
			}
		}
		if accepted {
			return true
		}
	}
	return len(sets) == 0
}
