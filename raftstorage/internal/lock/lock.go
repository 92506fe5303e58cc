package lock

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxLockName bounds the name of a lock, in bytes.
const maxLockName = 1 << 10

// ErrUnlocked is the context cause of a released lock. Any other cause means that the lock was lost.
var ErrUnlocked = errors.New("the lock was released")

// Lock is a lock that this node holds. Its methods may be called from several goroutines.
type Lock struct {
	// Name is the name of the lock.
	Name string
	// Token is a fencing token that increases with each holder; see [Lock.Fence].
	Token uint64

	manager   *Manager
	session   *session
	attemptID string
	ctx       context.Context
	cancel    context.CancelCauseFunc

	ticket    *ticket
	leaveOnce sync.Once

	mu       sync.Mutex
	unlocked bool
}

// Context is canceled when the lock is released or lost. The lock is lost when the store is closed, or when the leader
// has been unreachable for 18 s. Other nodes can take the lock 2 s after that timeout.
//
// The timer stops while a machine is suspended. After a resume, the context can stay active for up to 18 s, even if
// another node has held the lock for hours. Protect work that must not happen twice with [Lock.Fence], not with this
// context.
func (l *Lock) Context() context.Context { return l.ctx }

// Fence returns an operation that makes a command fail with the code precondition_failed unless l is still held.
func (l *Lock) Fence() state.Op {
	return state.Require(Key(l.Name), state.Condition{Mode: state.AtVersion, Version: l.Token})
}

// Unlock releases the lock. A lost or already released lock is not an error. After an error (usually no_leader) this
// node keeps retrying in the background.
func (l *Lock) Unlock(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unlocked || l.ctx.Err() != nil {
		return nil
	}

	l.unlocked = true
	_, err := l.manager.group.CommitOps(ctx, state.Delete(Key(l.Name), l.Fence().If))
	if isStaleStateError(err) || l.ctx.Err() != nil {
		err = nil // the lock is gone already
	}
	if err != nil {
		l.session.markPossiblyOrphaned(l.attemptID, l.Name) // so that the next renewal of the session releases it
		err = fmt.Errorf("unlock %s: %w", l.Name, err)
	}

	l.session.unmarkInUse(l.attemptID)
	l.cancel(ErrUnlocked)
	l.releaseSessionAndTurn()
	return err
}

// releaseSessionAndTurn releases l's reference to its session, and lets the next waiter on this node try to acquire the
// lock.
func (l *Lock) releaseSessionAndTurn() {
	l.leaveOnce.Do(func() {
		l.session.release()
		l.manager.dequeue(l.Name, l.ticket)
	})
}

// holder is the stored record of a lock.
type holder struct {
	Session string `json:"session"`
	// Attempt is a random ID of the write that took the lock. If that write's outcome is unknown, the node compares
	// this ID later to learn whether the write succeeded.
	Attempt string `json:"attempt"`
}

func holderOf(rec state.Record) (h holder) {
	_ = json.Unmarshal(rec.Data, &h) // a record in an unknown format yields the zero holder
	return h
}

// Key returns the key of the named lock's record.
func Key(name string) resource.Key { return resource.Key{Kind: state.Lock, Name: name} }

// Acquire acquires the named lock. If another caller holds the lock and wait is false, Acquire returns nil, nil.
func (m *Manager) Acquire(ctx context.Context, name string, wait bool) (*Lock, error) {
	if name == "" || len(name) > maxLockName || strings.IndexByte(name, 0) >= 0 {
		return nil, resource.Errorf(
			resource.BadRequest, "the name of a lock must have 1 to %d bytes and no zero byte", maxLockName,
		)
	}

	// Callers on this node take turns, and only the first competes with other nodes.
	ticket, isFirst := m.enqueue(name)
	if !isFirst && !wait {
		m.dequeue(name, ticket)
		return nil, nil
	}

	select {
	case <-ticket.turn:
	case <-ctx.Done():
		m.dequeue(name, ticket)
		return nil, fmt.Errorf("lock %s: %w", name, context.Cause(ctx))
	case <-m.ctx.Done():
		m.dequeue(name, ticket)
		return nil, m.errClosed
	}

	if !isFirst {
		m.pauseForOtherNodes(ctx)
	}
	lock, err := m.contend(ctx, name, wait)
	if lock == nil {
		m.dequeue(name, ticket)
		return nil, err
	}

	lock.ticket = ticket
	context.AfterFunc(lock.ctx, lock.releaseSessionAndTurn) // a lost lock must also wake the next waiter
	return lock, nil
}

// pauseForOtherNodes pauses after another caller on this node has released the lock. Other nodes learn of the release
// later than this one, so without the pause, local waiters would always win the lock. There is no pause unless another
// node has a session, the record under which a node holds its locks.
func (m *Manager) pauseForOtherNodes(ctx context.Context) {
	sessions := 0
	err := m.group.Database().View(func(r *state.Reader) error {
		sessions = r.Count(state.Session, "", "") // all sessions
		return nil
	})
	if err != nil || sessions < 2 {
		return
	}

	select {
	case <-time.After(m.timing.GiveWay):
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
}

// contend competes with other nodes for the named lock. If the lock is held and wait is false, it returns nil, nil. The
// caller must be first among this node's waiters for that lock; see [Manager.enqueue].
func (m *Manager) contend(ctx context.Context, name string, wait bool) (*Lock, error) {
	for {
		s, err := m.retainSession(ctx)
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}

		lock, held, err := m.tryAcquireOnce(ctx, s, name)
		if lock != nil {
			return lock, nil
		}

		s.release()
		switch {
		case err != nil:
			return nil, fmt.Errorf("lock %s: %w", name, err)
		case held && !wait:
			return nil, nil
		case held:
			err = m.waitForRelease(ctx, name)
		default:
			err = m.group.CatchUp(ctx) // the local state is stale
		}
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}
	}
}

