package node

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/store/backup"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// certificatesOnlyGrace is how long backups are put off while a store holds nothing but certificates. Such a store may
// belong to a new cluster that is waiting to be restored, for which Caddy has already obtained certificates. It may
// also be used only for certificates, and then it needs backups too.
const certificatesOnlyGrace = 24 * time.Hour

// backupSource adapts the store for scheduled backups.
type backupSource struct{ *raftstorage.Node }

// Ready implements [backup.Source]. It fails if this node no longer receives changes from its cluster, because a
// backup would then look recent but hold stale data. A node that only lacks a leader is ready: it may have the last
// copy of the data.
func (s backupSource) Ready(ctx context.Context) error {
	if _, err := s.CaughtUp(ctx); err != nil { // fails if the node has never had its cluster's data
		return err
	}

	status := s.Status()
	excluded := status.Removed || status.Superseded // superseded: another process has taken this node's server ID
	// Each of these fields is "" or describes a problem: the node no longer applies changes (Halted), its data differs
	// from the leader's (Diverged), or its peers have moved to a new cluster (Elsewhere).
	leftBehind := status.Halted != "" || status.Diverged != "" || status.Elsewhere != ""
	if excluded || leftBehind {
		return errors.New("this node does not follow its cluster")
	}

	// A store without resources needs no backup, unless it has certificates older than certificatesOnlyGrace.
	if s.Untouched(time.Now().Add(-certificatesOnlyGrace)) {
		return backup.ErrNothingToBackUp
	}
	return nil
}

// Backup implements [backup.Source].
func (s backupSource) Backup(ctx context.Context, w io.Writer) error {
	_, err := s.Node.Backup(ctx, w)
	return err
}

type backupMetrics struct{ last, interval, size, failures *prometheus.Desc }

func newBackupMetrics(d *descList) backupMetrics {
	return backupMetrics{
		last: d.add(
			"backup_last_success_timestamp_seconds",
			"When this node's newest verified backup began, 0 if there is none.",
		),
		interval: d.add("backup_interval_seconds", "Configured time between two backups."),
		size:     d.add("backup_size_bytes", "Size of this node's newest verified backup."),
		failures: d.add("backup_failures_total", "Scheduled backups that failed."),
	}
}

func (m backupMetrics) collect(out chan<- prometheus.Metric, status backup.Status) {
	if status.Dir == "" {
		return
	}

	if !status.NothingToBackUp { // without a backup being due, none must look overdue
		out <- gauge(m.last, float64(max(status.Last.Time.Unix(), 0)))
	}
	out <- gauge(m.interval, status.Interval.Seconds())
	out <- gauge(m.size, float64(status.Last.Size))
	out <- counter(m.failures, status.Failures)
}
