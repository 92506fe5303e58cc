package node

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// declaresHost reports whether a domain, or a site of the request's server, names host exactly, without a wildcard.
// host must be in canonical form.
func (n *Node) declaresHost(ctx context.Context, host string) bool {
	if server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); server != nil && hasSite(server, host) {
		return true
	}

	table := n.Gateway.Table()
	if table == nil {
		return false
	}
	domain := table.Domains.Find(host)
	return domain != nil && slices.Contains(domain.Patterns, resource.HostPattern{Form: resource.HostExact, Text: host})
}

// ownsPort reports whether the request's server listens on port at all addresses, so that no other program can.
func ownsPort(ctx context.Context, port string) bool {
	server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	return server != nil && slices.Contains(server.Listen, ":"+port)
}

// trustsProxy reports whether an address is among the trusted_proxies of the request's server. Background work calls it
// too, and the request's variables have no lock, so it lets Caddy evaluate a new request instead of reading them.
func trustsProxy(ctx context.Context, remoteAddr string) bool {
	server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	r := (&http.Request{RemoteAddr: remoteAddr, URL: new(url.URL)}).WithContext(ctx)
	r = caddyhttp.PrepareRequest(r, caddy.NewEmptyReplacer(), nil, server)
	trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool)
	return trusted
}

// hasSite reports whether a top-level route of the server matches host by its exact name.
func hasSite(server *caddyhttp.Server, host string) bool {
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	for _, route := range server.Routes {
		for _, matcher := range slices.Concat(route.MatcherSets...) {
			if names, ok := matcher.(*caddyhttp.MatchHost); ok && slices.ContainsFunc(*names, isHost) {
				return true
			}
		}
	}
	return false
}
