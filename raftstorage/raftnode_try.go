package raftstorage

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// try submits one command to raft, without retrying, and waits for its outcome. entries holds the command's log entries
// in order; a large command has several (see [state.Split]).
func (m *raftNode) try(ctx context.Context, entries [][]byte) (outcome state.Outcome, err error) {
	// Waiting for the outcome delays a shutdown too. Otherwise m.ctx could be canceled after raft has responded but
	// before this goroutine has read the response, and a known outcome would be reported as unknown.
	if !m.unlessStopping(func() { outcome, err = m.apply(ctx, entries) }) {
		return state.Outcome{}, raft.ErrNotLeader
	}
	return outcome, err
}

// apply does the work of [raftNode.try].
func (m *raftNode) apply(ctx context.Context, entries [][]byte) (state.Outcome, error) {
	type answer struct {
		outcome state.Outcome
		err     error
	}
	answered := make(chan answer, 1)
	futures := make([]raft.ApplyFuture, len(entries))
	deadline, _ := ctx.Deadline() // store.propose always sets a deadline
	for i, e := range entries {
		futures[i] = m.raft.Apply(e, max(time.Until(deadline), time.Millisecond))
	}
	go func() {
		var a answer
		for _, f := range futures {
			a.err = m.result(f)
			if a.err != nil {
				break
			}
			a.outcome, _ = f.Response().(state.Outcome)
		}
		answered <- a
	}()
	select {
	case a := <-answered:
		m.stuck(a.err)
		return a.outcome, a.err
	case <-m.ctx.Done():
		return state.Outcome{}, raft.ErrRaftShutdown
	case <-ctx.Done():
		return state.Outcome{}, context.Cause(ctx)
	}
}

// stuck is called with the result of each proposal. A leadership transfer can hang forever, so stuck restarts raft once
// proposals have failed with ErrLeadershipTransferInProgress for three election timeouts.
func (m *raftNode) stuck(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		m.stuckSince.Store(nil)
		return
	}
	now := time.Now()
	since := m.stuckSince.Load()
	if since == nil {
		m.stuckSince.Store(&now)
		return
	}
	if now.Sub(*since) < 3*m.s.cfg.timing.election {
		return
	}
	if m.restarting.CompareAndSwap(false, true) {
		m.s.log().Error("leadership transfer is stuck; restarting raft")
		go m.s.restartStuck() // not tracked in m.wg, because the restart waits for m.wg
	}
}

func (s *store) restartStuck() {
	if err := s.restart(func() error { return nil }); err != nil && !s.stopped() {
		s.log().Error("restart raft", zap.Error(err))
	}
}
