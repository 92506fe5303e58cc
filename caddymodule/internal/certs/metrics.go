package certs

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func newMetricDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("dgate_domain_"+name, help, labels, nil)
}

// Metrics for the certificates of domains.
//
//nolint:gochecknoglobals // they never change
var (
	countDesc = newMetricDesc(
		"certificates",
		"Number of domain certificates on this node: uploaded ones, and issued ones served since startup.", "namespace",
		"domain", "source",
	)
	expiryDesc = newMetricDesc(
		"certificate_expiry_timestamp_seconds", "Earliest expiry time of the domain certificates.", "namespace",
		"domain", "source",
	)
	failingDesc = newMetricDesc(
		"certificate_failing", "Number of domain names whose last certificate issuance failed on this node.",
		"namespace", "domain",
	)
	lastHourDesc = newMetricDesc(
		"certificates_new", "New certificates counted against the issuance limits in the last hour.", "namespace",
	)
	refusedDesc = newMetricDesc(
		"certificates_refused_total", "Certificate requests rejected by an issuance limit, by limit option.",
		"namespace", "limit",
	)
)

// Describe implements [prometheus.Collector].
func (*Keeper) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{countDesc, expiryDesc, failingDesc, lastHourDesc, refusedDesc} {
		out <- d
	}
}

// certSummary is the number of a domain's certificates and their earliest expiry time.
type certSummary struct {
	count  int
	expiry time.Time
}

func (s *certSummary) add(expiry time.Time) {
	s.count++
	if s.count == 1 || expiry.Before(s.expiry) {
		s.expiry = expiry
	}
}

// Collect implements [prometheus.Collector]. It reports each domain's certificates and failing names, and the counts of
// the issuance limits.
func (k *Keeper) Collect(out chan<- prometheus.Metric) {
	k.refreshIssuances()
	issued, failing := k.summarizeIssuances()

	for d := range k.Domains() {
		if d.CustomCert != nil && d.CustomCertErr == nil {
			sendSummary(out, d.Key, "own", certSummary{count: 1, expiry: d.CustomCert.NotAfter})
		}
	}
	for domain, summary := range issued {
		sendSummary(out, domain, "issued", summary)
	}
	for domain, n := range failing {
		out <- newGauge(failingDesc, float64(n), domain.Namespace, domain.Name)
	}

	ordersInLastHour, refused := k.limiter.Counts(time.Now())
	for namespace, n := range ordersInLastHour {
		out <- newGauge(lastHourDesc, float64(n), namespace)
	}
	for r, n := range refused {
		out <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n), r.Namespace, r.Limit)
	}
}

// summarizeIssuances returns, by domain, the issued certificates and the number of names whose last issuance failed.
func (k *Keeper) summarizeIssuances() (issued map[resource.Key]certSummary, failing map[resource.Key]int) {
	issued = map[resource.Key]certSummary{}
	failing = map[resource.Key]int{}
	for name, record := range k.issuances.All() {
		domain, err := k.Allow(name)
		if err != nil {
			continue // no domain allows the name any more
		}
		if record.Leaf != nil {
			summary := issued[domain]
			summary.add(record.Leaf.NotAfter)
			issued[domain] = summary
		}
		if !record.FailedAt.IsZero() {
			failing[domain]++
		}
	}
	return issued, failing
}

// sendSummary sends the metrics for a domain's certificates from one source.
func sendSummary(out chan<- prometheus.Metric, domain resource.Key, source string, summary certSummary) {
	out <- newGauge(countDesc, float64(summary.count), domain.Namespace, domain.Name, source)
	out <- newGauge(expiryDesc, float64(summary.expiry.Unix()), domain.Namespace, domain.Name, source)
}

func newGauge(desc *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
}

// refreshIssuances updates k.issuances with certificates that any node has renewed. It also clears the issuance
// failures of names for which another node has since stored a certificate.
func (k *Keeper) refreshIssuances() {
	config := k.node.Config()
	if config.tls() == nil {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), refreshTimeout)
	defer cancel()
	now := time.Now()
	for name, record := range k.issuances.All() {
		// The cache learns of another node's renewal only at a handshake, so it can be behind the record.
		leaf := record.Leaf
		if leaf != nil {
			leaf = newest(leaf, config.cachedManagedCertificate(name))
			k.issuances.RecordCertificate(name, leaf)
		}

		mayBeOutdated := !record.FailedAt.IsZero() || (leaf != nil && isRenewalOverdue(leaf, now))
		if !mayBeOutdated || ctx.Err() != nil {
			continue
		}
		if stored := config.loadStored(ctx, name); stored.leaf != nil {
			config.recordNewest(name, stored.leaf)
		}
	}
}

// refreshTimeout bounds how long metrics wait for the storage.
const refreshTimeout = time.Second

var _ prometheus.Collector = (*Keeper)(nil)
