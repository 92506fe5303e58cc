package certs

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/private"
)

// Config is a configuration of Caddy: what its sites say about certificates. Its methods may be called
// without one, with nil.
type Config struct {
	ctx     caddy.Context
	events  *caddyevents.App
	keeper  *Keeper
	servers []*caddyhttp.Server // that are prepared
	begun   atomic.Pointer[begun]
}

// Begin must be called when the configuration starts: Caddy goes on to write to what is behind its context.
func (c *Config) Begin() { c.begun.Store(&begun{c.tls()}) }

// begun is what a configuration has that has started.
type begun struct{ tls *caddytls.TLS }

// tls is Caddy's TLS app, or nil if there is none. All apps must be provisioned.
func (c *Config) tls() *caddytls.TLS {
	if c == nil {
		return nil
	}
	if b := c.begun.Load(); b != nil {
		return b.tls
	}
	if app, err := c.ctx.AppIfConfigured("tls"); err == nil {
		return app.(*caddytls.TLS)
	}
	return nil
}

// serves tells whether there is a certificate for a name without a domain: one that Caddy loads, or one
// that it obtains without being asked. Domains do not concern such names.
func (c *Config) serves(name string) bool {
	app := c.tls()
	if app == nil {
		return false
	}
	for _, cert := range caddytls.AllMatchingCertificates(name) {
		if !private.IsManaged(cert) {
			return true
		}
	}
	return !c.onDemand(name) && app.HasCertificateForSubject(name)
}

// onDemand tells whether Caddy obtains the certificate for a name when a client asks for it.
func (c *Config) onDemand(name string) bool {
	policy := c.policy(name)
	return policy != nil && (policy.OnDemand || len(policy.Managers) > 0)
}

// policy is how Caddy obtains the certificate for a name, or nil if it does not.
func (c *Config) policy(name string) *caddytls.AutomationPolicy {
	app := c.tls()
	if app == nil || app.Automation == nil {
		return nil
	}
	for _, policy := range app.Automation.Policies {
		subjects := policy.Subjects()
		if len(subjects) == 0 || slices.ContainsFunc(subjects, func(subject string) bool { return certmagic.MatchWildcard(name, subject) }) {
			return policy
		}
	}
	return nil
}

// issuers are those that are asked for the certificate for a name, in one word; "" if nobody is.
func (c *Config) issuers(name string) string {
	policy := c.policy(name)
	switch {
	case policy == nil:
		return ""
	case len(policy.Issuers) == 0:
		return letsEncrypt // which is Caddy's default
	}
	keys := make([]string, len(policy.Issuers))
	for i, issuer := range policy.Issuers {
		keys[i] = issuer.IssuerKey()
	}
	return keyOf(keys)
}

// keyOf is one word for some issuers, in whatever order they are asked.
func keyOf(issuers []string) string { return strings.Join(slices.Sorted(slices.Values(issuers)), ",") }

var letsEncrypt = (&certmagic.ACMEIssuer{CA: certmagic.LetsEncryptProductionCA}).IssuerKey() //nolint:gochecknoglobals // it never changes
