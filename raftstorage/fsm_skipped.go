package raftstorage

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// applyBatchSize is how many entries fsm.applySkippedCommands and data.applyLog read from the log and apply at once.
const applyBatchSize = 64

// applySkippedCommands applies any commands that raft skipped between the applied index and nextIndex. A gap usually
// holds only raft's internal entries, but a skipped command would make this node diverge permanently. The commands are
// known to be committed, because raft has delivered a later entry.
func (f *fsm) applySkippedCommands(nextIndex uint64) error {
	db := f.node.store.db
	if db.HaltErr() != nil {
		return nil // a halted state applies nothing
	}

	var missing []state.Entry
	for i := db.AppliedIndex() + 1; i < nextIndex; i++ {
		var entry raft.Log
		err := f.node.logs.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			// Continue after the snapshot that has replaced the entry.
			if i, err = f.skipSnapshotted(i); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}

		if entry.Type == raft.LogCommand {
			missing = append(missing, state.Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data})
		}
		if len(missing) == applyBatchSize {
			if err := f.applyMissing(missing); err != nil {
				return err
			}
			missing = nil
		}
	}
	return f.applyMissing(missing)
}

// skipSnapshotted handles an entry that is missing from the log. If the newest snapshot includes the entry and has been
// applied, it returns the snapshot's last index. Otherwise it returns an error.
func (f *fsm) skipSnapshotted(index uint64) (uint64, error) {
	snaps, err := f.node.store.snaps.List() // the newest first
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}

	if len(snaps) > 0 && snaps[0].Index >= index {
		header, err := f.node.store.snaps.Header(snaps[0].ID)
		if err != nil {
			return 0, fmt.Errorf("snapshot %s: %w", snaps[0].ID, err)
		}
		if f.node.store.db.AppliedIndex() >= header.Index {
			return snaps[0].Index, nil
		}
	}

	return 0, fmt.Errorf("entry %d is missing: the state ends at %d, and it is neither in the log nor in a snapshot; "+
		"restart this node, and if that does not help, delete its data directory and let it join again", index,
		f.node.store.db.AppliedIndex())
}

// applyMissing applies entries that raft has skipped. It returns only storage errors.
func (f *fsm) applyMissing(entries []state.Entry) error {
	if len(entries) == 0 {
		return nil
	}

	f.node.store.log().Warn("applying log entries that were skipped",
		zap.Uint64("first", entries[0].Index), zap.Uint64("last", entries[len(entries)-1].Index))

	for _, o := range f.node.store.db.Apply(entries) {
		if storageErr := new(state.StorageError); errors.As(o.Err, &storageErr) {
			return storageErr
		}
	}
	return nil // other errors surface when the next entry is applied
}
