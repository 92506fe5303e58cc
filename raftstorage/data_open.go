package raftstorage

import (
	"errors"
	"fmt"
	"os"
	"regexp"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// openFiles opens a data directory. It opens the log first, because the log's lock covers the whole directory. It then
// opens the state, and updates it from the newest snapshot and the committed log entries.
func (d *data) openFiles(c *Cluster) (err error) {
	if err := d.openLog(); err != nil {
		return err
	}
	d.removeLeftovers()

	// The pledge records which cluster this node has promised to join or form.
	if d.clusterPledge, err = form.Open(d.cfg.path(form.File)); err != nil {
		return err
	}
	if err := d.checkRequiredLevel(); err != nil {
		return err
	}
	if d.commitIndex, err = disk.ReadCommitIndex(d.cfg.dir()); err != nil {
		return err
	}

	// Finish deleting a former cluster's data, if a crash interrupted that.
	if err := d.resumeDropCluster(); err != nil {
		return err
	}

	fresh, err := d.isFresh()
	if err != nil {
		return err
	}
	id, err := loadOrCreateServerID(d.cfg, fresh)
	if err != nil {
		return err
	}
	d.setID(raft.ServerID(id))

	if err := d.initDirectory(c, fresh); err != nil {
		return err
	}

	if err := d.openState(fresh); err != nil {
		return err
	}

	if err := d.restoreNewestSnapshot(); err != nil {
		return err
	}
	if err := d.checkConsistency(); err != nil {
		return err
	}
	if err := d.replayCommitted(); err != nil {
		return err
	}

	d.syncRequiredLevel()
	return nil
}

// openState opens state.db. If that was unreadable or missing, it records that the state must be rebuilt from the
// snapshot and the log. fresh is true for a new data directory.
func (d *data) openState(fresh bool) (err error) {
	if d.db, err = state.Open(d.cfg.Dir, state.Options{}); err != nil {
		return err
	}
	if fresh && d.db.AppliedIndex() > 0 {
		return d.logLostError()
	}

	d.rebuildReason = d.db.RebuildReason()
	if d.rebuildReason == "" && d.db.AppliedIndex() == 0 && !fresh {
		d.rebuildReason = "state.db was missing"
	}
	if d.rebuildReason != "" {
		return d.markRebuilding()
	}
	return nil
}

// openLog opens or creates the log and the snapshot store.
func (d *data) openLog() (err error) {
	if d.logFile, err = disk.OpenLog(d.cfg.dir()); err != nil {
		return err
	}

	d.logs = d.logFile
	d.stable = d.logFile
	d.retryingLog = d.newRetryingStore(d.stop)
	d.snaps, err = disk.OpenSnapshots(d.cfg.dir(), newLogger(d.cfg.Logger))
	return err
}

// openMemoryLog creates an empty log and snapshot store in memory.
func (d *data) openMemoryLog() {
	logs := raft.NewInmemStore()
	d.logs = logs
	d.stable = logs
	d.retryingLog = d.newRetryingStore(d.stop)
	d.snaps = &disk.Snapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
}

// removeLeftovers deletes the temporary files of a repair or clearState that a crash interrupted. The caller holds the
// directory's lock.
func (d *data) removeLeftovers() {
	temporary := regexp.MustCompile(`^(resync|empty)-\d+$`)
	entries, err := os.ReadDir(d.cfg.Dir)
	for _, entry := range entries {
		if temporary.MatchString(entry.Name()) {
			err = errors.Join(err, os.RemoveAll(d.cfg.path(entry.Name())))
		}
	}

	if err != nil {
		d.log().Warn("failed to delete temporary files in the data directory", zap.Error(err))
	}
}

// openMemory opens a store without persistence.
func (d *data) openMemory() error {
	dir, err := os.MkdirTemp("", "dgate-memory-")
	if err != nil {
		return fmt.Errorf("temporary directory: %w", err)
	}

	d.cfg.Dir = dir
	d.openMemoryLog()
	if d.db, err = state.Open(dir, state.Options{}); err != nil {
		return errors.Join(err, removeTempDir(dir))
	}

	d.setID(raft.ServerID(newServerID()))
	d.clusterPledge, err = form.Open("") // without a path, the pledge is kept in memory
	return err
}

func removeTempDir(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("temporary directory: %w", err)
	}
	return nil
}

