package raftstorage

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// submit submits one command to raft, without retrying, and waits for its outcome. entries holds the command's log
// entries in order; a large command has several (see [state.SplitIntoEntries]).
func (rn *raftNode) submit(ctx context.Context, entries [][]byte) (outcome state.Outcome, err error) {
	// Waiting for the outcome delays a shutdown too. Otherwise rn.ctx could be canceled after raft has responded but
	// before this goroutine has read the response, and a known outcome would be reported as unknown.
	if !rn.runUnlessStopping(func() { outcome, err = rn.apply(ctx, entries) }) {
		return state.Outcome{}, raft.ErrNotLeader
	}
	return outcome, err
}

// apply passes a command's entries to raft, and waits until the last one is applied, raft stops or ctx is done.
func (rn *raftNode) apply(ctx context.Context, entries [][]byte) (state.Outcome, error) {
	type result struct {
		outcome state.Outcome
		err     error
	}
	done := make(chan result, 1)

	futures := make([]raft.ApplyFuture, len(entries))
	deadline, _ := ctx.Deadline() // store.propose always sets a deadline
	for i, e := range entries {
		futures[i] = rn.raft.Apply(e, max(time.Until(deadline), time.Millisecond)) // a timeout of 0 would wait forever
	}

	go func() {
		outcome, err := rn.awaitOutcome(futures)
		done <- result{outcome: outcome, err: err}
	}()

	select {
	case res := <-done:
		rn.restartIfTransferStuck(res.err)
		return res.outcome, res.err
	case <-rn.ctx.Done():
		return state.Outcome{}, raft.ErrRaftShutdown
	case <-ctx.Done():
		return state.Outcome{}, context.Cause(ctx)
	}
}

// awaitOutcome waits for the entries of a command in order. The command's outcome is the response to its last entry. It
// stops at the first error, and returns that with the last response so far.
func (rn *raftNode) awaitOutcome(futures []raft.ApplyFuture) (state.Outcome, error) {
	var outcome state.Outcome
	for _, f := range futures {
		if err := rn.awaitFuture(f); err != nil {
			return outcome, err
		}
		outcome, _ = f.Response().(state.Outcome)
	}
	return outcome, nil
}

// restartIfTransferStuck is called with the result of each proposal. A leadership transfer can hang forever, so it
// restarts raft once proposals have failed with ErrLeadershipTransferInProgress for three election timeouts.
func (rn *raftNode) restartIfTransferStuck(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		rn.stuckSince.Store(nil)
		return
	}

	now := time.Now()
	since := rn.stuckSince.Load()
	if since == nil {
		rn.stuckSince.Store(&now)
		return
	}
	if now.Sub(*since) < 3*rn.store.cfg.timing.electionTimeout {
		return
	}

	if rn.restarting.CompareAndSwap(false, true) {
		rn.store.log().Error("leadership transfer is stuck; restarting raft")
		go rn.store.restartStuckRaft() // not tracked in rn.wg, because the restart waits for rn.wg
	}
}

func (s *store) restartStuckRaft() {
	if err := s.restartRaft(func() error { return nil }); err != nil && !s.stopped() {
		s.log().Error("restart raft", zap.Error(err))
	}
}
