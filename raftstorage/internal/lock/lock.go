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

	locker  *Manager
	session *session
	attempt string
	ctx     context.Context
	cancel  context.CancelCauseFunc

	ticket *ticket
	left   sync.Once

	mu       sync.Mutex
	unlocked bool
}

// Context is canceled when the lock is released or lost. The lock is lost when the store is closed, or when the leader
// has been unreachable for 18 s. Other nodes can take the lock 2 s after that timeout.
//
// The timer stops while a machine is suspended. After a resume, the context can stay active for up to 18 s, even if
// another node has held the lock for hours. Protect work that must not happen twice with [Lock.Fence], not with this
// context.
func (k *Lock) Context() context.Context { return k.ctx }

// Fence returns an operation that makes a command fail with the code precondition_failed unless k is still held.
func (k *Lock) Fence() state.Op {
	return state.Require(Key(k.Name), state.Condition{Mode: state.AtVersion, Version: k.Token})
}

// Unlock releases the lock. A lost or already released lock is not an error. After an error (usually no_leader) this
// node keeps retrying in the background.
func (k *Lock) Unlock(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unlocked || k.ctx.Err() != nil {
		return nil
	}
	k.unlocked = true
	_, err := k.locker.group.Change(ctx, state.Delete(Key(k.Name), k.Fence().If))
	if outdated(err) || k.ctx.Err() != nil {
		err = nil
	}
	if err != nil {
		k.session.markUnsettled(k.attempt, k.Name)
		err = fmt.Errorf("unlock %s: %w", k.Name, err)
	}
	k.session.forget(k.attempt)
	k.cancel(ErrUnlocked)
	k.leave()
	return err
}

