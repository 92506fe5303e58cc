package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// This file reports the expiry of the certificates with which a node authenticates to its peers and to upstreams. Open
// connections outlive them, so nothing else shows it in time. Package certs does the same for domains.

const (
	expiryCheckInterval = 10 * time.Second
	expiryLogInterval   = 24 * time.Hour
	maxExpiryNotice     = 30 * 24 * time.Hour
)

// certificateChain is a certificate, followed by its CAs.
type certificateChain []*x509.Certificate

// firstToExpire must not be called on an empty chain.
func (c certificateChain) firstToExpire() *x509.Certificate {
	return slices.MinFunc(c, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// isExpiring reports whether a certificate has less than a sixth of its lifetime left, and at most maxExpiryNotice.
// Tools commonly renew with a third left, so a short-lived certificate gets there only if its renewal has failed.
func isExpiring(notBefore, notAfter, now time.Time) bool {
	return notAfter.Sub(now) < min(notAfter.Sub(notBefore)/6, maxExpiryNotice)
}

// describeEnd continues a sentence about a certificate with its expiry.
func describeEnd(notAfter, now time.Time) string {
	date := notAfter.UTC().Format(time.RFC3339)
	if now.After(notAfter) {
		return "expired on " + date
	}
	return "expires on " + date
}

// expiring returns the certificates that have expired or expire soon.
func (c certificateChain) expiring(now time.Time) certificateChain {
	var found certificateChain
	for _, cert := range c {
		if isExpiring(cert.NotBefore, cert.NotAfter, now) {
			found = append(found, cert)
		}
	}
	return found
}

// describeExpiry says which certificate must be replaced first, or returns "" if none is expiring.
func (c certificateChain) describeExpiry(now time.Time) string {
	expiring := c.expiring(now)
	if expiring == nil {
		return ""
	}

	cert := expiring.firstToExpire()
	which := "the certificate"
	if cert != c[0] {
		which = fmt.Sprintf("the CA certificate %q", cert.Subject.String())
	}
	return which + " " + describeEnd(cert.NotAfter, now)
}

// ExpiryNotices describes the cluster certificate, the services' client certificates and the domains' client CAs that
// have expired or expire soon, in that order.
func (n *Node) ExpiryNotices(ctx context.Context) []string {
	now := time.Now()

	var notices []string
	for name, chain := range n.Gateway.ClientCertificates(ctx) {
		if expiry := certificateChain(chain).describeExpiry(now); expiry != "" {
			notices = append(notices, fmt.Sprintf(
				"service %s/%s: %s: replace the secret of its clientCertificate", name.Namespace, name.Service, expiry,
			))
		}
	}
	slices.Sort(notices)
	notices = append(notices, n.clientCertificateNotices(lint.ClientCAExpiring)...)

	if err := n.checkClusterCertificate(now); err != nil {
		notice := fmt.Sprintf("cluster tls: %v: replace the files, or this node cannot reconnect or restart", err)
		notices = slices.Insert(notices, 0, notice)
	}
	return notices
}

// checkClusterCertificate returns an error if the node's cluster certificate has expired or expires soon.
func (n *Node) checkClusterCertificate(now time.Time) error {
	if expiry := certificateChain(n.Store.CertificateChain()).describeExpiry(now); expiry != "" {
		return errors.New(expiry)
	}
	return nil
}

// watchExpiry logs each of [Node.ExpiryNotices] and [Node.ClientCertificatesOffNotices] when it appears, and then once
// a day, until ctx is done. It also reports the domains that refuse all their clients.
func (n *Node) watchExpiry(ctx context.Context) {
	ticker := time.NewTicker(expiryCheckInterval)
	defer ticker.Stop()

	var expiring, unasked map[string]time.Time
	for {
		expiring = n.logNotices("a certificate has expired or expires soon", n.ExpiryNotices(ctx), expiring)
		unasked = n.logNotices("clients are not asked for certificates", n.ClientCertificatesOffNotices(), unasked)
		n.forgetOldRefusals()
		n.warnOfLockouts()

		// Each node has its own cluster certificate. As a failing task, it shows in the status of the others too.
		n.Events().RecordResult(event.Subject{Task: "cluster tls"}, n.checkClusterCertificate(time.Now()), nil)

		select {
		case <-ticker.C:
		case <-n.expiryWakeup:
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) wakeExpiryWatch() {
	select {
	case n.expiryWakeup <- struct{}{}:
	default: // a check is already due
	}
}

// logNotices logs the notices that are due, and returns when each current notice was last logged.
func (n *Node) logNotices(message string, notices []string, lastLogged map[string]time.Time) map[string]time.Time {
	current := map[string]time.Time{}
	for _, notice := range notices {
		current[notice] = lastLogged[notice]
		if time.Since(lastLogged[notice]) >= expiryLogInterval {
			current[notice] = time.Now()
			n.logger().Warn(message, zap.String("detail", notice))
		}
	}
	return current
}

// expiryMetrics describes the metrics of the cluster certificate and of the services' client certificates.
type expiryMetrics struct{ cluster, service chainMetrics }

type chainMetrics struct{ expiry, expiring *prometheus.Desc }

func newExpiryMetrics(descs *descList) expiryMetrics {
	var m expiryMetrics
	m.cluster.expiry = descs.add(
		"cluster_certificate_expiry_timestamp_seconds",
		"Earliest expiry time of this node's cluster certificate and its CAs.",
	)
	m.cluster.expiring = descs.add(
		"cluster_certificate_expiring",
		"1 if this node's cluster certificate or one of its CAs has expired or expires soon.",
	)

	m.service.expiry = descs.add(
		"service_certificate_expiry_timestamp_seconds",
		"Earliest expiry time of the service's client certificate and its CAs.",
		"namespace", "service",
	)
	m.service.expiring = descs.add(
		"service_certificate_expiring",
		"1 if the service's client certificate or one of its CAs has expired or expires soon.",
		"namespace", "service",
	)
	return m
}

func (m expiryMetrics) collect(out chan<- prometheus.Metric, n *Node) {
	if chain := n.Store.CertificateChain(); chain != nil {
		m.cluster.collect(out, chain)
	}
	for name, chain := range n.Gateway.ClientCertificates(context.Background()) {
		m.service.collect(out, chain, name.Namespace, name.Service)
	}
}

func (m chainMetrics) collect(out chan<- prometheus.Metric, chain certificateChain, labels ...string) {
	expiring := chain.expiring(time.Now())
	out <- gauge(m.expiry, float64(chain.firstToExpire().NotAfter.Unix()), labels...)
	out <- gauge(m.expiring, boolToFloat(expiring != nil), labels...)
}
