package certs

import (
	"crypto/x509"
	"slices"
	"sync"

	"github.com/caddyserver/caddy/v2/modules/caddypki"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// When a restore has replaced one of Caddy's own CAs, this file takes the certificates of the former CA out of service.

// replacedCA is a CA as it was before a restore.
type replacedCA struct {
	root *x509.Certificate
	// renewed is a set of names. Each is renewed only once, because the user may bring the same root back.
	renewed sync.Map
}

// evictFromOtherRoots evicts the cached certificates that were issued in the name of ca, but under another root.
func (c *Config) evictFromOtherRoots(ca *caddypki.CA) {
	automation := c.tls().Automation
	if automation == nil || len(automation.Policies) == 0 {
		return
	}

	cache := private.Cache(private.Config(automation.Policies[0])) // all policies share one cache
	for _, cert := range private.Cached(cache) {
		if chainsTo(cert, ca.RootCertificate()) {
			continue
		}

		for _, name := range cert.Names {
			if c.automationPolicy(name) != nil { // otherwise loadRestored could not replace it
				cache.RemoveManaged([]certmagic.SubjectIssuer{{Subject: name, IssuerKey: ca.ID}})
			}
		}
	}
}

// renewIfFromReplacedCA starts to renew the certificate that Caddy has just cached for name, if a replaced CA has
// signed it. The restored storage has such a certificate if it was being issued during the restore.
func (c *Config) renewIfFromReplacedCA(name string) {
	for _, value := range c.keeper.restores.replacedCAs.Range {
		ca := value.(*replacedCA)
		for _, cert := range c.cachedFor(name) {
			isManagedForName := private.IsManaged(cert) && slices.Contains(cert.Names, name)
			if !isManagedForName || !chainsTo(cert, ca.root) {
				continue
			}
			if _, done := ca.renewed.LoadOrStore(name, true); !done {
				go c.renewNow(name, cert)
			}
		}
	}
}

// renewNow renews the certificate for name although it is not due, and caches the new one in place of old.
func (c *Config) renewNow(name string, old certmagic.Certificate) {
	policy := c.automationPolicy(name)
	if policy == nil {
		return
	}

	const force = true
	config := private.Config(policy)
	if err := config.RenewCertAsync(c.ctx, name, force); err != nil {
		return // CertMagic has logged the failures, and retried
	}

	if _, err := config.CacheManagedCertificate(c.ctx, name); err != nil {
		c.keeper.node.Logger().Error("failed to load a renewed certificate", zap.String("name", name), zap.Error(err))
		return
	}
	private.Cache(config).Remove([]string{old.Hash()})
}

// chainsTo reports whether root has signed the last certificate in the chain of cert.
func chainsTo(cert certmagic.Certificate, root *x509.Certificate) bool {
	chain := cert.Certificate.Certificate
	topOfChain, err := x509.ParseCertificate(chain[len(chain)-1])
	return err == nil && topOfChain.CheckSignatureFrom(root) == nil
}
