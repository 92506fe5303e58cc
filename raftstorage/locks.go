package raftstorage

import (
	"context"
	"errors"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/lock"
)

// Lock is a lock that this node holds. Its methods may be called from several goroutines.
type Lock = lock.Lock

// ErrUnlocked is the context cause of a released lock. Any other cause means that the lock was lost.
var ErrUnlocked = lock.ErrUnlocked

// Lock blocks until the caller holds the named lock. The lock is exclusive across the cluster, including other callers
// on this node, which acquire it in FIFO order.
//
// The error is that of ctx, or a *[resource.Error]: no_leader if there is no leader for 5 s.
func (n *Node) Lock(ctx context.Context, name string) (*Lock, error) {
	s, err := n.currentStore()
	if err != nil {
		return nil, err
	}
	return s.locks.Acquire(ctx, name, true) // wait until it is free
}

// TryLock is like Lock but returns nil if the lock is already held.
func (n *Node) TryLock(ctx context.Context, name string) (*Lock, error) {
	s, err := n.currentStore()
	if err != nil {
		return nil, err
	}
	return s.locks.Acquire(ctx, name, false) // do not wait
}

// Once elects one caller in the cluster to run a job. slot identifies one run of the job, such as its scheduled time.
// Once returns true for one call, and never again for that slot or one that sorts before it. Slots are compared as
// strings; RFC 3339 times in UTC, truncated to the job's period, work well.
//
// After an error, the slot may have been assigned to this caller anyway. No node runs the job then, so the next run
// must make up for essential work. The error codes are no_leader, outcome_unknown and bad_request.
func (n *Node) Once(ctx context.Context, job, slot string) (bool, error) {
	s, err := n.currentStore()
	if err != nil {
		return false, err
	}
	return s.locks.Once(ctx, job, slot)
}

// OnceUpTo is like [Node.Once], but disregards an assigned slot that sorts after latest. If slots are times, that keeps
// a node whose clock was ahead from blocking the job.
func (n *Node) OnceUpTo(ctx context.Context, job, slot, latest string) (bool, error) {
	s, err := n.currentStore()
	if err != nil {
		return false, err
	}
	return s.locks.OnceUpTo(ctx, job, slot, latest)
}

// LastRun returns the last slot that [Node.Once] assigned for a job and the ID of the server that got it, according to
// the local state. Both are empty if there is none.
func (n *Node) LastRun(job string) (slot, server string, err error) {
	s, err := n.currentStore()
	if err != nil {
		return "", "", err
	}
	return s.locks.LastRun(job)
}

// startLocking starts the lock manager, which also releases the locks that this node held before it restarted. The node
// opens no lock session until it first takes a lock.
func (s *store) startLocking() {
	timing := lock.DefaultTiming()
	if s.cfg.locks != nil {
		timing = s.cfg.locks
	}

	s.locks = lock.New(storeLocks{s}, func() string { return string(s.id()) }, *timing, closedError())
	s.locks.ReleaseFromBeforeRestart()
	s.wg.Go(func() { s.locks.ExpireSessions(s.stop) })
}

// storeLocks adapts a store to [lock.Group].
type storeLocks struct{ s *store }

var _ lock.Group = storeLocks{}

func (g storeLocks) CommitOps(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	return g.s.propose(ctx, state.Command{Ops: ops})
}

// CatchUp waits until this node has applied everything that is committed.
func (g storeLocks) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, g.s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	if err := g.s.awaitLeaderCommits(ctx); err != nil {
		return barrierError(err)
	}
	return nil
}

func (g storeLocks) Database() *state.DB { return g.s.db }

func (g storeLocks) Leads() bool {
	l, _ := g.s.leadership.get()
	return l.isSelf
}
