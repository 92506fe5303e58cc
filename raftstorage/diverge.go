package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// compareStates compares hash with db's hash at index. compared is false if db has no hash for that index. diverged
// describes a mismatch, or is "".
func compareStates(db *state.DB, index uint64, hash string) (compared bool, diverged string) {
	ours, ok := db.HashAt(index)
	if !ok || ours == hash {
		return ok, ""
	}
	return true, fmt.Sprintf("at index %d the hash of the state is %s instead of %s", index, short(hash), short(ours))
}

func short(hash string) string { return hash[:min(len(hash), 12)] }

// copyPause is the minimum time between attempts to copy the leader's state, which can be large.
const copyPause = 30 * time.Second

// compared handles the result of a state comparison with the leader. diverged describes the mismatch, or is "" if the
// states match. A mismatch indicates a bug, and is repaired by copying the leader's state. Calls to compared must not
// overlap.
func (s *store) compared(ctx context.Context, diverged string) {
	if diverged == "" || s.db.Halted() != nil {
		s.diverged.Store(nil)
		return
	}
	if time.Since(s.copied) < copyPause {
		return
	}
	s.copied = time.Now()
	if s.diverged.Swap(&diverged) == nil {
		s.log().Error(
			"this node's state has diverged from the cluster; replacing it with the leader's. Please report this",
			zap.String("difference", diverged),
		)
	}
	if err := s.resync(ctx); err != nil {
		s.log().Error("failed to copy the leader's state; retrying later", zap.Error(err))
		return
	}
	s.log().Warn("this node's state matches the leader's again", zap.Uint64("index", s.db.Applied()))
	s.diverged.Store(nil)
}

// serveSnapshot streams the leader's state, including all committed entries.
func (s *store) serveSnapshot(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
	if _, err := s.serveBarrier(ctx, from, r); err != nil {
		return nil, err
	}
	snap, err := s.db.BeginSnapshot()
	if err != nil {
		return nil, err
	}
	return stream(func(w io.Writer) error {
		defer snap.Release()
		return snap.Write(w)
	}), nil
}

// stream is an RPC result that writes the response body itself, instead of being encoded as JSON.
type stream func(w io.Writer) error

// WriteTo implements [io.WriterTo]. The count is unused and always 0.
func (f stream) WriteTo(w io.Writer) (int64, error) { return 0, f(w) }

// resync replaces the local state with a copy of the leader's. This node applies no log entries meanwhile, so the local
// state cannot advance past the copy.
func (s *store) resync(ctx context.Context) error {
	s.applying.Lock()
	defer s.applying.Unlock()
	f, err := os.CreateTemp(s.cfg.Dir, "resync-*")
	if err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	defer func() { _ = errors.Join(f.Close(), os.Remove(f.Name())) }() // only a temporary file
	if err := s.rpc.callLeader(ctx, "snapshot", nil, f); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	header, err := state.VerifySnapshot(f)
	if err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	if header.Index < s.db.Applied() {
		return fmt.Errorf(
			"copy the state: the copy is at index %d, but this node is at index %d", header.Index, s.db.Applied(),
		)
	}
	// Wait for the local commit index to reach the copy's index, because the state must never be ahead of the log.
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.propose, errors.New("the log does not catch up"))
	defer cancel()
	if err := until(ctx, func() bool { return s.raftNode.Load().raft.CommitIndex() >= header.Index }); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	if err := s.commit.Advance(header.Index); err != nil {
		return err
	}
	return s.db.Restore(f)
}
