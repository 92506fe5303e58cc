package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// runLeader runs when this node becomes leader. It applies the entries of earlier terms, assigns a cluster ID if there
// is none, and then runs the leader's background loops until ctx is done.
func (rn *raftNode) runLeader(ctx context.Context) {
	if !rn.retryInitStep(ctx, rn.awaitEarlierTermsApplied) || !rn.retryInitStep(ctx, rn.ensureClusterID) {
		return
	}

	if err := rn.updateOwnAddress(ctx); err != nil { // autopilot retries this
		rn.store.log().Warn("the address of this leader is not known to its cluster yet", zap.Error(err))
	}
	if rn.store.cfg.noBackgroundTasks {
		return
	}

	var wg sync.WaitGroup
	for _, task := range rn.leaderTasks() {
		wg.Go(func() { task(ctx) })
	}
	wg.Wait()
}

// retryInitStep runs a step of a new leader's initialization, with growing pauses, until it succeeds. It returns false
// if ctx is done first.
func (rn *raftNode) retryInitStep(ctx context.Context, step func(context.Context) error) bool {
	for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
		err := step(ctx)
		if err == nil {
			return true
		}
		if !sleepUnlessDone(ctx, pause) {
			return false
		}
		rn.store.log().Warn("leader initialization failed; retrying", zap.Error(err))
	}
}

// awaitEarlierTermsApplied waits until all entries of earlier terms are applied here.
func (rn *raftNode) awaitEarlierTermsApplied(ctx context.Context) error {
	term := rn.raft.CurrentTerm()
	if rn.settledTerm.Load() == term {
		return nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, rn.store.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	if err := rn.barrier(ctx); err != nil {
		return fmt.Errorf("apply the log: %w", err)
	}

	if rn.raft.CurrentTerm() == term {
		rn.settledTerm.Store(term) // all entries before this term are applied
		rn.readyOnce.Do(func() { close(rn.readyAsLeader) })
	}
	return nil
}

// ensureClusterID assigns the cluster an ID if it has none yet; see [store.proposeFirstCommand].
func (rn *raftNode) ensureClusterID(ctx context.Context) error {
	if rn.store.db.ClusterID() != "" {
		return nil
	}
	return rn.store.proposeFirstCommand(ctx)
}

// updateOwnAddress writes this leader's advertised address to the raft configuration if it differs. For example, a
// formerly standalone node is still listed with the placeholder [standaloneAddress].
func (rn *raftNode) updateOwnAddress(context.Context) error {
	if !rn.hasClusterPort {
		return nil
	}
	for _, server := range rn.servers() {
		if server.ID == rn.store.id() && server.Suffrage == raft.Voter && server.Address != rn.address {
			return rn.awaitFuture(rn.raft.AddVoter(server.ID, rn.address, 0, rn.store.cfg.timing.proposeTimeout))
		}
	}
	return nil
}

// stepDown gives leadership to another voter, if this node is the leader and another voter exists.
func (rn *raftNode) stepDown(ctx context.Context) error {
	if rn.raft.State() != raft.Leader || rn.store.isSoleVoter(raft.Configuration{Servers: rn.servers()}) {
		return nil
	}

	rn.transferring.Store(true)
	defer rn.transferring.Store(false)

	done := make(chan error, 1)
	go func() { done <- rn.awaitFuture(rn.transferToAny(ctx)) }() // bounded by the election timeout
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// transferToAny starts a leadership transfer to a healthy voter. Raft's own choice is only the fallback: it compares
// log positions, so in an idle cluster it may choose a voter that is down.
func (rn *raftNode) transferToAny(ctx context.Context) raft.Future {
	if next, found := rn.findSuccessor(ctx); found {
		return rn.raft.LeadershipTransferToServer(next.ID, next.Address)
	}
	return rn.raft.LeadershipTransfer()
}

// successorWait bounds the search for a successor, and leaves most of transferTimeout for the transfer.
const successorWait = 500 * time.Millisecond

// findSuccessor returns the first other voter to report that it has all committed entries and can lead.
func (rn *raftNode) findSuccessor(ctx context.Context) (successor raft.Server, found bool) {
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()

	members := rn.store.membership
	voters := votersOf(rn.servers())
	committed := rn.raft.CommitIndex()

	healthy := make(chan raft.Server, len(voters))
	var wg sync.WaitGroup
	for _, voter := range voters {
		if voter.ID == rn.store.id() {
			continue
		}
		wg.Go(func() {
			info, err := members.queryServer(ctx, members.lastKnownAddress(voter))
			followsThisNode := err == nil && info.ID == string(voter.ID) && info.Leader == string(rn.store.id())
			canLead := followsThisNode && info.canStoreEntries() && !info.Edge
			if canLead && info.Last >= committed { // Last is the last index of its log
				healthy <- voter
				cancel() // one is enough, so end the other queries
			}
		})
	}

	wg.Wait()
	close(healthy)
	successor, found = <-healthy
	return successor, found
}

// runUnlessStopping runs f, which submits work to raft. During shutdown it skips f and returns false, because raft
// never resolves futures that are still queued when it stops.
func (rn *raftNode) runUnlessStopping(f func()) bool {
	rn.submitMu.RLock()
	defer rn.submitMu.RUnlock()
	if rn.stopping.Load() {
		return false
	}
	f()
	return true
}