// newRetryingStore wraps the log and stable stores for one run of raft, which ends when stop is closed.
func (d *data) newRetryingStore(stop <-chan struct{}) *disk.RetryingStore {
	logs := d.logs
	stable := d.stable
	if d.cfg.injectFaults != nil {
		logs, stable = d.cfg.injectFaults(logs, stable)
	}

	return disk.NewRetryingStore(disk.Options{
		Logs:         logs,
		Stable:       stable,
		Logger:       d.log,
		RetryDelay:   d.cfg.timing.retryBackoff,
		Stop:         stop,
		OnAppend:     d.onLogAppend,
		StallTimeout: d.cfg.timing.stallTimeout,
	})
}

// isFresh reports whether the data directory is new. It returns an error if the log is missing although a state or
// snapshot exists, because the state may then be the last copy of the data, and opening it might discard it.
func (d *data) isFresh() (bool, error) {
	lastIndex, err := d.retryingLog.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read log: %w", err)
	}
	if lastIndex > 0 {
		return false, nil
	}

	snaps, err := d.snaps.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	term, err := d.retryingLog.GetUint64(currentTermKey)
	if err != nil && !disk.IsNilOrNotFound(err) {
		return false, fmt.Errorf("read log: %w", err)
	}
	// An empty log is fine if a snapshot has replaced all of it. The log's file then still has the snapshot's term.
	if len(snaps) > 0 && term >= snaps[0].Term {
		return false, nil
	}

	_, joiningErr := os.Stat(d.cfg.path(joiningFile))
	joining := joiningErr == nil
	info, stateErr := os.Stat(d.cfg.path(state.FileName))
	hasState := stateErr == nil && info.Size() > 0

	// Only a node that is still waiting to join may have a state without a log.
	if len(snaps) > 0 || (hasState && !joining) {
		return false, d.logLostError()
	}
	if stateErr != nil && !errors.Is(stateErr, os.ErrNotExist) {
		return false, fmt.Errorf("data directory: %w", stateErr)
	}
	return true, nil
}

func (d *data) logLostError() error {
	return disk.WrapAsDamage(fmt.Errorf(
		"the log in %s is empty, but there is a state or a snapshot: restore %s from a backup", d.cfg.Dir, disk.LogFile,
	))
}

// initDirectory prepares a new (fresh) data directory: it either bootstraps a one-node cluster or writes joiningFile.
// It must run before state.db is created, because isFresh reports damage if state.db exists with neither a log nor
// joiningFile. If fresh is false, it only removes joiningFile.
func (d *data) initDirectory(c *Cluster, fresh bool) error {
	path := d.cfg.path(joiningFile)
	switch {
	case !fresh:
		return atomicfile.Remove(path)
	case c.bootstrapsAlone() && d.clusterPledge.Promises().Cluster() == "": // and has not promised to join a cluster
		address := string(standaloneAddress)
		if c != nil && c.Advertise != "" {
			address = c.Advertise // raftNode.updateOwnAddress updates this later if needed
		}
		_, err := d.bootstrapAlone(address)
		return errors.Join(err, atomicfile.Remove(path))
	}

	if err := atomicfile.Write(path, nil, true /* sync */); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// restoreNewestSnapshot restores the newest valid snapshot, if the state is behind it. Unusable snapshots are hidden
// from raft. If none is usable, the directory counts as damaged, unless the log is complete.
func (d *data) restoreNewestSnapshot() error {
	newestFirst, err := d.snaps.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}

	var problems []error
	for _, meta := range newestFirst {
		err := d.restoreSnapshot(meta)
		if err == nil {
			d.snapshotStats.recordRestored(meta)
			return nil
		}
		if state.IsDiskFull(err) {
			return fmt.Errorf("no space to restore snapshot %s: %w", meta.ID, err)
		}

		d.log().Error(
			"a snapshot cannot be used; trying the previous one", zap.String("snapshot", meta.ID), zap.Error(err),
		)
		d.snaps.Hide(meta.ID)
		problems = append(problems, fmt.Errorf("snapshot %s: %w", meta.ID, err))
	}

	if len(problems) == 0 {
		return nil
	}

	first, err := d.retryingLog.FirstIndex()
	if err == nil && first == 1 {
		return nil // the log starts at entry 1, so no snapshot is needed
	}
	return disk.WrapAsDamage(errors.Join(append(problems, err)...))
}

