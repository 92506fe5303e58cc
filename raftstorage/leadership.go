package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leader identifies the current leader as this node sees it. The zero value means that none is known.
type leader struct {
	isSelf  bool
	term    uint64 // set only if this node is the leader
	id      raft.ServerID
	address string // empty if this node is the leader
}

func (l leader) known() bool { return l.isSelf || l.id != "" }

// leadership tracks the current leader and notifies waiters of changes.
type leadership struct {
	mu      sync.Mutex
	current leader
	changed chan struct{} // created by get; closed and set to nil when the leader changes
	ended   bool
	target  catchUpTarget
}

// wakeWaitersForShutdown records that the node is closing, and wakes all waiters.
func (l *leadership) wakeWaitersForShutdown() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func (l *leadership) hasEnded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

// set records the current leader. If that is a change, it resets the catch-up target and wakes all waiters.
func (l *leadership) set(current leader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if current == l.current {
		return
	}

	l.current = current
	l.target = catchUpTarget{}
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// get returns the current leader and a channel that is closed when it changes.
func (l *leadership) get() (leader, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.current, l.changed
}

// wait blocks until a leader is known, ctx is done or this node is closed.
func (l *leadership) wait(ctx context.Context) (leader, error) {
	for {
		current, changed := l.get()
		if current.known() {
			return current, nil
		}
		if l.hasEnded() {
			return leader{}, ErrClosed
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return leader{}, fmt.Errorf("wait for a leader: %w", context.Cause(ctx))
		}
	}
}

// errDeposed cancels a call to a server that is no longer the known leader.
var errDeposed = errors.New("leadership lost")

// untilDeposed returns a context that is canceled, with the cause errDeposed, once the given leader is no longer the
// current one. Without it, an RPC to an unreachable leader would keep waiting long after a new election.
func (l *leadership) untilDeposed(ctx context.Context, expected leader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	current, changed := l.get()
	if current != expected {
		cancel(errDeposed)
	}

	go func() {
		select {
		case <-changed:
			cancel(errDeposed)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// waitForChange pauses between retries. It returns as soon as the current leader differs from the given one, the
// timeout passes, or ctx is done.
func (l *leadership) waitForChange(ctx context.Context, previous leader, timeout time.Duration) {
	current, changed := l.get()
	if current != previous {
		return
	}

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// Role is a node's Raft state.
type Role string

// The roles of nodes.
const (
	Leader    Role = "leader"
	Follower  Role = "follower"
	Candidate Role = "candidate"
)

func roleOf(state raft.RaftState) Role {
	switch state {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	default:
		return Follower
	}
}
