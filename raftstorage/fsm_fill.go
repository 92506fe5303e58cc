package raftstorage

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// fillBatch is how many entries fsm.fill and data.applyLog read from the log and apply at once.
const fillBatch = 64

// fill applies any commands that raft skipped between the applied index and the given index. A gap usually holds only
// raft's internal entries, but a skipped command would make this node diverge permanently. The commands are known to be
// committed, because raft has delivered a later entry.
func (f *fsm) fill(before uint64) error {
	db := f.m.s.db
	if db.Halted() != nil {
		return nil // a halted state applies nothing
	}
	var missing []state.Entry
	for i := db.Applied() + 1; i < before; i++ {
		var l raft.Log
		switch err := f.m.logs.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			if i, err = f.covered(i); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		if l.Type == raft.LogCommand {
			missing = append(missing, state.Entry{Index: l.Index, Term: l.Term, Data: l.Data})
		}
		if len(missing) == fillBatch {
			if err := f.applyMissing(missing); err != nil {
				return err
			}
			missing = nil
		}
	}
	return f.applyMissing(missing)
}

// covered handles an entry that is missing from the log. If the newest snapshot includes the entry and has been
// applied, covered returns the snapshot's last index. Otherwise it returns an error.
func (f *fsm) covered(index uint64) (uint64, error) {
	snaps, err := f.m.s.snaps.List()
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}
	if len(snaps) > 0 && snaps[0].Index >= index {
		header, err := f.m.s.snaps.Header(snaps[0].ID)
		if err != nil {
			return 0, fmt.Errorf("snapshot %s: %w", snaps[0].ID, err)
		}
		if f.m.s.db.Applied() >= header.Index {
			return snaps[0].Index, nil
		}
	}
	return 0, fmt.Errorf("entry %d is missing: the state ends at %d, and it is neither in the log nor in a snapshot; "+
		"restart this node, and if that does not help, delete its data directory and let it join again", index,
		f.m.s.db.Applied())
}

func (f *fsm) applyMissing(entries []state.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	f.m.s.log().Warn("applying log entries that were skipped",
		zap.Uint64("first", entries[0].Index), zap.Uint64("last", entries[len(entries)-1].Index))
	for _, o := range f.m.s.db.Apply(entries) {
		if storage := new(state.StorageError); errors.As(o.Err, &storage) {
			return storage
		}
	}
	return nil // other errors surface when the next entry is applied
}