// leave releases k's reference to its session, and lets the next waiter on this node try to acquire the lock.
func (k *Lock) leave() {
	k.left.Do(func() {
		k.session.leave()
		k.locker.dequeue(k.Name, k.ticket)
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

func Key(name string) resource.Key { return resource.Key{Kind: state.Lock, Name: name} }

// Acquire acquires the named lock. If another caller holds the lock and wait is false, Acquire returns nil, nil.
func (l *Manager) Acquire(ctx context.Context, name string, wait bool) (*Lock, error) {
	if name == "" || len(name) > maxLockName || strings.IndexByte(name, 0) >= 0 {
		return nil, resource.Errorf(
			resource.BadRequest, "the name of a lock must have 1 to %d bytes and no zero byte", maxLockName,
		)
	}
	t, first := l.enqueue(name)
	if !first && !wait {
		l.dequeue(name, t)
		return nil, nil
	}
	select {
	case <-t.turn:
	case <-ctx.Done():
		l.dequeue(name, t)
		return nil, fmt.Errorf("lock %s: %w", name, context.Cause(ctx))
	case <-l.ctx.Done():
		l.dequeue(name, t)
		return nil, l.gone
	}
	if !first {
		l.giveWay(ctx)
	}
	k, err := l.contend(ctx, name, wait)
	if k == nil {
		l.dequeue(name, t)
		return nil, err
	}
	k.ticket = t
	context.AfterFunc(k.ctx, k.leave) // a lost lock must also wake the next waiter
	return k, nil
}

// giveWay pauses after another caller on this node has released the lock. Other nodes learn of the release later than
// this one, so without the pause, local waiters would always win the lock.
func (l *Manager) giveWay(ctx context.Context) {
	sessions := 0
	err := l.group.Database().View(func(r *state.Reader) error {
		sessions = r.Count(state.Session, "", "")
		return nil
	})
	if err != nil || sessions < 2 {
		return
	}
	select {
	case <-time.After(l.timing.GiveWay):
	case <-ctx.Done():
	case <-l.ctx.Done():
	}
}

// contend competes with other nodes for the named lock. The caller must be first among this node's waiters for that
// lock; see [Manager.enqueue].
func (l *Manager) contend(ctx context.Context, name string, wait bool) (*Lock, error) {
	for {
		s, err := l.use(ctx)
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}
		k, held, err := l.claim(ctx, s, name)
		if k != nil {
			return k, nil
		}
		s.leave()
		switch {
		case err != nil:
			return nil, fmt.Errorf("lock %s: %w", name, err)
		case held && !wait:
			return nil, nil
		case held:
			err = l.watch(ctx, name)
		default:
			err = l.group.Current(ctx) // the local state is stale
		}
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}
	}
}

// claim makes one attempt to acquire the lock. held is true if the lock already has a holder. If all three results are
// zero, the caller should catch up with the leader and try again.
func (l *Manager) claim(ctx context.Context, s *session, name string) (k *Lock, held bool, err error) {
	rec, found, err := l.look(name)
	if err != nil {
		return nil, false, err
	}
	if found {
		h := holderOf(rec)
		if h.Session != s.key.Name || s.lives(h.Attempt) {
			return nil, true, nil
		}
		// This node holds the lock, but no caller is using it: an earlier Acquire or Unlock did not complete. Release
		// it.
		_, err := l.group.Change(ctx, deletion(rec))
		if err != nil && !outdated(err) {
			return nil, false, err
		}
		return nil, false, nil
	}
	h := holder{Session: s.key.Name, Attempt: rand.Text()}
	data, err := json.Marshal(h)
	if err != nil {
		return nil, false, err
	}
	put := state.Op{Key: Key(name), Data: data, If: state.Condition{Mode: state.Absent}, Needs: []resource.Key{s.key}}
	outcome, err := l.put(ctx, s, h.Attempt, put)
	switch {
	case err == nil:
		k = &Lock{Name: name, Token: outcome.Results[0].Version, locker: l, session: s, attempt: h.Attempt}
		k.ctx, k.cancel = context.WithCancelCause(s.ctx)
		return k, false, nil
	case resource.CodeOf(err) == resource.ValidationFailed: // the session record in put.Needs was deleted
		s.end(errSessionGone)
		return nil, false, nil
	case resource.CodeOf(err) == resource.PreconditionFailed:
		_, found, err := l.look(name)
		return nil, found, err
	}
	return nil, false, err
}

// put proposes op, which creates a lock record. If ctx is done first, put returns while the proposal continues in the
// background. A lock that is acquired after put has returned is released again.
func (l *Manager) put(ctx context.Context, s *session, attempt string, op state.Op) (state.Outcome, error) {
	type answer struct {
		outcome state.Outcome
		err     error
	}
	s.born(attempt)
	answers := make(chan answer)
	gone := make(chan struct{})
	started := l.start(func() {
		outcome, err := l.group.Change(l.ctx, op)
		if err != nil {
			if mayBeApplied(err) {
				s.markUnsettled(attempt, op.Key.Name)
			}
			s.forget(attempt)
		}
		select {
		case answers <- answer{outcome, err}:
		case <-gone:
			if err == nil {
				s.markUnsettled(attempt, op.Key.Name)
				s.forget(attempt)
				l.settle(l.ctx, s)
			}
		}
	})
	if !started {
		return state.Outcome{}, l.gone
	}
	select {
	case a := <-answers:
		return a.outcome, a.err
	case <-ctx.Done():
		close(gone)
		return state.Outcome{}, context.Cause(ctx)
	}
}

// look reads a lock from the local state.
func (l *Manager) look(name string) (rec state.Record, found bool, err error) {
	return l.group.Database().Get(Key(name))
}

// watch blocks until the named lock may have been released, or the poll interval has passed.
func (l *Manager) watch(ctx context.Context, name string) error {
	db := l.group.Database()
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
	polling, cancel := context.WithTimeout(ctx, l.timing.Poll)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	for {
		batch, resync, err := changes.Next(polling)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case l.ctx.Err() != nil:
			return l.gone
		case polling.Err() != nil || resync:
			return nil
		case err != nil:
			return err
		}
		if slices.ContainsFunc(batch, func(c state.Change) bool { return slices.Contains(c.Keys, key) }) {
			return nil
		}
	}
}
