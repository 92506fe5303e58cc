package node

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Events returns the node's reloads, and the failures of its dependencies and background tasks.
func (n *Node) Events() *event.Log { return &n.Gateway.Traffic.Events }

// startStats loads the request statistics, and samples and saves them until ctx ends. If the node then exits and leaves
// its cluster, it hands the statistics to another node.
func (n *Node) startStats(ctx context.Context) {
	path := ""
	if !n.dataLocation.Memory {
		path = filepath.Join(n.dataLocation.Dir, "statistics")
	}

	sampleAndSave := n.Gateway.Traffic.Start(path, n.logger)
	n.background.Go(func() {
		sampleAndSave(ctx)
		if c := n.settings.Load().Cluster; c != nil && c.LeaveOnExit && caddy.Exiting() {
			self := n.Store.Status()
			if err := n.Gateway.Traffic.HandOver(self.ID, self.Name, path, n.sendStats); err != nil {
				n.logger().Warn("failed to hand this node's request statistics to another node", zap.Error(err))
			}
		}
	})
}

// sendStats offers the statistics to the other nodes until one takes them. The oldest members come first, which are
// usually voters. A timeout ends the search, because that node may have taken them.
func (n *Node) sendStats(message []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	err := errors.New("there is no other node")
	for _, id := range n.Store.Others() {
		if err = n.Store.Tell(ctx, id, statsSubject, message); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// receiveStats receives the statistics of a node that has left.
func (n *Node) receiveStats(_ string, message []byte) error {
	if !n.Open() || caddy.Exiting() {
		return errors.New("the node is starting or stopping")
	}
	return n.Gateway.Traffic.TakeOver(message)
}

// serveStats responds to another node's query for this node's traffic statistics.
func (n *Node) serveStats(_ context.Context, request []byte) (any, error) {
	if !n.Open() {
		return nil, resource.Errorf(resource.NoLeader, "this node is starting")
	}
	return n.Stats.Respond(request)
}

// alertSource implements [traffic.Node]. It supplies traffic reports with this node's unhealthy upstreams, expiring
// certificates, API keys and nearly exhausted quotas.
type alertSource struct {
	node *Node

	mu    sync.Mutex
	scans map[string]quotaScan // cached scans, by namespace
}

// inFlight yields the number of requests in flight on each route, for [traffic.Reporter.InFlight].
func (n *Node) inFlight(yield func(traffic.InFlight) bool) {
	for name, stats := range n.Gateway.Routes() {
		if !yield(traffic.InFlight{Namespace: name.Namespace, Route: name.Route, Requests: stats.InFlight.Load()}) {
			return
		}
	}
}

// UnhealthyUpstreams implements [traffic.Node].
func (a *alertSource) UnhealthyUpstreams(selected func(string) bool) iter.Seq[traffic.Upstream] {
	return a.node.Gateway.UnhealthyUpstreams(selected)
}

// ExpiringCertificates implements [traffic.Node].
func (a *alertSource) ExpiringCertificates(selected func(string) bool) iter.Seq[traffic.Certificate] {
	return a.node.Certs.Expiring(selected)
}

// Keys implements [traffic.Node]. It lists the stored API keys that match the query.
func (a *alertSource) Keys(ctx context.Context, query *traffic.Query) (keys []traffic.KeyUse, err error) {
	err = a.node.Store.DB().View(func(r *state.Reader) (err error) {
		keys, err = matchingKeys(ctx, r, query)
		return err
	})
	return keys, err
}

// matchingKeys lists the API keys in r that match the query. On an error, it also returns the keys found so far.
func matchingKeys(ctx context.Context, r *state.Reader, query *traffic.Query) ([]traffic.KeyUse, error) {
	namespace := "" // "" lists all namespaces
	if len(query.Namespaces) == 1 {
		namespace = query.Namespaces[0]
	}

	var keys []traffic.KeyUse
	for record, err := range r.List("key", namespace) {
		if err != nil {
			return keys, err
		}
		if err := ctx.Err(); err != nil {
			return keys, err
		}
		key := record.Key
		if !query.SelectsNamespace(key.Namespace) || (query.APIKey != "" && query.APIKey != key.Name) {
			continue
		}

		var stored struct{ Consumer, Hash string }
		if err := json.Unmarshal(record.Data, &stored); err != nil {
			return keys, err
		}
		if query.Consumer == "" || query.Consumer == stored.Consumer {
			keys = append(keys, traffic.KeyUse{
				Namespace: key.Namespace,
				Name:      key.Name,
				Consumer:  stored.Consumer,
				ID:        traffic.KeyID(key.Namespace, stored.Hash),
			})
		}
	}
	return keys, nil
}

// Limits on the scan for nearly exhausted quotas. Rate limit counters are keyed by a hash that does not reveal their
// consumer, so the scan must look up every combination of consumer and quota.
const (
	// maxQuotaChecks bounds the lookups for one namespace to about a second of work.
	maxQuotaChecks = 2_000_000
	// cacheTimePerCheck, multiplied by a scan's number of lookups, is how long its result is cached. Larger scans are
	// thus repeated less often, which limits their cost to a few percent of a CPU core.
	cacheTimePerCheck = 100 * time.Microsecond
	// maxCacheTime is the longest time that a result is cached. Scans with at most minCachedChecks lookups are not
	// cached.
	maxCacheTime    = time.Minute
	minCachedChecks = 1000
)

// quotaScan is the cached list of nearly exhausted quotas in one namespace.
type quotaScan struct {
	nearlyExhausted traffic.Quotas
	expires         time.Time
}

// NearlyExhaustedQuotas implements [traffic.Node]. It returns the nearly exhausted quotas of the selected namespaces,
// from cached scans where possible.
func (a *alertSource) NearlyExhaustedQuotas(
	ctx context.Context,
	selectsNamespace func(string) bool,
) (all traffic.Quotas, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.scans, func(_ string, s quotaScan) bool { return !time.Now().Before(s.expires) })

	quotas := ratelimit.QuotasOf(a.node.Limiter, a.node.Gateway.Table())
	for _, namespace := range slices.Sorted(maps.Keys(quotas)) {
		if !selectsNamespace(namespace) {
			continue
		}
		scan, ok := a.scans[namespace]
		if !ok {
			if scan, err = a.scanQuotas(ctx, namespace, quotas[namespace]); err != nil {
				return all, err
			}
			a.scans[namespace] = scan
		}

		all.Quotas = append(all.Quotas, scan.nearlyExhausted.Quotas...)
		all.More += scan.nearlyExhausted.More // the number of quotas that the list omits
		all.Incomplete = all.Incomplete || scan.nearlyExhausted.Incomplete
	}
	return all, nil
}

// scanQuotas returns the fullest of the nearly exhausted quotas of a namespace, and the time until which they may be
// cached.
func (a *alertSource) scanQuotas(ctx context.Context, namespace string, quotas ratelimit.Quotas) (quotaScan, error) {
	var scan quotaScan
	var checks int
	err := a.node.Store.DB().View(func(r *state.Reader) (err error) {
		scan.nearlyExhausted, checks, err = checkConsumers(ctx, r, namespace, quotas)
		return err
	})

	scan.nearlyExhausted.Truncate(traffic.MaxRows)
	if checks > minCachedChecks {
		cacheTime := min(time.Duration(checks)*cacheTimePerCheck, maxCacheTime)
		scan.expires = time.Now().Add(cacheTime)
	}
	return scan, err
}

// checkConsumers checks the consumers of a namespace against its quotas. It returns the nearly exhausted quotas and
// the number of lookups. The list is marked as incomplete if it would need more than maxQuotaChecks lookups.
func checkConsumers(
	ctx context.Context, r *state.Reader, namespace string, quotas ratelimit.Quotas,
) (found traffic.Quotas, checks int, err error) {
	const noPrefix, noOffset = "", 0
	for record, err := range r.ListFromOffset(ctx, "consumer", namespace, noPrefix, noOffset) {
		checks += len(quotas)
		if err != nil || checks > maxQuotaChecks {
			found.Incomplete = true
			return found, checks, err
		}

		var stored struct{ Plan string }
		if err := json.Unmarshal(record.Data, &stored); err != nil {
			return found, checks, err
		}
		consumer := &resource.Consumer{Namespace: namespace, Name: record.Key.Name, Plan: stored.Plan}
		for _, q := range quotas.Near(consumer) { // the quotas that it has nearly used up
			row := traffic.Quota{Namespace: namespace, Consumer: record.Key.Name, Plan: stored.Plan, Quota: q}
			found.Quotas = append(found.Quotas, row)
		}
		if len(found.Quotas) > 10*traffic.MaxRows { // bounds the memory of a scan
			found.Truncate(traffic.MaxRows)
		}
	}
	return found, checks, nil
}
