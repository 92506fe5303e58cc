package certs

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddypki"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// Config exposes the certificate settings of one Caddy configuration. The methods tls, caddyProvidesCertificate,
// isOnDemand, automationPolicy and issuerKeysFor accept a nil receiver, which means that no configuration has started.
type Config struct {
	ctx     caddy.Context
	events  *caddyevents.App
	keeper  *Keeper
	servers []*caddyhttp.Server // already handled by PrepareServer
	apps    atomic.Pointer[startedApps]

	hasDefaultKeyType bool // DefaultToP256 has done its work

	// See SeparatePorts. Only provisioning changes these.
	byPortServers   []*caddyhttp.Server
	pendingPolicies map[*caddytls.ConnectionPolicy]*caddyhttp.Server // not intercepted yet
}

// Begin must be called when the configuration starts. It caches the apps that it needs, because looking them up
// through c.ctx later would race with Caddy's writes to the configuration.
func (c *Config) Begin() {
	apps := &startedApps{tls: c.tls()}
	if app, err := c.ctx.AppIfConfigured("pki"); err == nil {
		apps.pki = app.(*caddypki.PKI)
	}
	if app, err := c.ctx.AppIfConfigured("http"); err == nil {
		apps.sites = summarizeSites(app.(*caddyhttp.App))
		apps.httpsServers = httpsServersOf(app.(*caddyhttp.App))
	}
	c.apps.Store(apps)
}

// startedApps holds the apps that [Config.Begin] caches. Each is nil if it is not configured.
type startedApps struct {
	tls *caddytls.TLS
	pki *caddypki.PKI

	// These describe the HTTP app.
	sites        *siteSummary
	httpsServers []*caddyhttp.Server
}

// httpsServersOf returns the servers of a provisioned HTTP app that use TLS.
func httpsServersOf(app *caddyhttp.App) (servers []*caddyhttp.Server) {
	for _, server := range app.Servers {
		if len(server.TLSConnPolicies) > 0 {
			servers = append(servers, server)
		}
	}
	return servers
}

// listensOn reports whether one of a server's addresses includes port.
func listensOn(server *caddyhttp.Server, port int) bool {
	return slices.ContainsFunc(server.Listen, func(listen string) bool {
		address, err := caddy.ParseNetworkAddress(listen)
		return err == nil && address.StartPort <= uint(port) && uint(port) <= address.EndPort
	})
}

// tls returns Caddy's TLS app, or nil if there is none. Call it only after the TLS app has been provisioned.
func (c *Config) tls() *caddytls.TLS {
	if c == nil {
		return nil
	}
	if apps := c.apps.Load(); apps != nil {
		return apps.tls
	}
	if app, err := c.ctx.AppIfConfigured("tls"); err == nil {
		return app.(*caddytls.TLS)
	}
	return nil
}

// cachedFor returns the certificates in Caddy's cache that cover name, those for the exact name first.
func (c *Config) cachedFor(name string) []certmagic.Certificate {
	app := c.tls()
	if app == nil {
		return nil
	}
	return private.MatchingCertificates(app, name)
}

// caddyProvidesCertificate reports whether Caddy's own configuration provides a certificate for name. Manually loaded
// and managed certificates count, but on-demand certificates do not. DGate domains have no effect on such names.
func (c *Config) caddyProvidesCertificate(name string) bool {
	app := c.tls()
	if app == nil {
		return false
	}

	for _, cert := range c.cachedFor(name) {
		if !private.IsManaged(cert) {
			return true
		}
	}
	return !c.isOnDemand(name) && private.HasCertificateFor(app, name)
}

// isOnDemand reports whether Caddy gets the certificate for name during a handshake.
func (c *Config) isOnDemand(name string) bool {
	policy := c.automationPolicy(name)
	return policy != nil && (policy.OnDemand || len(policy.Managers) > 0)
}

// usesManager reports whether the automation policy for name has [Manager], which serves custom certificates.
func (c *Config) usesManager(name string) bool {
	isOurs := func(m certmagic.Manager) bool {
		_, ok := m.(*Manager)
		return ok
	}
	policy := c.automationPolicy(name)
	return policy != nil && slices.ContainsFunc(policy.Managers, isOurs)
}

// automationPolicy returns the automation policy for name, or nil if there is none.
func (c *Config) automationPolicy(name string) *caddytls.AutomationPolicy {
	app := c.tls()
	if app == nil || app.Automation == nil {
		return nil
	}

	for _, policy := range app.Automation.Policies {
		subjects := policy.Subjects()
		if len(subjects) == 0 ||
			slices.ContainsFunc(subjects, func(subject string) bool { return certmagic.MatchWildcard(name, subject) }) {
			return policy
		}
	}
	return nil
}

// issuerKeysFor returns the issuers for name, joined by [joinIssuerKeys], or "" if no automation policy covers it.
func (c *Config) issuerKeysFor(name string) string {
	policy := c.automationPolicy(name)
	switch {
	case policy == nil:
		return ""
	case len(policy.Issuers) == 0:
		return letsEncryptIssuerKey // Caddy's default issuer
	}

	keys := make([]string, len(policy.Issuers))
	for i, issuer := range policy.Issuers {
		keys[i] = issuer.IssuerKey()
	}
	return joinIssuerKeys(keys)
}

// joinIssuerKeys joins issuer keys into one string that does not depend on their order.
func joinIssuerKeys(issuers []string) string {
	return strings.Join(slices.Sorted(slices.Values(issuers)), ",")
}

//nolint:gochecknoglobals // it never changes
var letsEncryptIssuerKey = (&certmagic.ACMEIssuer{CA: certmagic.LetsEncryptProductionCA}).IssuerKey()