// restoreSnapshot loads a snapshot into the state, unless the state already includes the snapshot's last entry.
func (d *data) restoreSnapshot(meta *raft.SnapshotMeta) error {
	header, err := d.snaps.Header(meta.ID)
	if err != nil {
		return err
	}
	if d.db.AppliedIndex() >= header.Index {
		return nil
	}

	_, r, err := d.snaps.Open(meta.ID)
	if err != nil {
		return err
	}
	return errors.Join(d.db.Restore(r), r.Close())
}

// logBounds returns the first and last index of the log, or 0 if it is empty.
func (d *data) logBounds() (first, last uint64, err error) {
	if first, err = d.retryingLog.FirstIndex(); err == nil {
		last, err = d.retryingLog.LastIndex()
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	return first, last, nil
}

// checkConsistency verifies, before raft starts, that the log, state and snapshot are consistent and that no log entry
// is corrupt.
func (d *data) checkConsistency() error {
	first, last, err := d.logBounds()
	if err != nil {
		return err
	}

	snapshotIndex := d.snapshotStats.snapshotIndex.Load()
	applied := d.db.AppliedIndex()
	switch {
	case last > 0 && first > snapshotIndex+1:
		return disk.WrapAsDamage(fmt.Errorf(
			"the log begins at %d and the newest usable snapshot ends at %d: entries are missing; restore the data directory from a backup",
			first,
			snapshotIndex,
		))
	case applied > max(last, snapshotIndex):
		return disk.WrapAsDamage(fmt.Errorf(
			"the state is at index %d and the log ends at %d: they do not belong together",
			applied,
			max(last, snapshotIndex),
		))
	}
	return d.checkLogEntries(first, last, snapshotIndex, applied)
}

// checkLogEntries verifies the log entries from first to last, which are 0 if the log is empty. snapshotIndex is the
// last index in the newest snapshot, and applied the last index in the state. It also sets d.behindAtStart.
func (d *data) checkLogEntries(first, last, snapshotIndex, applied uint64) error {
	for i := first; i <= last && i > 0; i++ {
		var entry raft.Log
		err := d.retryingLog.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshotIndex {
			i = snapshotIndex // a snapshot installed by the leader covers the gap
			continue
		}
		if err != nil {
			return d.cfg.dir().DamagedLogError(fmt.Errorf("entry %d: %w", i, err))
		}
		if entry.Index != i {
			return d.cfg.dir().DamagedLogError(fmt.Errorf("entry %d has the index %d", i, entry.Index))
		}

		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			d.behindAtStart = i > applied // the last command or configuration decides
		}
		if entry.Type == raft.LogCommand {
			if err := state.Verify(entry.Data); err != nil {
				return d.cfg.dir().DamagedLogError(fmt.Errorf("entry %d: %w", i, err))
			}
		}

		if i == applied && entry.Term != d.db.AppliedTerm() {
			return disk.WrapAsDamage(fmt.Errorf(
				"the state has entry %d of term %d and the log that of term %d: they do not belong together", i,
				d.db.AppliedTerm(), entry.Term,
			))
		}
	}
	return nil
}
