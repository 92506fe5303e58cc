package raftstorage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// fsm is what raft applies committed entries to. It has no state of its own.
type fsm struct{ node *raftNode }

var _ raft.BatchingFSM = (*fsm)(nil)

// Apply implements raft.FSM.
func (f *fsm) Apply(entry *raft.Log) any { return f.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch implements raft.BatchingFSM. It blocks until the batch is applied, the state halts, or raft shuts down,
// because raft never redelivers an entry. During shutdown raft delivers some queued batches and skips others, so
// nothing is applied once shutdown begins. Applying only some batches would leave a permanent gap in the state.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	entries := make([]state.Entry, len(logs))
	for i, l := range logs {
		entries[i] = entryOf(l)
	}

	began := time.Now()
	defer func() { f.node.store.cfg.Applied(time.Since(began)) }() // a callback that takes the duration
	// The state halts, and stays read-only, at an entry that this version of the program does not understand.
	haltedBefore := f.node.store.db.HaltErr() != nil
	outcomes := f.applyWithRetries(entries)
	if err := f.node.store.db.HaltErr(); err != nil && !haltedBefore {
		f.node.store.log().Error(
			"this node is read-only from now on and needs a newer version of the program", zap.Error(err),
		)
	}
	f.node.store.syncClusterIDFile()
	f.node.store.syncRequiredLevel()

	// Raft panics unless there is one result for each entry. Entries that were not applied get ErrClosed.
	results := make([]any, len(logs))
	for i := range results {
		if i < len(outcomes) {
			results[i] = outcomes[i]
		} else {
			results[i] = state.Outcome{Index: logs[i].Index, Err: state.ErrClosed}
		}
	}
	return results
}

// applyWithRetries applies entries, and retries for as long as the storage fails. It returns their outcomes, which are
// fewer than the entries if shutdown has begun.
func (f *fsm) applyWithRetries(entries []state.Entry) []state.Outcome {
	var outcomes []state.Outcome
	f.node.retryingLog.RetryUntilSuccess("write state", func() error {
		if f.node.ctx.Err() != nil {
			return nil // shutdown has begun
		}
		if err := f.node.persistCommitIndex(entries[len(entries)-1].Index); err != nil {
			return err
		}
		if err := f.applySkippedCommands(entries[0].Index); err != nil {
			return err
		}

		// A retry resumes after the entries that already have an outcome.
		for _, outcome := range f.node.store.db.Apply(entries[len(outcomes):]) {
			if storageErr, ok := errors.AsType[*state.StorageError](outcome.Err); ok {
				// The rest of the batch has failed too. The storage counts as failing until a retry succeeds.
				f.node.retryingLog.SetStateBlocked(true)
				return storageErr
			}
			outcomes = append(outcomes, outcome)
		}
		return nil
	})
	f.node.retryingLog.SetStateBlocked(false)
	return outcomes
}

func entryOf(l *raft.Log) state.Entry {
	return state.Entry{Index: l.Index, Term: l.Term, Data: l.Data, NoOp: l.Type != raft.LogCommand}
}

// Snapshot implements raft.FSM. It returns an error during a storage failure, because the data directory may have been
// deleted. Writing a snapshot would recreate the directory, and the next start would find a snapshot without a log.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.node.ctx.Err() != nil {
		// Entries are not applied during shutdown, but raft would still count them as part of the snapshot.
		return nil, ErrClosed
	}
	if err := f.node.store.storageFailure(); err != nil {
		return nil, err
	}

	snap, err := f.node.store.db.BeginSnapshot()
	if err != nil {
		return nil, err
	}
	return &fsmSnapshot{f.node, snap}, nil
}

// Restore implements raft.FSM. Raft calls it when a leader sends a snapshot.
func (f *fsm) Restore(r io.ReadCloser) error {
	// Reading the header consumes the start of the stream, so keep a copy for db.Restore.
	var headerBytes bytes.Buffer
	header, err := state.ReadSnapshotHeader(io.TeeReader(r, &headerBytes))
	// A node that was repaired may have a newer state than the leader's snapshot. It must not move backwards.
	if err == nil && header.Index >= f.node.store.db.AppliedIndex() {
		err = f.node.store.db.Restore(io.MultiReader(&headerBytes, r))
	}

	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}

	f.node.store.snapshotStats.recordTaken(header.Index)
	f.node.store.syncClusterIDFile()
	f.node.store.syncRequiredLevel()

	// The snapshot is already durable. The commit index is advanced only so that a later loss of the snapshot is
	// detected.
	if err := f.node.store.commitIndex.Advance(f.node.store.db.AppliedIndex()); err != nil {
		f.node.store.log().Warn("failed to record an installed snapshot", zap.Error(err))
	}
	return nil
}

// fsmSnapshot is a snapshot that has yet to be persisted.
type fsmSnapshot struct {
	node *raftNode
	snap *state.Snapshot
}

// Persist implements raft.FSMSnapshot. It syncs the state to disk before closing sink. Once sink is closed, raft
// deletes old log entries, so unsynced changes could no longer be replayed from the log.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.snap.Write(&stoppableWriter{sink, s.node.ctx.Done()})
	if err == nil {
		err = s.node.store.db.Sync()
	}
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("snapshot: %w", err), sink.Cancel())
	}

	s.node.store.snapshotStats.recordTaken(s.snap.Header().Index)
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() { s.snap.Release() }

// stoppableWriter is a writer that fails with ErrClosed once stop is closed, so that a long copy cannot delay shutdown.
type stoppableWriter struct {
	w    io.Writer
	stop <-chan struct{}
}

func (w *stoppableWriter) Write(b []byte) (int, error) {
	select {
	case <-w.stop:
		return 0, ErrClosed
	default:
		return w.w.Write(b)
	}
}
