package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// This file reports on the domains with clientCA: their CAs and revocation lists, the handshakes that they refuse, and
// sites that ask for no certificate.

const refusalsQueryTimeout = 2 * time.Second

// domainsWithClientCA returns the live domains that have clientCA.
func (n *Node) domainsWithClientCA() []*router.Domain {
	table := n.Gateway.Table()
	if table == nil || len(table.Domains.NamespacesWithClientCA) == 0 {
		return nil
	}

	all := slices.Concat(table.Domains.Ranked, table.Domains.WithPorts)
	return slices.DeleteFunc(all, func(d *router.Domain) bool { return d.Verifier() == nil })
}

// clientCertificateFindings returns the warnings about a domain with clientCA. They do not name the domain.
func (n *Node) clientCertificateFindings(d *router.Domain) (found lint.Findings) {
	if c := n.activeConfig(); c != nil && c.Sites.LackClientCertificates(d, n.Gateway.Table().Domains) {
		found.Add(
			lint.ClientCertificatesOff, "clientCA",
			"it has clientCA, but its site asks for no certificates: add client_certificates to the directive dgate",
		)
	}

	now := time.Now()
	for _, ca := range d.Verifier().CAs() {
		// The zero time is that of the stand-in for a missing file, in development.
		if isExpiring(ca.NotBefore, ca.NotAfter, now) && !ca.NotAfter.IsZero() {
			found.Add(
				lint.ClientCAExpiring, "clientCA",
				"the client CA %s %s: move its clients to a new CA, and remove it from clientCA",
				ca.Subject, describeEnd(ca.NotAfter, now),
			)
		}
	}
	return found
}

// clientCertificateNotices returns the warnings of one rule about all domains with clientCA.
func (n *Node) clientCertificateNotices(rule lint.Rule) (notices []string) {
	for _, d := range n.domainsWithClientCA() {
		for _, f := range n.clientCertificateFindings(d) {
			if f.Rule == rule {
				notices = append(notices, "domain "+d.Resource.Namespace+"/"+d.Resource.Name+": "+f.Message)
			}
		}
	}
	slices.Sort(notices)
	return notices
}

// ClientCertificatesOffNotices names the domains with clientCA whose site lacks the option client_certificates.
func (n *Node) ClientCertificatesOffNotices() []string {
	return n.clientCertificateNotices(lint.ClientCertificatesOff)
}

// AddClientCertificateStatus adds what concerns clientCA to the status of a domain.
func (n *Node) AddClientCertificateStatus(ctx context.Context, key resource.Key, status *adminext.DomainStatus) {
	domains := n.domainsWithClientCA()
	i := slices.IndexFunc(domains, func(d *router.Domain) bool { return d.Resource.Key() == key })
	if i < 0 {
		return
	}
	domain := domains[i]

	revoked := n.Gateway.Table().Domains.RevocationsFor(domain)
	status.ClientCAs = revoked.MarkRevoked(domain.Verifier().CAs())
	status.ClientCRLs = domain.Verifier().CRLs()
	status.Refusals, status.MissingNodes = n.gatherRefusals(ctx, key)

	for _, f := range n.clientCertificateFindings(domain) {
		f.Resource = lint.Resource(key)
		status.Findings = append(status.Findings, f)
		status.Warnings = append(status.Warnings, f.Message)
	}
}

// warnOfLockouts records an event for each domain that refuses its former clients. It is no failing task, because a
// revoked partner can cause it on a quiet domain. The event has no text from the certificates, which anyone can choose.
func (n *Node) warnOfLockouts() {
	for _, lockout := range n.Gateway.Refusals.TakeLockouts() {
		key := lockout.Domain
		n.Events().Warn(
			event.Subject{Namespace: key.Namespace, Task: "domain", Name: key.Name},
			"it refuses the certificates of its clients, and admits none",
			fmt.Sprintf("%s; see dgate-cli domain status %s -n %s", lockout.Reason, key.Name, key.Namespace),
		)
	}
}

