package handlers

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddytls"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A connection policy of Caddy has one fixed TLS configuration, but domains change without a reload. So the option
// client_certificates puts a twin before each policy, which asks for a certificate, and which matches only the names
// whose domain has clientCA. The gateway checks each request again, so a mistake here admits nobody.

const twinMatcherName = "dgate_client_certificates"

func init() { caddy.RegisterModule(new(twinMatcher)) }

// addTwinPolicies adds the twins to the handler's server. Caddy provisions its policies after its handlers.
func (h *Gateway) addTwinPolicies(ctx caddy.Context) error {
	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok {
		return nil
	}

	// A site with client_auth could then be reached with a certificate that only a domain has accepted.
	allowsAnyHost := server.StrictSNIHost != nil && !*server.StrictSNIHost
	if allowsAnyHost && slices.ContainsFunc(server.TLSConnPolicies, hasClientAuth) {
		return errors.New("a site on the same port has client_auth, so remove strict_sni_host insecure_off")
	}

	if !h.ByPort {
		addTwinsForPort(server, 0)
		return nil
	}

	// Each port needs its own twins, because tls.Config.VerifyConnection cannot see the port.
	for _, listen := range server.Listen {
		address, err := caddy.ParseNetworkAddress(listen)
		if err != nil {
			return err
		}
		for port := address.StartPort; port <= address.EndPort; port++ {
			addTwinsForPort(server, port)
		}
	}
	return nil
}

// addTwinsForPort adds the twins for the domains of a port, or for 0 those without ports.
func addTwinsForPort(server *caddyhttp.Server, port uint) {
	matcher := fmt.Appendf(nil, `{"port":%d}`, port)

	var policies caddytls.ConnectionPolicies
	for _, policy := range server.TLSConnPolicies {
		if bytes.Equal(policy.MatchersRaw[twinMatcherName], matcher) {
			return // another handler has added them
		}

		if !isTwin(policy) && !policy.Drop && !hasClientAuth(policy) {
			matchers := caddy.ModuleMap{twinMatcherName: matcher}
			maps.Copy(matchers, policy.MatchersRaw)
			policies = append(
				policies,
				&caddytls.ConnectionPolicy{MatchersRaw: matchers, ALPN: slices.Clone(policy.ALPN)},
			)
		}
		policies = append(policies, policy)
	}
	server.TLSConnPolicies = policies
}

func hasClientAuth(policy *caddytls.ConnectionPolicy) bool { return policy.ClientAuthentication != nil }

// isTwin reports whether a policy is a twin whose matchers Caddy has yet to load.
func isTwin(policy *caddytls.ConnectionPolicy) bool {
	return policy.MatchersRaw[twinMatcherName] != nil
}

// Matches the handshakes for domains with `clientCA`. The handler's option client_certificates adds it, so
// configurations do not list it.
type twinMatcher struct {
	// The port whose domains apply. Default: the domains without ports.
	Port int `json:"port,omitempty"`

	app            App
	server         *caddyhttp.Server
	twin, original *caddytls.ConnectionPolicy
	configured     sync.Once
	domainsLoaded  atomic.Bool
}

// CaddyModule implements [caddy.Module].
func (*twinMatcher) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID:  "tls.handshake_match.dgate_client_certificates",
		New: func() caddy.Module { return new(twinMatcher) },
	}
}

// Provision implements [caddy.Provisioner].
func (m *twinMatcher) Provision(ctx caddy.Context) error {
	app, err := ctx.App("dgate")
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}
	m.app = app.(App)

	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok {
		return errors.New("this matcher works only in an HTTP server")
	}
	m.server = server

	// Caddy provisions the policies in order, so the first remaining twin is the matcher's own.
	for _, policy := range server.TLSConnPolicies {
		switch {
		case m.twin == nil && isTwin(policy):
			m.twin = policy
		case m.twin != nil && !isTwin(policy):
			m.original = policy
			return nil
		}
	}
	return errors.New("remove this matcher, and set client_certificates on the handler dgate")
}

// Match implements [caddytls.ConnectionMatcher].
func (m *twinMatcher) Match(hello *tls.ClientHelloInfo) bool {
	isChallenge := slices.Equal(hello.SupportedProtos, []string{"acme-tls/1"})
	if isChallenge || (m.Port != 0 && m.Port != localaddr.Port(hello.Conn)) {
		return false
	}

	if hello.ServerName != "" {
		return m.asksFor(hello, hello.ServerName)
	}

	address := hello.Conn.LocalAddr().String() // clients send no name for an IP address
	if m.asksFor(hello, address) {
		return true
	}

	// This asks all clients without a name, which is justified only if the domain would otherwise refuse its own.
	name := m.original.DefaultSNI
	if name == "" || !m.asksFor(hello, name) || m.domainOf(address) != nil {
		return false
	}
	return m.verifierFor(name).RequiresCertificate()
}

// asksFor reports whether a host's domain has clientCA, and its site client_certificates. If so, the twin is ready.
func (m *twinMatcher) asksFor(hello *tls.ClientHelloInfo, host string) bool {
	if m.domainsLoaded.Load() && m.verifierFor(host) == nil {
		return false
	}

	// A wildcard domain must not affect other sites, nor may they wait for the store.
	handler := m.handlerFor(host)
	if handler == nil {
		return false
	}
	if err := handler.awaitRoutes(hello.Context()); err != nil {
		return false
	}
	m.domainsLoaded.Store(true)

	m.configured.Do(m.configureTwin)
	return m.verifierFor(host) != nil
}

// handlerFor returns a handler that gets requests for a host, and has asked for this twin, or nil.
func (m *twinMatcher) handlerFor(host string) *Gateway {
	for _, handler := range site.HandlersForHost(m.server, host) {
		if h, ok := handler.(*Gateway); ok && h.ClientCertificates && h.ByPort == (m.Port != 0) {
			return h
		}
	}
	return nil
}

// verifierFor returns the current verifier of a host, or nil.
func (m *twinMatcher) verifierFor(host string) *clientcert.Verifier {
	return m.domainOf(host).Verifier()
}

// domainOf returns the current domain of a host, or nil.
func (m *twinMatcher) domainOf(host string) *router.Domain {
	return m.app.Gateway().Table().Domains.OnPort(m.Port).Find(resource.CanonicalHost(host))
}

// configureTwin derives the twin's configuration from the original's, which is complete only once the server runs.
// From then on, Caddy reads the twin's only after Match has returned true.
func (m *twinMatcher) configureTwin() {
	config := m.original.TLSConfig.Clone()
	config.ClientAuth = tls.RequestClientCert
	config.SessionTicketsDisabled = true // a resumed handshake cannot ask for a certificate

	var addresses handshakeAddresses
	getCertificate := config.GetCertificate
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		addresses.add(hello)
		return getCertificate(hello)
	}

	config.VerifyConnection = func(state tls.ConnectionState) error {
		if state.ServerName == "" {
			return nil // only a request can tell the domain
		}

		domains := m.app.Gateway().Table().Domains
		domain := domains.OnPort(m.Port).Find(resource.CanonicalHost(state.ServerName))
		_, err := domain.Verifier().Admit(state.PeerCertificates, domains.RevocationsFor(domain))
		if err != nil {
			m.app.Gateway().Refusals.Record(clientcert.WithAddress(err, addresses.find(state)))
		}
		return err
	}
	m.twin.TLSConfig = config
}

var (
	_ caddy.Provisioner          = (*twinMatcher)(nil)
	_ caddytls.ConnectionMatcher = (*twinMatcher)(nil)
)
