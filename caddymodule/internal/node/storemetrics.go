package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

type storeMetrics struct {
	proposals        *prometheus.CounterVec
	proposalDuration prometheus.Histogram
	applyDuration    prometheus.Histogram

	appliedIndex, lastIndex, size, writable, snapshotIndex, snapshotTime *prometheus.Desc

	forwarded prometheus.Counter
	cluster   clusterMetrics
}

// newStoreMetrics creates the metrics, and adds to descs those that are read at scrape time.
func newStoreMetrics(descs *descList) storeMetrics {
	bounds := make([]float64, len(traffic.Bounds))
	for i, bound := range traffic.Bounds {
		bounds[i] = bound.Seconds()
	}

	newHistogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "dgate", Subsystem: "store", Name: name, Help: help, Buckets: bounds,
		})
	}

	return storeMetrics{
		proposals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "dgate",
			Subsystem: "store",
			Name:      "proposals_total",
			Help:      "Changes proposed by this node, by result: ok or the error code.",
		}, []string{"result"}),
		proposalDuration: newHistogram(
			"proposal_duration_seconds", "Time until a proposed change was applied on this node or rejected.",
		),
		applyDuration: newHistogram("apply_duration_seconds", "Time taken to apply a batch of changes."),

		forwarded: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "dgate",
			Subsystem: "store",
			Name:      "forwarded_proposals_total",
			Help:      "Changes that this node forwarded to the leader.",
		}),
		cluster: newClusterMetrics(descs),

		appliedIndex: descs.add("store_applied_index", "Index of the last change that this node has applied."),
		lastIndex:    descs.add("store_last_index", "Index of the last entry in this node's log."),
		size:         descs.add("store_size_bytes", "Size of the database with the applied state."),
		writable: descs.add(
			"store_writable",
			"1 if the store is writable, 0 if storage is failing or this node has stopped applying changes.",
		),
		snapshotIndex: descs.add("store_snapshot_index", "Index of the newest snapshot, 0 if there is none."),
		snapshotTime:  descs.add("store_snapshot_timestamp_seconds", "When the newest snapshot was taken."),
	}
}

func (m *storeMetrics) describe(out chan<- *prometheus.Desc) {
	m.proposals.Describe(out)
	m.proposalDuration.Describe(out)
	m.forwarded.Describe(out)
	m.applyDuration.Describe(out)
}

// collect sends the store's metrics to out. The store must have been opened, but may be closing.
func (m *storeMetrics) collect(out chan<- prometheus.Metric, store *raftstorage.Node) {
	status := store.Status()
	out <- gauge(m.appliedIndex, float64(status.Applied))
	out <- gauge(m.lastIndex, float64(status.LastIndex))
	if db := store.DB(); db != nil {
		out <- gauge(m.size, float64(db.Size()))
	}
	out <- gauge(m.writable, boolToFloat(status.StorageFailed == "" && status.Halted == ""))
	out <- gauge(m.snapshotIndex, float64(status.SnapshotIndex))
	if !status.SnapshotTime.IsZero() {
		out <- gauge(m.snapshotTime, float64(status.SnapshotTime.UnixMilli())/1000)
	}

	m.cluster.collect(out, status, store.Roles())
	m.forwarded.Collect(out)
	m.proposals.Collect(out)
	m.proposalDuration.Collect(out)
	m.applyDuration.Collect(out)
}

// measuredStore wraps the store to record the number, duration and results of writes (Raft proposals).
type measuredStore struct {
	*raftstorage.Node
	metrics *storeMetrics
}

// Propose implements [change.Store]. A proposal counts as forwarded if another node is known to be the leader.
func (s measuredStore) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	if s.Follows() {
		s.metrics.forwarded.Inc()
	}

	began := time.Now()
	outcome, err := s.Node.Propose(ctx, ops...)
	s.metrics.proposalDuration.Observe(time.Since(began).Seconds())

	result := "ok"
	if err != nil {
		result = string(resource.CodeOf(err))
	}
	s.metrics.proposals.WithLabelValues(result).Inc()
	return outcome, err
}

var _ change.Follower = measuredStore{}
