package translate

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// ingress-nginx serves a certificate in two cases in which the tls of an Ingress gives a host none: the host is not
// listed, or its Secret has become unusable. DGate does too, but only if no other certificate applies. So this file
// runs after all routes have asked for theirs.

// keepStoredKey, as the key of a domain, makes DGate keep the one that it has stored.
const keepStoredKey = "**redacted**"

// StoredCertificate has the fields of a stored domain that say which certificate it serves. DGate never reveals keys.
type StoredCertificate struct {
	Cert string
	Tags []string
}

// nginxSecret is an entry of tls that names a Secret, in an Ingress in [NginxMode].
type nginxSecret struct {
	route     *route
	index     int // of the entry
	listeners []*listener
	ref       object.Ref
	pair      *keyPair // nil if the Secret cannot be read
}

// addNginxFallbackCertificates gives certificates to the hosts that are still without one.
func (g *gateway) addNginxFallbackCertificates() {
	if g.WithoutSecrets {
		for _, s := range g.nginxSecrets {
			g.warnOfOmittedHosts(s.route)
		}
		return
	}

	// Listed hosts come first, so that an Ingress that omits a host cannot take it during a bad renewal.
	for _, s := range g.nginxSecrets {
		for _, host := range s.route.hostsOfTLSEntry(s.index) {
			for _, target := range g.targetsWithoutCertificate(s.listeners, host) {
				g.keepStoredCertificate(s, target)
			}
		}
	}

	for _, s := range g.nginxSecrets {
		served := g.serveOmittedHosts(s)
		if served != nil {
			// One event names all hosts, because Kubernetes drops further events of an object that has many.
			g.warnOfTLSEntry(s.route, s.index, unsupportedf(
				"the certificate of %s also serves hosts that tls omits: list them for a redirect to HTTPS: %s",
				s.ref, strings.Join(served, ", "),
			))
		} else if s.pair != nil && s.route.hostsOfTLSEntry(s.index) == nil {
			g.warnOfTLSEntry(s.route, s.index, tlsEntryWithoutEffect())
		}
	}
}

// warnOfOmittedHosts names all hosts that tls omits. Without Secrets, it is unknown which of them a certificate covers.
func (g *gateway) warnOfOmittedHosts(r *route) {
	for _, host := range r.omittedHosts {
		g.ensureStatus(r.ref.Kind, r.object).addWarning(
			"tls omits the host %s, so it adds no redirect to HTTPS: "+
				"if a Secret of the Ingress covers that host, add it to the hosts of that entry",
			host,
		)
	}
}

// serveOmittedHosts gives the certificate of a Secret to the hosts of its Ingress that it covers, and that no entry
// lists. It returns those hosts.
func (g *gateway) serveOmittedHosts(s nginxSecret) (served []string) {
	for _, host := range s.route.omittedHosts {
		for _, target := range g.targetsWithoutCertificate(s.listeners, host) {
			if g.wouldReplaceOtherCertificate(s, target) {
				continue
			}

			isServed := g.serveOmittedHost(s, target)
			if isServed {
				served = appendUnique(served, host)
			}
		}
	}
	return served
}

// serveOmittedHost gives one host the current or the previous certificate of a Secret, and reports whether it could.
func (g *gateway) serveOmittedHost(s nginxSecret, target hostOnPort) bool {
	if s.pair != nil && s.pair.covers(target.host) {
		rejected := g.assignCertificate(s.route.ref, target, s.pair)
		if rejected == nil {
			return true
		}
		g.warnOfTLSEntry(s.route, s.index, rejected)
		return g.keepStoredCertificate(s, target)
	}

	// A sound certificate that no longer covers the host is no bad renewal, because no entry asks for that host.
	if g.storedKeyPair(s.ref, target) == nil || (s.pair != nil && s.pair.hasMatchingKey()) {
		return false
	}
	return g.keepStoredCertificate(s, target)
}

