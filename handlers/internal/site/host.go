package site

import (
	"context"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// HandlersForHost returns the handlers of a server that some request for a host may reach.
func HandlersForHost(server *caddyhttp.Server, host string) []caddyhttp.MiddlewareHandler {
	ctx := context.WithValue(context.Background(), caddy.ReplacerCtxKey, caddy.NewReplacer())
	r := (&http.Request{Host: host}).WithContext(ctx)
	return routeWalk{server: server}.handlersForHost(server.Routes, r)
}

// NamedHosts returns the hosts in the addresses of a server's sites.
func NamedHosts(server *caddyhttp.Server) (hosts []string) {
	for _, route := range server.Routes {
		hosts = append(hosts, hostsOf(route)...)
	}
	return hosts
}

func (t routeWalk) handlersForHost(routes caddyhttp.RouteList, r *http.Request) (all []caddyhttp.MiddlewareHandler) {
	takenGroups := map[string]bool{} // only one route of a group runs, as with handle blocks
	for _, route := range routes {
		some, every := requestsMatchingHost(route.MatcherSets, r)
		if !some || takenGroups[route.Group] {
			continue
		}

		for _, handler := range route.Handlers {
			inner, nested := t.enterBlock(handler)
			all = append(all, handler)
			all = append(all, inner.handlersForHost(nested, r)...)
		}

		if every && route.Terminal {
			break
		}
		if every && route.Group != "" {
			takenGroups[route.Group] = true
		}
	}
	return all
}

// requestsMatchingHost reports whether some request with the host of r may match, and whether every one does.
func requestsMatchingHost(sets caddyhttp.MatcherSets, r *http.Request) (some, every bool) {
	if len(sets) == 0 {
		return true, true
	}

	for _, set := range sets {
		hostMatches, readsMore := true, false
		for _, matcher := range set {
			if hosts, ok := matcher.(*caddyhttp.MatchHost); ok {
				hostMatches = hostMatches && hosts.Match(r)
			} else {
				readsMore = true
			}
		}
		some = some || hostMatches
		every = every || (hostMatches && !readsMore)
	}
	return some, every
}
