package certs

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("dgate_domain_"+name, help, labels, nil)
}

// Metrics for the certificates of domains.
//
//nolint:gochecknoglobals // they never change
var (
	countDesc = describe(
		"certificates",
		"Number of domain certificates on this node: uploaded ones, and issued ones served since startup.", "namespace",
		"domain", "source",
	)
	endDesc = describe(
		"certificate_expiry_timestamp_seconds", "Earliest expiry time of the domain certificates.", "namespace",
		"domain", "source",
	)
	failingDesc = describe(
		"certificate_failing", "Number of domain names whose last certificate issuance failed on this node.",
		"namespace", "domain",
	)
	inHourDesc = describe(
		"certificates_new", "New certificates counted against the issuance limits in the last hour.", "namespace",
	)
	refusedDesc = describe(
		"certificates_refused_total", "Certificate requests rejected by an issuance limit, by limit option.",
		"namespace", "limit",
	)
)

// Describe implements [prometheus.Collector].
func (*Keeper) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{countDesc, endDesc, failingDesc, inHourDesc, refusedDesc} {
		out <- d
	}
}

// held is the number of a domain's certificates and their earliest expiry time.
type held struct {
	count int
	end   time.Time
}

func (h *held) add(end time.Time) {
	h.count++
	if h.count == 1 || end.Before(h.end) {
		h.end = end
	}
}

// Collect implements [prometheus.Collector].
func (k *Keeper) Collect(out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	k.settleAll()
	issued := map[resource.Key]*held{}
	failing := map[resource.Key]int{}
	for name, record := range k.log.All() {
		domain, err := k.Allow(name)
		if err != nil {
			continue // no domain allows the name any more
		}
		if record.Leaf != nil {
			if issued[domain] == nil {
				issued[domain] = new(held)
			}
			issued[domain].add(record.Leaf.NotAfter)
		}
		if !record.Failed.IsZero() {
			failing[domain]++
		}
	}
	show := func(key resource.Key, source string, h held) {
		gauge(countDesc, float64(h.count), key.Namespace, key.Name, source)
		gauge(endDesc, float64(h.end.Unix()), key.Namespace, key.Name, source)
	}
	for d := range k.Domains() {
		if d.Own != nil && d.Err == nil {
			show(d.Key, "own", held{1, d.Own.NotAfter})
		}
	}
	for key, h := range issued {
		show(key, "issued", *h)
	}
	for key, n := range failing {
		gauge(failingDesc, float64(n), key.Namespace, key.Name)
	}
	inHour, refused := k.limiter.Counts(time.Now())
	for namespace, n := range inHour {
		gauge(inHourDesc, float64(n), namespace)
	}
	for r, n := range refused {
		out <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n), r.Namespace, r.Limit)
	}
}

// settleAll updates k.log with certificates that have been renewed. It also clears the issuance failures of names
// for which another node has since stored a certificate.
func (k *Keeper) settleAll() {
	config := k.node.Config()
	if config.tls() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	for name, record := range k.log.All() {
		if record.Leaf != nil { // the certificate may have been renewed
			k.log.Served(name, obtained(name))
		}
		if !record.Failed.IsZero() && ctx.Err() == nil {
			k.settle(ctx, config.ctx.Storage(), name)
		}
	}
}

// settleTimeout bounds how long metrics wait for the storage.
const settleTimeout = time.Second

var _ prometheus.Collector = (*Keeper)(nil)
