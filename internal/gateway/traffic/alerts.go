package traffic

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Node reports what needs attention on this node, in the selected namespaces.
type Node interface {
	// UnhealthyUpstreams yields the unhealthy upstreams and the failures of discovery, without Nodes.
	UnhealthyUpstreams(selected func(namespace string) bool) iter.Seq[Upstream]
	// ExpiringCertificates yields the certificates that have expired or expire soon.
	ExpiringCertificates(selected func(namespace string) bool) iter.Seq[Certificate]
	// NearlyExhaustedQuotas lists the fullest quotas of each namespace. Their counts are those of all nodes.
	NearlyExhaustedQuotas(ctx context.Context, selected func(namespace string) bool) (Quotas, error)
	// Keys lists the API keys that a query selects, without LastUsed.
	Keys(ctx context.Context, q *Query) ([]KeyUse, error)
}

// Upstream is an unhealthy upstream or, without an address, a failure of discovery.
type Upstream struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	// URL has no query.
	URL     string `json:"url,omitempty"`
	Address string `json:"address,omitempty"`
	// Nodes are the names of the nodes that report it.
	Nodes []string  `json:"nodes"`
	Since time.Time `json:"since,omitzero"`
	Error string    `json:"error"`
	// Healthy and Total count the upstreams of the service, on the node with the fewest healthy ones.
	Healthy int `json:"healthy"`
	Total   int `json:"total"`
}

func compareUpstreams(a, b Upstream) int {
	return cmp.Or(
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service), cmp.Compare(a.URL, b.URL),
		cmp.Compare(a.Address, b.Address),
	)
}

// Upstreams lists unhealthy upstreams.
type Upstreams struct {
	Upstreams []Upstream `json:"upstreams"`
	// More is a lower bound of the number of upstreams that are left out.
	More    int      `json:"more"`
	Missing []string `json:"missing"`
}

// Upstreams returns the upstreams that are unhealthy on any node.
func (r *Reporter) Upstreams(ctx context.Context, q Query) Upstreams {
	clusterQuery := r.newClusterQuery()
	var all []Upstream
	var omitted int
	for _, nodeReport := range clusterQuery.askNodes(ctx, topicUpstreams, q) {
		name := r.Cluster.NameOf(nodeReport.id)
		for _, up := range nodeReport.Upstreams {
			up.Nodes = []string{name}
			all = append(all, up)
		}
		omitted = max(omitted, nodeReport.More) // More counts the upstreams that the node has left out
	}

	merged, more := truncate(mergeUpstreamReports(all), MaxRows) // more is the number of rows that were cut
	return Upstreams{Upstreams: merged, More: max(more, omitted), Missing: clusterQuery.missingNodes}
}

// mergeUpstreamReports sorts the reports of nodes, and merges those about the same upstream. A merged report has the
// earliest failure time, and the counts of the node with the fewest healthy upstreams.
func mergeUpstreamReports(reports []Upstream) (merged []Upstream) {
	slices.SortFunc(reports, func(a, b Upstream) int {
		return cmp.Or(compareUpstreams(a, b), slices.Compare(a.Nodes, b.Nodes))
	})

	for _, up := range reports {
		if len(merged) == 0 || compareUpstreams(merged[len(merged)-1], up) != 0 {
			merged = append(merged, up)
			continue
		}
		existing := &merged[len(merged)-1]
		existing.Nodes = slices.Compact(append(existing.Nodes, up.Nodes...))
		if existing.Since.IsZero() || (!up.Since.IsZero() && up.Since.Before(existing.Since)) {
			existing.Since = up.Since
		}
		if up.Healthy < existing.Healthy {
			existing.Healthy = up.Healthy
			existing.Total = up.Total
		}
	}
	return merged
}

// Certificate is a certificate of a domain.
type Certificate struct {
	Namespace string   `json:"namespace"`
	Domain    string   `json:"domain"`
	Names     []string `json:"names"`
	// Source is own or issued.
	Source   string    `json:"source"`
	NotAfter time.Time `json:"notAfter"`
}

func compareCertificates(a, b Certificate) int {
	return cmp.Or(
		a.NotAfter.Compare(b.NotAfter), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Domain, b.Domain),
		slices.Compare(a.Names, b.Names),
	)
}

// Certificates lists expiring certificates, the earliest first.
type Certificates struct {
	Certificates []Certificate `json:"certificates"`
	// More is a lower bound of the number of certificates that are left out.
	More    int      `json:"more"`
	Missing []string `json:"missing"`
}

// Certificates returns the expiring certificates of all nodes.
func (r *Reporter) Certificates(ctx context.Context, q Query) Certificates {
	clusterQuery := r.newClusterQuery()
	var all []Certificate
	var omitted int
	for _, nodeReport := range clusterQuery.askNodes(ctx, topicCertificates, q) {
		all = append(all, nodeReport.Certificates...)
		omitted = max(omitted, nodeReport.More)
	}

	slices.SortFunc(all, compareCertificates)
	all = slices.CompactFunc(all, func(a, b Certificate) bool { return compareCertificates(a, b) == 0 })
	all, more := truncate(all, MaxRows)
	return Certificates{Certificates: all, More: max(more, omitted), Missing: clusterQuery.missingNodes}
}

// Quota is a limit that a consumer has nearly used up.
type Quota struct {
	Namespace string `json:"namespace"`
	Consumer  string `json:"consumer"`
	Plan      string `json:"plan,omitempty"`
	ratelimit.Quota
}

// Quotas lists quotas, the fullest first.
type Quotas struct {
	Quotas []Quota `json:"quotas"`
	More   int     `json:"more"`
	// Incomplete reports that there were too many pairs of a limit and a consumer to check all.
	Incomplete bool `json:"incomplete,omitempty"`
	// Missing is always empty, because nodes share their counts.
	Missing []string `json:"missing"`
}

// Truncate sorts the quotas, and keeps the fullest.
func (q *Quotas) Truncate(limit int) {
	usedFraction := func(q *Quota) float64 { return float64(q.Used) / float64(max(q.Limit, 1)) }
	slices.SortStableFunc(q.Quotas, func(a, b Quota) int { return cmp.Compare(usedFraction(&b), usedFraction(&a)) })
	first, more := truncate(q.Quotas, limit)
	q.Quotas = slices.Clone(first)
	q.More += more
}

// Quotas returns the consumers that are near a quota.
func (r *Reporter) Quotas(ctx context.Context, q Query) (Quotas, error) {
	near, err := r.Node.NearlyExhaustedQuotas(ctx, q.SelectsNamespace)
	near.Truncate(q.Limit)
	near.Missing = []string{}
	return near, err
}
