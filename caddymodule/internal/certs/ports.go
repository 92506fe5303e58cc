package certs

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddytls"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
)

// With the option by_port, each port has its own domains, and so its own certificates. [Manager] cannot keep ports
// apart: CertMagic looks in its cache first, and gives concurrent handshakes for one name the result of the first. So
// in configurations that use by_port, this file selects a certificate before CertMagic does.

type getCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// SeparatePorts limits the handshakes of a server to the domains of their port. ctx is the provisioning context of one
// of its handlers. The first call also adds the TLS connection policies of all servers to c.pendingPolicies, for
// [Config.interceptPortPolicies].
func (c *Config) SeparatePorts(ctx caddy.Context) {
	handlerServer, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok || len(handlerServer.TLSConnPolicies) == 0 {
		return
	}

	c.byPortServers = append(c.byPortServers, handlerServer)
	if c.pendingPolicies != nil {
		return // an earlier call has set up all servers
	}

	c.pendingPolicies = map[*caddytls.ConnectionPolicy]*caddyhttp.Server{}
	httpApp, _ := ctx.App("http") // it is provisioning the handler, so it is loaded
	for _, server := range httpApp.(*caddyhttp.App).Servers {
		for _, policy := range server.TLSConnPolicies {
			c.pendingPolicies[policy] = server
		}
		// The policies can only be wrapped once they are provisioned. Caddy provisions them after handlers, and has no
		// hook before it listens, so append a policy whose matcher, anyHandshake, serves as the hook when it is
		// provisioned. The policy drops only handshakes that match no other policy, which would have failed anyway.
		if len(server.TLSConnPolicies) > 0 && server.TLSConnPolicies[0].TLSConfig == nil {
			server.TLSConnPolicies = append(server.TLSConnPolicies, &caddytls.ConnectionPolicy{
				MatchersRaw: caddy.ModuleMap{"dgate": []byte("{}")},
				Drop:        true,
			})
		}
	}
}

// interceptPortPolicies wraps the certificate lookup of the pending policies that Caddy has provisioned.
func (c *Config) interceptPortPolicies(app App) {
	for policy, server := range c.pendingPolicies {
		if policy.TLSConfig == nil {
			continue // not provisioned yet
		}
		delete(c.pendingPolicies, policy)

		next := policy.TLSConfig.GetCertificate
		byPort := slices.Contains(c.byPortServers, server)
		policy.TLSConfig.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			switch {
			case hello.ServerName != "" && slices.Equal(hello.SupportedProtos, []string{"acme-tls/1"}):
				return next(hello) // a CA's challenge
			case byPort:
				return c.certificateByPort(app, hello, next)
			}
			return c.certificateWithoutByPort(hello, next)
		}
	}
}

// certificateByPort returns the certificate for a handshake on a server with by_port. In order of preference, that is a
// custom certificate of the port's domains, the one that CertMagic has or obtains, and the port's default certificate.
func (c *Config) certificateByPort(app App, hello *tls.ClientHelloInfo, next getCertificate) (*tls.Certificate, error) {
	name := handshakeName(hello)
	port := localaddr.Port(hello.Conn)
	if err := awaitDomains(hello.Context(), app, name); err != nil {
		return nil, err
	}

	if cert, _ := c.keeper.CertificateOn(port, name); cert != nil {
		return cert, nil
	}

	// AllowOn fails unless a domain of the port allows obtaining a certificate for name.
	_, refusal := c.keeper.AllowOn(port, name)
	if refusal == nil || c.caddyProvidesCertificate(name) {
		helloWithPort := *hello
		helloWithPort.Conn = portConn{Conn: hello.Conn, port: port}
		return next(&helloWithPort)
	}

	if cert := c.keeper.Default(port, name); cert != nil {
		return cert, nil
	}
	return nil, fmt.Errorf("no certificate for %s on port %d: %w", name, port, refusal)
}

// certificateWithoutByPort returns the certificate for a handshake on a server without by_port. If only domains with
// ports allow an on-demand certificate for the name, CertMagic may have cached one, which this server must not use.
// The function then does what CertMagic would do without the cached certificate.
func (c *Config) certificateWithoutByPort(hello *tls.ClientHelloInfo, next getCertificate) (*tls.Certificate, error) {
	name := handshakeName(hello)
	if !c.keeper.isAllowedOnlyOnPorts(name) || !c.isOnDemand(name) || c.caddyProvidesCertificate(name) {
		return next(hello)
	}

	for _, manager := range c.automationPolicy(name).Managers {
		if cert, err := manager.GetCertificate(hello.Context(), hello); cert != nil || err != nil {
			return cert, err
		}
	}

	// CertMagic would now ask the on-demand permission module. If that is DGate's, it would refuse the name.
	if private.HasPermission(c.tls()) && private.PermissionIs[*Permission](c.tls()) {
		return nil, fmt.Errorf(
			"no certificate for %s: its domain applies only to sites with by_port on the ports that it lists",
			name,
		)
	}
	return next(hello)
}

// isAllowedOnlyOnPorts reports whether only domains with ports allow issuance for name.
func (k *Keeper) isAllowedOnlyOnPorts(name string) bool {
	_, err := k.AllowOn(0, name) // port 0 selects the domains without ports
	return err != nil && k.allowsIssuance(name)
}

// portConn carries the port of a handshake through CertMagic, to [Manager] and [Permission].
type portConn struct {
	net.Conn
	port int
}

// domainPortOf returns the port whose domains apply to a handshake, or 0 for those without ports.
func domainPortOf(hello *tls.ClientHelloInfo) int {
	conn, _ := hello.Conn.(portConn)
	return conn.port
}
