package raftstorage

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Barrier waits until this node has applied every entry that was committed before the call. The error has the code
// no_leader if that cannot be confirmed within 10 s or before ctx is done.
func (n *Node) Barrier(ctx context.Context) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()

	err = s.awaitLeaderCommits(ctx)
	switch {
	case err == nil:
		return nil
	case s.stopped():
		return closedError()
	}
	return barrierError(err)
}

// awaitLeaderCommits asks the leader for the index of the last committed change, and waits until this node has applied
// it.
func (s *store) awaitLeaderCommits(ctx context.Context) error {
	var response commitResponse
	if err := s.rpc.callLeader(ctx, "barrier", nil, &response); err != nil {
		return err
	}
	return s.db.Wait(ctx, response.Index)
}

// commitResponse is the leader's response to a barrier or propose RPC. Index is the committed log index that the
// calling node must wait for.
type commitResponse struct {
	Index uint64 `json:"index"`
	// Counted holds the new contents of each document that a forwarded command incremented. The key is the position of
	// the operation in the command.
	Counted map[int][]byte `json:"counted,omitempty"`
}

// serveBarrier responds with the log index that the calling node must apply to be up to date; see [raftNode.readIndex].
// It fails unless this node is the leader.
func (s *store) serveBarrier(ctx context.Context, _ peer.Identity, _ *http.Request) (any, error) {
	rn := s.raftNode.Load()
	if rn == nil || rn.transferring.Load() || rn.raft.State() != raft.Leader {
		return nil, notLeader()
	}

	index, err := rn.readIndex(ctx)
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) ||
		errors.Is(err, raft.ErrRaftShutdown) {
		return nil, notLeader()
	}
	return commitResponse{Index: index}, err
}

// readIndex returns an index that covers everything committed before the call, and waits until this leader has applied
// it. A standalone node appends a barrier entry, which also proves that its disk works. A cluster member instead
// confirms its leadership with a quorum.
func (rn *raftNode) readIndex(ctx context.Context) (uint64, error) {
	if !rn.hasClusterPort {
		if err := rn.barrier(ctx); err != nil {
			return 0, err
		}
		return rn.store.db.AppliedIndex(), nil
	}

	term := rn.raft.CurrentTerm()
	if err := rn.awaitEarlierTermsApplied(ctx); err != nil {
		return 0, err
	}

	// The commit index is valid only if this node is still the leader after reading it.
	committed := rn.raft.CommitIndex()
	if err := rn.confirmLeadership(ctx); err != nil {
		return 0, err
	}

	// Leadership must not have changed hands in between. settledTerm is the last term in which this node, as leader,
	// had applied all entries of earlier terms.
	if rn.raft.CurrentTerm() != term || rn.settledTerm.Load() != term {
		return 0, raft.ErrNotLeader
	}

	index, err := rn.lastFSMIndex(committed)
	if err != nil {
		return 0, err
	}
	return index, rn.store.db.Wait(ctx, index)
}

// confirmLeadership waits until a quorum has confirmed that this node is the leader, or until ctx is done.
func (rn *raftNode) confirmLeadership(ctx context.Context) error {
	verified := make(chan error, 1)
	go func() { verified <- rn.awaitFuture(rn.raft.VerifyLeader()) }()
	select {
	case err := <-verified:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// lastFSMIndex returns the index of the last entry, at or before index, that raft passes to the FSM. Raft's internal
// entries are never passed on, so waiting for one to be applied could block forever.
func (rn *raftNode) lastFSMIndex(index uint64) (uint64, error) {
	for ; index > rn.store.db.AppliedIndex(); index-- {
		var entry raft.Log
		if err := rn.retryingLog.GetLog(index, &entry); err != nil {
			if errors.Is(err, raft.ErrLogNotFound) {
				continue
			}
			return 0, err
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			break
		}
	}
	return index, nil
}

// barrier waits until the whole log is applied or ctx is done.
func (rn *raftNode) barrier(ctx context.Context) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(rn.store.cfg.timing.proposeTimeout)
	}

	// Raft's timeout covers only enqueuing the barrier. The wait for the result, which can hang on a failing disk, is
	// bounded below.
	var future raft.Future
	if !rn.runUnlessStopping(func() { future = rn.raft.Barrier(max(time.Until(deadline), time.Millisecond)) }) {
		return raft.ErrNotLeader
	}

	applied := make(chan error, 1)
	go func() { applied <- rn.awaitFuture(future) }()
	select {
	case err := <-applied:
		return err
	case <-rn.ctx.Done():
		return raft.ErrRaftShutdown
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func barrierError(err error) error {
	return &resource.Error{Code: resource.NoLeader, Message: "there is no leader to confirm the commit index", Err: err}
}

// Leads reports whether this node is the leader.
func (n *Node) Leads() bool {
	s, err := n.currentStore()
	if err != nil {
		return false
	}
	l, _ := s.leadership.get()
	return l.isSelf
}

// Follows reports whether this node knows another node to be the leader.
func (n *Node) Follows() bool {
	s, err := n.currentStore()
	if err != nil {
		return false
	}
	l, _ := s.leadership.get()
	return l.known() && !l.isSelf
}
