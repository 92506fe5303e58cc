package raftstorage

import (
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// A node never serves an older state than it has served before. It records the commit index before it applies an entry,
// and replays the log up to that index when it opens, so it needs no leader after a power cut.

// persistCommitIndex durably records that index is committed, so that a replay after a crash reaches it. A sole voter
// records nothing, because its whole log is committed.
func (rn *raftNode) persistCommitIndex(index uint64) error {
	if recorded, _ := rn.store.commitIndex.Get(); index <= recorded {
		return nil
	}

	// Raft can apply entries before rn.raft is set. Read that field only once rn is stored in rn.store.raftNode, which
	// happens afterward.
	if rn.store.raftNode.Load() == rn {
		if rn.store.isSoleVoter(raft.Configuration{Servers: rn.servers()}) {
			return nil
		}
		index = max(index, rn.raft.CommitIndex()) // saves an fsync for each committed batch that is still queued
	}
	return rn.store.commitIndex.Advance(index)
}

// markRebuilding writes a marker file before the state is rebuilt. If the rebuild is interrupted, the marker tells the
// next start that the state is outdated.
func (d *data) markRebuilding() error {
	const sync = true
	if err := atomicfile.Write(d.cfg.path(rebuildingFile), nil, sync); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// replayCommitted applies the committed entries that the state lacks, before raft starts. An entry is known to be
// committed if the recorded commit index covers it, or if this server was the only voter at that entry.
//
// If the state is being rebuilt and cannot be brought up to a known commit index, it may lack changes that this node
// served earlier. The marker catchingUpFile or rebuildingFile then stays on disk, so that nothing is served until the
// node has caught up with a leader.
func (d *data) replayCommitted() error {
	_, lastIndex, err := d.logBounds()
	if err != nil {
		return err
	}
	lastIndex = max(lastIndex, d.snapshotStats.snapshotIndex.Load())

	soleVoterIndex, err := d.lastAsSoleVoter(lastIndex)
	if err != nil {
		return err
	}

	recordedCommit, hasRecordedCommit, err := d.usableCommitIndex(lastIndex)
	if err != nil {
		return err
	}
	// The state is being rebuilt, but it is unknown how much of the log it must include.
	if !hasRecordedCommit && soleVoterIndex < lastIndex && d.hasMarker(rebuildingFile) {
		return d.markCatchingUpAfterRebuild()
	}

	committed := max(soleVoterIndex, recordedCommit)
	err = d.applyLog(committed, applyBatchSize)
	if state.IsDiskFull(err) {
		// A full disk has only the space that the discarded state took. A transaction needs room for a copy of each
		// page that it changes, so smaller ones may still fit.
		err = d.applyLog(committed, 1)
	}
	if err != nil {
		d.log().Error("failed to apply the committed log entries", zap.Error(err))
		return nil // not fatal: raft delivers the entries again once it runs
	}

	// The replay has reached the recorded commit index. If that is the last entry, the state is no longer behind the
	// log.
	d.behindAtStart = d.behindAtStart && recordedCommit < lastIndex
	// Earlier releases did not write the commit index, so record at least the applied index.
	if err := d.commitIndex.Advance(d.db.AppliedIndex()); err != nil && !state.IsDiskFull(err) {
		return err
	}
	return atomicfile.Remove(d.cfg.path(rebuildingFile))
}

// usableCommitIndex returns the recorded commit index, and whether there is one. An index beyond lastIndex means that
// the log or a snapshot has lost entries, so it is reset and counts as none.
func (d *data) usableCommitIndex(lastIndex uint64) (index uint64, ok bool, err error) {
	index, ok = d.commitIndex.Get()
	if index > lastIndex {
		return 0, false, d.commitIndex.Reset()
	}
	return index, ok, nil
}

// markCatchingUpAfterRebuild replaces the marker rebuildingFile with catchingUpFile, and logs why.
func (d *data) markCatchingUpAfterRebuild() error {
	d.log().Error(
		"the commit index is missing or does not match the log; serving nothing until this node has caught up with a leader",
		zap.String("file", d.cfg.path(disk.CommitFile)),
	)
	renameErr := os.Rename(d.cfg.path(rebuildingFile), d.cfg.path(catchingUpFile))
	return errors.Join(renameErr, atomicfile.SyncDir(d.cfg.Dir))
}

// lastAsSoleVoter returns the highest log index, at most last, at which this server was the only voter. It returns 0 if
// there is none. Entries up to that index are committed, because no other server can have overwritten them.
func (d *data) lastAsSoleVoter(last uint64) (index uint64, err error) {
	snaps, err := d.snaps.List()
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}

	snapshotIndex := d.snapshotStats.snapshotIndex.Load()
	isSoleVoter := len(snaps) > 0 && d.isSoleVoter(snaps[0].Configuration) // the newest snapshot comes first
	if isSoleVoter {
		index = snapshotIndex
	}

	err = disk.CatchPanic(func() error { // raft panics on a configuration that it cannot decode
		for i := snapshotIndex + 1; i <= last; i++ {
			var entry raft.Log
			if err := d.retryingLog.GetLog(i, &entry); err != nil {
				return err
			}
			if entry.Type == raft.LogConfiguration {
				isSoleVoter = d.isSoleVoter(raft.DecodeConfiguration(entry.Data))
			}
			if isSoleVoter {
				index = i
			}
		}
		return nil
	})
	if err != nil {
		return 0, d.cfg.dir().DamagedLogError(err)
	}
	return index, nil
}

// applyLog applies the command and configuration entries up to the index last. Like raft, it skips other entry types.
func (d *data) applyLog(last uint64, batchSize int) error {
	var batch []state.Entry
	for i := max(d.db.AppliedIndex(), d.snapshotStats.snapshotIndex.Load()) + 1; i <= last; i++ {
		var entry raft.Log
		if err := d.retryingLog.GetLog(i, &entry); err != nil {
			return fmt.Errorf("read log: %w", err)
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			batch = append(batch, entryOf(&entry))
		}
		if len(batch) == 0 || (len(batch) < batchSize && i < last) {
			continue // wait for a full batch, or for the last entry
		}

		// Checking the last outcome is enough: a failure of this node, such as a disk error, also fails all later
		// entries of the batch.
		outcomes := d.db.Apply(batch)
		if err := outcomes[len(batch)-1].Err; isLocalFailure(err) {
			return err
		}
		batch = nil
	}
	return nil
}

// hasMarker reports whether the named marker file exists. If that cannot be determined, it returns true.
func (d *data) hasMarker(name string) bool {
	_, err := os.Stat(d.cfg.path(name))
	return !errors.Is(err, os.ErrNotExist)
}