// keepStoredCertificate leaves a host the certificate that it got from a Secret before that became unusable, and
// reports whether it could. The domain is written anew, so that its other fields, such as clientCA, stay current.
func (g *gateway) keepStoredCertificate(s nginxSecret, target hostOnPort) bool {
	stored := g.storedKeyPair(s.ref, target)
	if stored == nil || g.isWithdrawn(s.ref) {
		return false
	}

	rejected := g.assignCertificate(s.route.ref, target, stored)
	if rejected != nil {
		return false
	}

	g.warnOfTLSEntry(s.route, s.index, unsupportedf(
		"the previous certificate of %s stays in use until it expires at %s: repair the Secret",
		s.ref, stored.leaf.NotAfter.UTC().Format(time.RFC3339),
	))
	return true
}

// storedKeyPair returns the certificate that DGate has stored for a host, if it comes from the Secret and has not
// expired. Otherwise it returns nil.
func (g *gateway) storedKeyPair(secret object.Ref, target hostOnPort) *keyPair {
	stored := g.StoredCertificates[g.Namespace][secretDomainName(target)]
	if !slices.Contains(stored.Tags, secretTag(secret)) {
		return nil
	}

	chain := parseCertificates([]byte(stored.Cert))
	hasExpired := func(cert *x509.Certificate) bool { return g.Now.After(cert.NotAfter) }
	if len(chain) == 0 || slices.ContainsFunc(chain, hasExpired) {
		return nil
	}
	return &keyPair{secret: secret, cert: stored.Cert, key: keepStoredKey, leaf: chain[0]}
}

// isWithdrawn reports whether a Secret is deleted or emptied, which is how its owner takes a certificate out of use.
func (t *translation) isWithdrawn(ref object.Ref) bool {
	secret := getObject[*corev1.Secret](t, ref)
	if secret == nil {
		return true
	}

	isEmpty := func(key string) bool { return len(bytes.TrimSpace(secret.Data[key])) == 0 }
	return isEmpty(corev1.TLSCertKey) && isEmpty(corev1.TLSPrivateKeyKey)
}

// targetsWithoutCertificate returns the ports on which the listeners serve a host over HTTPS, and have no certificate
// for it. A default certificate counts only if it covers the host.
func (g *gateway) targetsWithoutCertificate(listeners []*listener, host string) (targets []hostOnPort) {
	for _, l := range listeners {
		target := hostOnPort{host, l.port}
		if g.servesOverHTTPS(l, host) && !g.hasCertificate(target) {
			targets = append(targets, target)
		}
	}
	return targets
}

func (g *gateway) hasCertificate(target hostOnPort) bool {
	if _, isAssigned := g.certificateSources[target]; isAssigned {
		return true
	}
	return slices.ContainsFunc(g.wideCertificates, func(wide wideCertificate) bool {
		return wide.port == target.port && hostCovers(wide.host, target.host) && wide.pair.covers(target.host)
	})
}

// wouldReplaceOtherCertificate reports whether target is a wildcard, and one of its hosts has a certificate that does
// not come from the Secret. DGate might prefer the wildcard's, and always does to an automatic one.
func (g *gateway) wouldReplaceOtherCertificate(s nginxSecret, target hostOnPort) bool {
	if isExactHost(target.host) {
		return false
	}

	for other, source := range g.certificateSources {
		if other.port == target.port && hostCovers(target.host, other.host) && source.secret != s.ref {
			return true
		}
	}
	return false
}

// hostsOmittedFromTLS returns the hosts of an Ingress that no entry of its tls lists.
func (r *route) hostsOmittedFromTLS() (omitted []string) {
	var listed []string
	for i := range r.tls {
		listed = append(listed, r.hostsOfTLSEntry(i)...)
	}

	for _, group := range r.ruleGroups {
		for _, host := range group.hostnames {
			if !slices.Contains(listed, string(host)) {
				omitted = appendUnique(omitted, string(host))
			}
		}
	}
	return omitted
}

// covers reports whether the certificate is valid for a host name, or has the very wildcard that host is.
func (k *keyPair) covers(host string) bool { return k.leaf.VerifyHostname(host) == nil }

func (k *keyPair) hasMatchingKey() bool {
	_, err := tls.X509KeyPair([]byte(k.cert), []byte(k.key))
	return err == nil
}
