package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

func init() { caddy.RegisterModule(new(Manager)) }

// Manager serves the custom certificates of domains from memory, as soon as they are stored. A certificate for the
// exact name takes precedence over a wildcard certificate. A name that may not get an automatic certificate either gets
// that of a domain with `defaultCert`. Otherwise, Caddy proceeds as usual.
//
// It requires a permission module, because Caddy would otherwise obtain a certificate for any name that a client
// requests.
type Manager struct {
	app App
	// usesDGatePermission is true if domains decide which names get automatic certificates, and not another module.
	usesDGatePermission bool
}

// CaddyModule implements [caddy.Module].
func (*Manager) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "tls.get_certificate.dgate", New: func() caddy.Module { return new(Manager) }}
}

// UnmarshalCaddyfile sets up the manager from Caddyfile tokens. Syntax:
//
//	get_certificate dgate
func (*Manager) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return rejectOptions(d, "get_certificate dgate takes no options")
}

var errNoPermission = errors.New(
	`get_certificate dgate needs a permission module, or Caddy would obtain a certificate for any name that a client requests; add to the global options:
	on_demand_tls {
		permission dgate
	}`,
)

// Provision implements [caddy.Provisioner].
func (m *Manager) Provision(ctx caddy.Context) error {
	app, err := ctx.App("tls") // the TLS app is still provisioning, but has loaded its permission module
	if err != nil {
		return fmt.Errorf("tls app: %w", err)
	}
	if !private.HasPermission(app.(*caddytls.TLS)) {
		return errNoPermission
	}

	m.usesDGatePermission = private.PermissionIs[*Permission](app.(*caddytls.TLS))
	m.app, err = appWithStore(ctx)
	return err
}

// GetCertificate implements [certmagic.Manager]. It returns the custom or default certificate for a handshake, or nil
// to let Caddy proceed as usual.
func (m *Manager) GetCertificate(ctx context.Context, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if domainPortOf(hello) != 0 { // 0 if the domains that list no ports apply
		return nil, nil // [Config.certificateByPort] has chosen an automatic certificate
	}
	name := handshakeName(hello)
	if err := awaitDomains(ctx, m.app, name); err != nil {
		return nil, err
	}

	cert := m.app.Certs().Certificate(name)
	if cert != nil {
		// Record that a domain has provided this certificate. If that domain goes away, requests on connections that
		// are still open can then be rejected as misdirected.
		m.app.Certs().Granted(name)
	} else if m.usesDGatePermission || hello.ServerName == "" {
		const noPort = 0
		cert = m.app.Certs().Default(noPort, name) // nil if name may get an automatic certificate
	}
	return cert, nil
}

// handshakeName returns the client's SNI or, without one, the local IP address of the connection.
func handshakeName(hello *tls.ClientHelloInfo) string {
	if hello.ServerName != "" || hello.Conn == nil {
		return strings.ToLower(hello.ServerName)
	}

	addr := hello.Conn.LocalAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	return strings.ToLower(addr)
}

var (
	_ caddy.Provisioner     = (*Manager)(nil)
	_ certmagic.Manager     = (*Manager)(nil)
	_ caddyfile.Unmarshaler = (*Manager)(nil)
)

func init() { caddy.RegisterModule(new(anyHandshake)) }

// anyHandshake matches every handshake. [Config.SeparatePorts] uses its provisioning as a hook, and configurations for
// earlier versions refer to it.
type anyHandshake struct{}

// Provision implements [caddy.Provisioner].
func (*anyHandshake) Provision(ctx caddy.Context) error {
	app, err := ctx.AppIfConfigured("dgate")
	if errors.Is(err, caddy.ErrNotConfigured) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}

	dgateApp := app.(App)
	dgateApp.CertConfig().interceptPortPolicies(dgateApp)
	return nil
}

// CaddyModule implements [caddy.Module].
func (*anyHandshake) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "tls.handshake_match.dgate", New: func() caddy.Module { return new(anyHandshake) }}
}

// Match implements [caddytls.ConnectionMatcher].
func (*anyHandshake) Match(*tls.ClientHelloInfo) bool { return true }

var _ caddytls.ConnectionMatcher = (*anyHandshake)(nil)
