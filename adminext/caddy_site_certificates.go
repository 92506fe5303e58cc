package adminext

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
)

// certificateRules says what the client certificate of a request to a site proves.
type certificateRules struct {
	areRequired     bool // only clients with a trusted certificate reach the site
	acceptPublicCAs bool // a verified chain may end at a root of the system, so that anyone can have one
}

// certificateRulesOf returns the rules for the route that is being provisioned. They cannot be read later, because
// Caddy clears the JSON of the connection policies when it provisions them.
func certificateRulesOf(server *caddyhttp.Server) certificateRules {
	return certificateRules{
		areRequired:     requiresClientCertificates(server),
		acceptPublicCAs: slices.ContainsFunc(server.TLSConnPolicies, verifiesWithSystemRoots),
	}
}

// authenticates reports whether a request has a client certificate that the configuration trusts.
func (rules certificateRules) authenticates(r *http.Request) bool {
	if rules.areRequired { // there is no chain if a verifier compares the leaf
		return r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	}
	return hasClientCertificate(r) && !rules.acceptPublicCAs
}

// verifiesWithSystemRoots reports whether a policy verifies client certificates, but does not say whom it trusts.
func verifiesWithSystemRoots(policy *caddytls.ConnectionPolicy) bool {
	client := policy.ClientAuthentication
	verifiesChains := client != nil && (client.Mode == "verify_if_given" || client.Mode == "require_and_verify")
	return verifiesChains && !hasTrustPool(client) && !hasVerifier(client)
}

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
	return (hasTrustPool(client) && client.Mode != "require") || hasVerifier(client)
}

func hasTrustPool(client *caddytls.ClientAuthentication) bool {
	//nolint:staticcheck // Caddy still accepts the deprecated fields
	return len(client.CARaw)+len(client.TrustedCACerts)+len(client.TrustedCACertPEMFiles) > 0
}

func hasVerifier(client *caddytls.ClientAuthentication) bool {
	//nolint:staticcheck // Caddy still accepts the deprecated field
	return len(client.VerifiersRaw)+len(client.TrustedLeafCerts) > 0
}
