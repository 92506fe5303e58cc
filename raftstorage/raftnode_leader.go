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
func (m *raftNode) runLeader(ctx context.Context) {
	for _, step := range []func(context.Context) error{m.settle, m.nameCluster} {
		for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
			err := step(ctx)
			if err == nil {
				break
			}
			if !sleep(ctx, pause) {
				return
			}
			m.s.log().Warn("leader initialization failed; retrying", zap.Error(err))
		}
	}
	if err := m.correctAddress(ctx); err != nil { // autopilot retries this
		m.s.log().Warn("the address of this leader is not known to its cluster yet", zap.Error(err))
	}
	if m.s.cfg.manual {
		return
	}
	var all sync.WaitGroup
	for _, duty := range m.duties() {
		all.Go(func() { duty(ctx) })
	}
	all.Wait()
}

// settle waits until all entries of earlier terms are applied here.
func (m *raftNode) settle(ctx context.Context) error {
	term := m.raft.CurrentTerm()
	if m.settled.Load() == term {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, m.s.cfg.timing.propose, errors.New("timed out"))
	defer cancel()
	if err := m.barrier(ctx); err != nil {
		return fmt.Errorf("apply the log: %w", err)
	}
	if m.raft.CurrentTerm() == term {
		m.settled.Store(term)
		m.readyOnce.Do(func() { close(m.ready) })
	}
	return nil
}

// nameCluster assigns the cluster an ID if it has none yet; see [store.firstCommand].
func (m *raftNode) nameCluster(ctx context.Context) error {
	if m.s.db.ClusterID() != "" {
		return nil
	}
	return m.s.firstCommand(ctx)
}

// correctAddress writes this leader's advertised address to the raft configuration if it differs. For example, a
// formerly standalone node is still listed with the placeholder [localAddress].
func (m *raftNode) correctAddress(context.Context) error {
	if !m.networked {
		return nil
	}
	for _, server := range m.servers() {
		if server.ID == m.s.id() && server.Suffrage == raft.Voter && server.Address != m.address {
			return m.result(m.raft.AddVoter(server.ID, m.address, 0, m.s.cfg.timing.propose))
		}
	}
	return nil
}

// stepDown gives leadership to another voter, if this node is the leader and another voter exists.
func (m *raftNode) stepDown(ctx context.Context) error {
	if m.raft.State() != raft.Leader || m.s.soleVoter(raft.Configuration{Servers: m.servers()}) {
		return nil
	}
	m.transferring.Store(true)
	defer m.transferring.Store(false)
	given := make(chan error, 1)
	go func() { given <- m.result(m.transferToAny(ctx)) }() // bounded by the election timeout
	select {
	case err := <-given:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// transferToAny starts a leadership transfer to a healthy voter. Raft's own choice is only the fallback: it compares
// log positions, so in an idle cluster it may choose a voter that is down.
func (m *raftNode) transferToAny(ctx context.Context) raft.Future {
	if next, found := m.successor(ctx); found {
		return m.raft.LeadershipTransferToServer(next.ID, next.Address)
	}
	return m.raft.LeadershipTransfer()
}

// successorWait bounds the search for a successor, and leaves most of transferTime for the transfer.
const successorWait = 500 * time.Millisecond

// successor returns the first other voter to report that it has all committed entries and can lead.
func (m *raftNode) successor(ctx context.Context) (next raft.Server, found bool) {
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	ms, voters, committed := m.s.membership, votersOf(m.servers()), m.raft.CommitIndex()
	healthy := make(chan raft.Server, len(voters))
	var wg sync.WaitGroup
	for _, voter := range voters {
		if voter.ID == m.s.id() {
			continue
		}
		wg.Go(func() {
			g, err := ms.ask(ctx, ms.whereIs(voter))
			followsUs := err == nil && g.ID == string(voter.ID) && g.Leader == string(m.s.id())
			canLead := followsUs && g.storesEntries() && !g.Edge
			if canLead && g.Last >= committed {
				healthy <- voter
				cancel()
			}
		})
	}
	wg.Wait()
	close(healthy)
	next, found = <-healthy
	return next, found
}

// unlessStopping runs f, which submits work to raft. During shutdown it skips f and returns false, because raft never
// resolves futures that are still queued when it stops.
func (m *raftNode) unlessStopping(f func()) bool {
	m.handing.RLock()
	defer m.handing.RUnlock()
	if m.ending.Load() {
		return false
	}
	f()
	return true
}
