package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// snapshotStats tracks log growth in bytes to trigger snapshots. Raft counts only entries, and they can be large.
type snapshotStats struct {
	entries            atomic.Int64 // entries appended since the node was opened
	bytes              atomic.Int64
	bytesSinceSnapshot atomic.Int64
	snapshotTime       atomic.Int64 // unix time of the last snapshot, nanoseconds
	snapshotIndex      atomic.Uint64
	wake               chan struct{}
}

// wakeEvery is the number of appended entries after which [raftNode.maintainLog] is woken.
const wakeEvery = 1024

// onLogAppend is called by raft's main goroutine after each append. It must not block.
func (d *data) onLogAppend(entries, bytes int) {
	stats := &d.snapshotStats
	stats.bytes.Add(int64(bytes))
	sinceSnapshot := stats.bytesSinceSnapshot.Add(int64(bytes))
	entriesAfter := stats.entries.Add(int64(entries))
	entriesBefore := entriesAfter - int64(entries)
	if sinceSnapshot >= d.cfg.SnapshotBytes || entriesBefore/wakeEvery != entriesAfter/wakeEvery {
		wake(stats.wake)
	}
}

// recordRestored records the index and time of the snapshot found at startup. The time is parsed from the snapshot's
// ID, because raft stores it nowhere else.
func (st *snapshotStats) recordRestored(meta *raft.SnapshotMeta) {
	st.snapshotIndex.Store(meta.Index)
	suffix := meta.ID[strings.LastIndexByte(meta.ID, '-')+1:] // the ID is term-index-milliseconds
	if ms, err := strconv.ParseInt(suffix, 10, 64); err == nil {
		st.snapshotTime.Store(time.UnixMilli(ms).UnixNano())
	}
}

// recordTaken records the index and time of a new snapshot, and resets the count of log growth.
func (st *snapshotStats) recordTaken(index uint64) {
	st.bytesSinceSnapshot.Store(0)
	st.snapshotTime.Store(time.Now().UnixNano())
	st.snapshotIndex.Store(index)
}

// trailingLogs returns how many log entries to keep after a snapshot, so that they total about trailingBytes.
func (st *snapshotStats) trailingLogs() uint64 {
	entries := st.entries.Load()
	bytes := st.bytes.Load()
	if entries == 0 || bytes == 0 {
		return maxTrailingLogs
	}
	averageSize := max(bytes/entries, 1)
	return uint64(min(max(trailingBytes/averageSize, minTrailingLogs), maxTrailingLogs))
}

// maintainLog takes a snapshot whenever the log has grown enough (see Config.SnapshotBytes), and keeps raft's settings
// up to date with [raftNode.updateRaftSettings]. It runs until ctx is done.
func (rn *raftNode) maintainLog(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-rn.store.snapshotStats.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}

		rn.updateRaftSettings()
		retry = rn.snapshotIfDue()
	}
}

// snapshotIfDue takes a snapshot if the log has grown enough. If the last one is too recent, or this one fails, it
// returns a channel that signals when to try again. Otherwise it returns nil.
func (rn *raftNode) snapshotIfDue() (retry <-chan time.Time) {
	s := rn.store
	// A snapshot rewrites the whole state, so the log must also have grown by the size of the state.
	if s.snapshotStats.bytesSinceSnapshot.Load() < max(s.cfg.SnapshotBytes, s.db.Size()) {
		return nil
	}

	lastSnapshot := time.Unix(0, s.snapshotStats.snapshotTime.Load())
	if wait := time.Until(lastSnapshot.Add(s.cfg.timing.minSnapshotInterval)); wait > 0 {
		return time.After(wait)
	}

	if err := rn.snapshot(); err != nil && !errors.Is(err, raft.ErrRaftShutdown) {
		s.log().Error("snapshot failed", zap.Error(err))
		return time.After(s.cfg.timing.minSnapshotInterval)
	}
	return nil
}

// updateRaftSettings updates how many log entries raft keeps after a snapshot. Once this node has been leader, it also
// replaces the short startup heartbeat and election timeouts with the normal ones.
func (rn *raftNode) updateRaftSettings() {
	conf := rn.raft.ReloadableConfig()
	conf.TrailingLogs = rn.store.snapshotStats.trailingLogs()
	if rn.hasLed.Load() {
		conf.HeartbeatTimeout = rn.store.cfg.timing.electionTimeout
		conf.ElectionTimeout = rn.store.cfg.timing.electionTimeout
	}

	if conf == rn.raft.ReloadableConfig() {
		return
	}
	if err := rn.raft.ReloadConfig(conf); err != nil {
		rn.store.log().Error("raft rejected its configuration", zap.Error(err))
	}
}

// snapshot takes a snapshot, unless no entries were applied since the last one. While storage is failing, it returns
// that error without calling raft, which would block.
func (rn *raftNode) snapshot() error {
	if err := rn.store.storageFailure(); err != nil {
		return err
	}

	err := rn.raft.Snapshot().Error()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}
