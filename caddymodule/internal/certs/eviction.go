package certs

import (
	"crypto/x509"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// When a domain gets a custom certificate, this file evicts the managed (automatically obtained) certificate for the
// same name from Caddy's cache. That is necessary because Caddy calls [Manager] only on a cache miss. The cache is
// reached through unexported fields, because no public API can evict or override an entry: event handlers can only
// abort a handshake, certificate selection is not a module, and loaded certificates cannot be unloaded.

// evictSuperseded evicts the managed certificates of names that now have a custom certificate.
func (k *Keeper) evictSuperseded() {
	c := k.node.Config()
	if c == nil {
		return
	}
	for name, record := range k.issuances.All() {
		if record.Leaf != nil {
			c.evictIfSuperseded(name)
		}
	}
}

// evictIfSuperseded evicts the managed certificate for name from Caddy's cache, so that a domain's custom certificate
// is served instead. It does nothing and returns false if name has no custom certificate, if Caddy's own configuration
// provides a certificate for name, if only domains that list ports allow issuance for name, or if the automation policy
// does not use [Manager].
func (c *Config) evictIfSuperseded(name string) bool {
	if c.keeper.Certificate(name) == nil || c.caddyProvidesCertificate(name) {
		return false
	}
	if len(c.byPortServers) > 0 && c.keeper.isAllowedOnlyOnPorts(name) {
		return false // a port needs the managed one; certificateWithoutByPort hides it from other ports
	}
	if !c.usesManager(name) {
		return false
	}

	cache := private.Cache(private.Config(c.automationPolicy(name)))
	cache.RemoveManaged([]certmagic.SubjectIssuer{{Subject: name}})
	return true
}

// onCached is called when Caddy has cached a managed certificate for name. If a custom certificate takes precedence,
// the managed one is evicted. Otherwise, if it belongs to a domain, it is recorded in Keeper.issuances.
func (c *Config) onCached(name string) {
	if !c.evictIfSuperseded(name) && c.keeper.allowsIssuance(name) && !c.caddyProvidesCertificate(name) {
		c.keeper.issuances.RecordCertificate(name, c.cachedManagedCertificate(name))
	}
}

// cachedManagedCertificate returns the managed certificate for name in Caddy's cache, or nil.
func (c *Config) cachedManagedCertificate(name string) *x509.Certificate {
	for _, cert := range c.cachedFor(name) {
		if private.IsManaged(cert) {
			return cert.Leaf
		}
	}
	return nil
}

// allowsIssuance reports whether a domain allows a certificate for a name.
func (k *Keeper) allowsIssuance(name string) bool {
	_, err := k.Allow(name)
	return err == nil
}