// tryAcquireOnce makes one attempt to acquire the lock. held is true if the lock already has a holder. If all three
// results are zero, the caller should catch up with the leader and try again.
func (m *Manager) tryAcquireOnce(ctx context.Context, s *session, name string) (lock *Lock, held bool, err error) {
	rec, found, err := m.readLock(name)
	if err != nil {
		return nil, false, err
	}

	if !found {
		return m.tryCreateLock(ctx, s, name)
	}

	// The holder may be another node, or a caller on this node that is still using the lock.
	if h := holderOf(rec); h.Session != s.key.Name || s.isInUse(h.Attempt) {
		return nil, true, nil
	}

	// This node holds the lock, but no caller is using it: an earlier Acquire or Unlock did not complete. Release it.
	if _, err := m.group.CommitOps(ctx, deleteOp(rec)); err != nil && !isStaleStateError(err) {
		return nil, false, err
	}
	return nil, false, nil
}

// tryCreateLock is [Manager.tryAcquireOnce] for a lock that has no record in the local state.
func (m *Manager) tryCreateLock(ctx context.Context, s *session, name string) (lock *Lock, held bool, err error) {
	h := holder{Session: s.key.Name, Attempt: rand.Text()}
	data, err := json.Marshal(h)
	if err != nil {
		return nil, false, err
	}

	put := state.Op{Key: Key(name), Data: data, If: state.Condition{Mode: state.Absent}, Needs: []resource.Key{s.key}}
	outcome, err := m.proposeLockRecord(ctx, s, h.Attempt, put)
	switch {
	case err == nil:
		lock = &Lock{Name: name, Token: outcome.Results[0].Version, manager: m, session: s, attemptID: h.Attempt}
		lock.ctx, lock.cancel = context.WithCancelCause(s.ctx)
		return lock, false, nil
	case resource.CodeOf(err) == resource.ValidationFailed: // the session record in put.Needs was deleted
		s.end(errSessionGone)
		return nil, false, nil
	case resource.CodeOf(err) == resource.PreconditionFailed: // another node was faster
		_, found, err := m.readLock(name)
		return nil, found, err
	}
	return nil, false, err
}

// proposeLockRecord proposes op, which creates a lock record with attemptID. If ctx is done first, it returns while the
// proposal continues in the background. A lock that is acquired after that is released again.
func (m *Manager) proposeLockRecord(
	ctx context.Context,
	s *session,
	attemptID string,
	op state.Op,
) (state.Outcome, error) {
	type result struct {
		outcome state.Outcome
		err     error
	}

	s.markInUse(attemptID)
	results := make(chan result)
	abandoned := make(chan struct{})
	started := m.startGoroutine(func() {
		outcome, err := m.group.CommitOps(m.ctx, op)
		if err != nil {
			if mayBeApplied(err) {
				s.markPossiblyOrphaned(attemptID, op.Key.Name)
			}
			s.unmarkInUse(attemptID)
		}
		select {
		case results <- result{outcome, err}:
		case <-abandoned: // the caller has left, so the lock is not needed
			if err == nil {
				s.markPossiblyOrphaned(attemptID, op.Key.Name)
				s.unmarkInUse(attemptID)
				m.releaseUnsettled(m.ctx, s)
			}
		}
	})
	if !started {
		return state.Outcome{}, m.errClosed
	}

	select {
	case res := <-results:
		return res.outcome, res.err
	case <-ctx.Done():
		close(abandoned)
		return state.Outcome{}, context.Cause(ctx)
	}
}

// readLock reads a lock from the local state.
func (m *Manager) readLock(name string) (rec state.Record, found bool, err error) {
	return m.group.Database().Get(Key(name))
}

// waitForRelease blocks until the named lock may have been released, or the poll interval has passed.
func (m *Manager) waitForRelease(ctx context.Context, name string) error {
	db := m.group.Database()
	key := Key(name)
	var index uint64
	var found bool
	err := db.View(func(r *state.Reader) (err error) {
		index = r.Index()
		_, found, err = r.Get(key)
		return err
	})
	if err != nil || !found {
		return err
	}

	changes := db.Subscribe(index)
	pollCtx, cancel := context.WithTimeout(ctx, m.timing.Poll)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()

	for {
		batch, resync, err := changes.Next(pollCtx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case m.ctx.Err() != nil:
			return m.errClosed
		case pollCtx.Err() != nil || resync: // resync means that changes were missed, so look again
			return nil
		case err != nil:
			return err
		}
		if slices.ContainsFunc(batch, func(c state.Change) bool { return slices.Contains(c.Keys, key) }) {
			return nil
		}
	}
}
