package certs

import (
	"crypto/x509"
	"iter"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxListedNames bounds the names that are listed for one certificate.
const maxListedNames = 10

// Expiring yields the certificates of the selected namespaces that have expired or expire soon: custom ones, and the
// issued ones that this node has served and should have renewed by now.
func (k *Keeper) Expiring(selected func(namespace string) bool) iter.Seq[traffic.Certificate] {
	return func(yield func(traffic.Certificate) bool) {
		now := time.Now()
		report := func(domain resource.Key, source string, cert *x509.Certificate) bool {
			names := describeCertificate(cert).Names
			return !selected(domain.Namespace) || yield(traffic.Certificate{
				Namespace: domain.Namespace, Domain: domain.Name, Names: names[:min(len(names), maxListedNames)], Source: source, NotAfter: cert.NotAfter.UTC(),
			})
		}
		for d := range k.Domains() {
			if d.Own != nil && resource.EndsSoon(d.Own, now) && !report(d.Key, "own", d.Own) {
				return
			}
		}
		k.settleAll()
		for name, record := range k.log.All() {
			if record.Leaf == nil || !overdue(record.Leaf, now) {
				continue
			}
			if domain, err := k.Allow(name); err == nil && !report(domain, "issued", record.Leaf) {
				return
			}
		}
	}
}

// overdue reports whether half of the time for renewing a certificate has passed, which is the last third of its life.
func overdue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/6
}
