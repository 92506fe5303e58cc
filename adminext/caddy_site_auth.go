package adminext

import (
	"crypto/tls"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/caddyauth"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
)

// requiresClientCertificates reports whether only clients with a trusted certificate reach the route that is being
// provisioned. The sites of a server have separate connection policies.
func requiresClientCertificates(server *caddyhttp.Server) bool {
	if len(server.TLSConnPolicies) == 0 {
		return false
	}
	return !slices.ContainsFunc(serverNamesOfCurrentRoute(server), func(name string) bool {
		return acceptsUnverifiedClients(server, name)
	})
}

// acceptsUnverifiedClients reports whether a client without a trusted certificate may complete a handshake for a TLS
// server name. Only the sni matcher is evaluated, so a policy with other matchers may or may not apply.
func acceptsUnverifiedClients(server *caddyhttp.Server, name string) bool {
	for _, policy := range server.TLSConnPolicies {
		unevaluatedMatchers := len(policy.MatchersRaw)
		var sni caddytls.MatchServerName
		// The name "" stands for any name, for which the sni matcher decides nothing.
		if name != "" && json.Unmarshal(policy.MatchersRaw["sni"], &sni) == nil {
			if !sni.Match(&tls.ClientHelloInfo{ServerName: name}) {
				continue
			}
			unevaluatedMatchers--
		}

		if !policy.Drop && !verifiesClients(policy.ClientAuthentication) {
			return true
		}
		if unevaluatedMatchers == 0 {
			return false // this policy certainly applies, so later ones do not
		}
	}
	return false // the handshake fails
}

// serverNamesOfCurrentRoute returns the TLS server names that lead to the route that is being provisioned. "" stands
// for any name.
func serverNamesOfCurrentRoute(server *caddyhttp.Server) (names []string) {
	// Caddy clears HandlersRaw once it has provisioned a route, so the first route that has it is the current one.
	i := slices.IndexFunc(server.Routes, func(route caddyhttp.Route) bool { return len(route.HandlersRaw) > 0 })
	hasMatchers := i >= 0 && len(server.Routes[i].MatcherSets) > 0
	hostIsServerName := server.StrictSNIHost != nil && *server.StrictSNIHost
	// Without a matcher, or if the Host header may differ from the server name, any name can lead to the route.
	if !hasMatchers || !hostIsServerName {
		return []string{""}
	}

	for _, set := range server.Routes[i].MatcherSets {
		hosts := []string{""}
		for _, matcher := range set {
			if m, ok := matcher.(*caddyhttp.MatchHost); ok {
				hosts = *m
			}
		}
		names = append(names, hosts...)
	}
	return names
}

// verifiesClients reports whether clients need a certificate that the configuration trusts. The mode "require" ignores
// the trust pool, and "require_and_verify" without a trust pool accepts the certificates of public CAs.
func verifiesClients(client *caddytls.ClientAuthentication) bool {
	if client == nil || !slices.Contains([]string{"", "require", "require_and_verify"}, client.Mode) {
		return false
	}

	//nolint:staticcheck // Caddy still accepts the deprecated fields
	hasTrustPool := len(client.CARaw)+len(client.TrustedCACerts)+len(client.TrustedCACertPEMFiles) > 0
	//nolint:staticcheck // as above
	return (hasTrustPool && client.Mode != "require") || len(client.VerifiersRaw)+len(client.TrustedLeafCerts) > 0
}

// followsAuthenticator reports whether an authentication handler precedes the dgate_admin handler that is being
// provisioned. It recognizes only Caddy's authentication handler and a reverse proxy with handle_response, as in
// forward_auth. The check is approximate: it ignores matchers and the order of handlers within a route.
func followsAuthenticator(ctx caddy.Context, server *caddyhttp.Server) bool {
	return slices.ContainsFunc(enclosingRoutes(ctx, server), hasAuthenticator)
}

// enclosingRoutes returns the lists of routes that lead to the handler that is being provisioned.
func enclosingRoutes(ctx caddy.Context, server *caddyhttp.Server) []caddyhttp.RouteList {
	lists := []caddyhttp.RouteList{server.Routes}
	for _, parent := range ctx.Modules() {
		if sub, ok := parent.(*caddyhttp.Subroute); ok {
			lists = append(lists, sub.Routes)
		}
	}
	return lists
}

// hasAuthenticator reports whether routes has an authenticator in or before the route that is being provisioned. Caddy
// provisions routes in order and then clears their HandlersRaw, so the search stops after the first route that still
// has HandlersRaw.
func hasAuthenticator(routes caddyhttp.RouteList) bool {
	for _, route := range routes {
		if slices.ContainsFunc(route.Handlers, isAuthenticator) ||
			slices.ContainsFunc(route.HandlersRaw, isRawAuthenticator) {
			return true
		}
		if len(route.HandlersRaw) > 0 {
			return false
		}
	}
	return false
}

// isAuthenticator reports whether a handler is Caddy's authentication handler, or a proxy like that of forward_auth.
func isAuthenticator(handler caddyhttp.MiddlewareHandler) bool {
	switch h := handler.(type) {
	case *caddyauth.Authentication:
		return true
	case *reverseproxy.Handler:
		return len(h.HandleResponse) > 0
	}
	return false
}

// isRawAuthenticator is like [isAuthenticator] for the JSON of a handler that has not been provisioned yet.
func isRawAuthenticator(raw json.RawMessage) bool {
	var h struct {
		Handler        string            `json:"handler"`
		HandleResponse []json.RawMessage `json:"handle_response"`
	}
	if json.Unmarshal(raw, &h) != nil {
		return false // Caddy reports the invalid JSON itself
	}
	return h.Handler == "authentication" || (h.Handler == "reverse_proxy" && len(h.HandleResponse) > 0)
}

// publicAddresses returns the listen addresses that other machines can reach.
func publicAddresses(listen []string) []string {
	return slices.DeleteFunc(slices.Clone(listen), func(text string) bool {
		address, err := caddy.ParseNetworkAddress(text)
		if err != nil {
			return false
		}
		ip, err := netip.ParseAddr(address.Host)
		return address.IsUnixNetwork() || address.Host == "localhost" || (err == nil && ip.IsLoopback())
	})
}
