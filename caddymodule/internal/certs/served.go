package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// This file predicts which certificate a handshake on this node gets. It cannot try one, because that might order a
// certificate. CertMagic looks in its cache first. Only for an on-demand name does it then ask [Manager], and at last
// read the storage.

const providedByCaddy = "Caddy's own configuration has a certificate for it"

// servedIssued returns the issued certificate that clients get for name, or nil. stored is the one in storage, or nil.
func (c *Config) servedIssued(name string, stored *x509.Certificate, now time.Time) *x509.Certificate {
	cached, isCached := c.selectCached(name, now)
	switch {
	case !isCached && c.isOnDemand(name):
		return stored
	case !isCached:
		return nil
	case !private.IsManaged(cached) || !slices.Contains(cached.Names, name):
		return nil // a certificate file or a site's wildcard takes its place
	case !c.isOnDemand(name):
		return cached.Leaf
	case stored == nil && isRenewalDue(cached.Leaf, now):
		return nil // CertMagic renews only what the current issuers have stored, so the handshake waits for a new order
	case stored == nil:
		return cached.Leaf
	case cached.Expired():
		return stored // the handshake waits for it
	case cached.Leaf.Issuer.String() == stored.Issuer.String():
		return newest(cached.Leaf, stored) // after a renewal by another node, a handshake starts to load the new one
	}
	return cached.Leaf // a reload keeps the certificates of a former issuer in the cache
}

// selectCached returns the certificate that CertMagic selects from its cache for name, and reports whether it has one.
func (c *Config) selectCached(name string, now time.Time) (certmagic.Certificate, bool) {
	matches := c.cachedFor(name)
	isExact := func(cert certmagic.Certificate) bool { return slices.Contains(cert.Names, name) }
	if slices.ContainsFunc(matches, isExact) {
		matches = slices.DeleteFunc(matches, func(cert certmagic.Certificate) bool { return !isExact(cert) })
	}
	if len(matches) == 0 {
		return certmagic.Certificate{}, false
	}

	for _, cert := range matches {
		if now.After(cert.Leaf.NotBefore) && !cert.Expired() {
			return cert, true
		}
	}
	return matches[len(matches)-1], true
}

// serversFor returns the HTTPS servers whose handshakes the domain d applies to.
func (c *Config) serversFor(d domaintls.Domain) (servers []*caddyhttp.Server) {
	apps := c.apps.Load()
	if apps == nil {
		return nil
	}

	for _, server := range apps.httpsServers {
		byPort := slices.Contains(c.byPortServers, server)
		hasPort := slices.ContainsFunc(d.Ports, func(port int) bool { return listensOn(server, port) })
		if (byPort && hasPort) || (!byPort && d.Port == 0) {
			servers = append(servers, server)
		}
	}
	return servers
}

// siteObstacle explains why no handshake for name gets as far as the certificates of the domain d, or returns "".
func (c *Config) siteObstacle(d domaintls.Domain, name string) string {
	servers := c.serversFor(d)
	mayUseDomain := func(server *caddyhttp.Server) bool { return !selectsLoadedCertificate(server, name) }
	switch {
	case slices.ContainsFunc(servers, mayUseDomain):
		return ""
	case len(servers) > 0:
		return providedByCaddy
	case d.Port != 0:
		return "this node has no HTTPS site with dgate { by_port } on the domain's ports"
	case len(c.byPortServers) > 0:
		return "all HTTPS sites of this node have by_port, so the domain needs ports"
	}
	return "this node has no HTTPS site"
}

// selectsLoadedCertificate reports whether a server answers handshakes for name with a certificate that it selects by
// tag. A site with `tls <cert> <key>` does that, even for names that the certificate does not cover.
func selectsLoadedCertificate(server *caddyhttp.Server, name string) bool {
	excludesName := func(matcher caddytls.ConnectionMatcher) bool {
		listed, ok := matcher.(*caddytls.MatchServerName)
		if !ok {
			return true // it depends on the client
		}
		return !slices.ContainsFunc(*listed, func(host string) bool { return certmagic.MatchWildcard(name, host) })
	}

	for _, policy := range server.TLSConnPolicies {
		if !slices.ContainsFunc(private.Matchers(policy), excludesName) {
			selection := policy.CertSelection
			return selection != nil && len(selection.AnyTag)+len(selection.AllTags) > 0
		}
	}
	return false
}

// configObstacle explains why the configuration keeps clients from getting the custom certificate for name, a name of
// d, or returns "".
func (c *Config) configObstacle(d domaintls.Domain, name string) string {
	if d.Port != 0 && len(c.serversFor(d)) > 0 {
		return "" // with by_port, a custom certificate precedes all others
	}
	if obstacle := c.siteObstacle(d, name); obstacle != "" {
		return obstacle
	}

	switch {
	// During a reload, the cache still has the previous configuration's certificates, which the second test excludes.
	case c.caddyProvidesCertificate(name) && private.HasCertificateFor(c.tls(), name):
		return providedByCaddy
	case !c.usesManager(name):
		return "its site lacks tls { get_certificate dgate }"
	}
	return ""
}

// customObstacle explains why clients do not get the custom certificate for name, or returns "".
func (c *Config) customObstacle(d domaintls.Domain, name string) string {
	if obstacle := c.configObstacle(d, name); obstacle != "" || d.Port != 0 {
		return obstacle
	}
	if len(c.byPortServers) > 0 && c.keeper.isAllowedOnlyOnPorts(name) {
		return "" // certificateWithoutByPort passes over the cache
	}

	if _, isCached := c.selectCached(name, time.Now()); isCached {
		return "Caddy has another certificate for it in memory, until a restart"
	}
	return ""
}

// unservedFindings warns about the names of a domain that have a custom certificate which clients do not get. obstacle
// is [Config.configObstacle] or [Config.customObstacle]. Names with the same obstacle share a warning.
func (c *Config) unservedFindings(
	d domaintls.Domain, obstacle func(d domaintls.Domain, name string) string,
) lint.Findings {
	var reasons []string
	namesByReason := map[string][]string{}
	for _, name := range c.keeper.namesWithCustomCert(d) {
		reason := obstacle(d, name)
		if reason == "" {
			continue
		}
		if namesByReason[reason] == nil {
			reasons = append(reasons, reason)
		}
		namesByReason[reason] = append(namesByReason[reason], name)
	}

	var findings lint.Findings
	for _, reason := range reasons {
		names := namesByReason[reason]
		subject := names[0]
		if len(names) > 1 {
			subject += fmt.Sprintf(" and %d more", len(names)-1)
		}
		findings.Add(lint.NoCertificate, "cert", "the certificate is not served for %s: %s", subject, reason)
	}
	return findings
}

// namesWithCustomCert returns the exact names of d for which any domain has a custom certificate, and the further names
// and wildcards for which the certificate of d applies.
func (k *Keeper) namesWithCustomCert(d domaintls.Domain) []string {
	var names []string
	for _, name := range d.ExactNames {
		if cert, _ := k.CertificateOn(d.Port, name); cert != nil {
			names = append(names, name)
		}
	}
	if d.CustomCert == nil {
		return names
	}

	for _, name := range describeCertificate(d.CustomCert).Names {
		name = strings.ToLower(name)
		if _, provider := k.CertificateOn(d.Port, name); provider == d.Key && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