// gatherRefusals returns a domain's latest refusals from all nodes, and the names of the nodes that did not respond.
func (n *Node) gatherRefusals(ctx context.Context, key resource.Key) (all []clientcert.Refusal, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, refusalsQueryTimeout)
	defer cancel()

	others := n.Store.Others()
	all = n.Gateway.Refusals.Latest(key)
	if len(others) > 0 {
		setNode(all, n.Store.NameOf(n.Store.ID()))
	}

	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range others {
		wg.Go(func() {
			var refusals []clientcert.Refusal
			err := n.Store.Ask(ctx, id, refusalsSubject, key, &refusals)
			name := n.Store.NameOf(id)

			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing = append(missing, name)
				return
			}
			setNode(refusals, name)
			all = append(all, refusals...)
		})
	}
	wg.Wait()

	slices.Sort(missing)
	slices.SortFunc(all, func(a, b clientcert.Refusal) int { return b.Time.Compare(a.Time) })
	return all[:min(len(all), clientcert.MaxRefusals)], missing
}

func setNode(refusals []clientcert.Refusal, name string) {
	for i := range refusals {
		refusals[i].Node = name
	}
}

// serveRefusals responds to another node's query for the latest refusals of a domain.
func (n *Node) serveRefusals(_ context.Context, request []byte) (any, error) {
	var key resource.Key
	if err := json.Unmarshal(request, &key); err != nil {
		return nil, err
	}
	return n.Gateway.Refusals.Latest(key), nil
}

// forgetOldRefusals drops the refusals of domains that are deleted, or have lost clientCA.
func (n *Node) forgetOldRefusals() {
	current := map[resource.Key]bool{}
	for _, d := range n.domainsWithClientCA() {
		current[d.Resource.Key()] = true
	}
	n.Gateway.Refusals.Retain(current)
}

// clientCertificateMetrics describes the metrics of the domains with clientCA.
type clientCertificateMetrics struct{ refusals, caExpiry, caExpiring, nextUpdate *prometheus.Desc }

func newClientCertificateMetrics(descs *descList) clientCertificateMetrics {
	return clientCertificateMetrics{
		refusals: descs.add(
			"domain_handshakes_refused_total", "TLS handshakes refused because of clientCA or clientCRL.",
			"namespace", "domain", "reason",
		),
		caExpiry: descs.add(
			"domain_client_ca_expiry_timestamp_seconds", "Expiry time of a CA in clientCA.",
			"namespace", "domain", "subject", "fingerprint",
		),
		caExpiring: descs.add(
			"domain_client_ca_expiring", "1 if a CA in clientCA has expired or expires soon.",
			"namespace", "domain", "subject", "fingerprint",
		),
		nextUpdate: descs.add(
			"domain_client_crl_next_update_timestamp_seconds",
			"Time at which a list in clientCRL is outdated, or 0 if it has none. It still applies afterwards.",
			"namespace", "domain", "issuer", "fingerprint",
		),
	}
}

func (m clientCertificateMetrics) collect(out chan<- prometheus.Metric, n *Node) {
	now := time.Now()
	for _, d := range n.domainsWithClientCA() {
		key := d.Resource.Key()
		for reason, count := range n.Gateway.Refusals.Counts(key) {
			out <- counter(m.refusals, count, key.Namespace, key.Name, reason)
		}

		for _, ca := range d.Verifier().CAs() {
			labels := []string{key.Namespace, key.Name, ca.Subject, ca.Fingerprint}
			out <- gauge(m.caExpiry, float64(ca.NotAfter.Unix()), labels...)
			out <- gauge(m.caExpiring, boolToFloat(isExpiring(ca.NotBefore, ca.NotAfter, now)), labels...)
		}

		for _, crl := range d.Verifier().CRLs() {
			nextUpdate := max(crl.NextUpdate.Unix(), 0)
			out <- gauge(m.nextUpdate, float64(nextUpdate), key.Namespace, key.Name, crl.Issuer, crl.Fingerprint)
		}
	}
}
