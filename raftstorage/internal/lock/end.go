package lock

import (
	"context"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// retire reports whether s has been unused for Timing.Idle and has no locks left to release. If so, it detaches s from
// the Manager, and the next Acquire opens a new session.
func (l *Manager) retire(s *session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users > 0 || len(s.unsettled) > 0 || time.Since(s.unused) < l.timing.Idle {
		return false
	}
	if l.session == s {
		l.session = nil
	}
	return true
}

// free deletes a session and all its locks.
func (l *Manager) free(ctx context.Context, s *session) error {
	defer s.end(l.gone)
	for {
		var ops []state.Op
		err := l.group.Database().View(func(r *state.Reader) (err error) {
			ops, err = locksOf(r, map[string]bool{s.key.Name: true})
			return err
		})
		if err != nil {
			return err
		}
		ops = append(ops, state.Delete(s.key, state.Condition{}))
		_, err = l.group.Change(ctx, ops...)
		if !outdated(err) {
			return err
		}
		if err := l.group.Current(ctx); err != nil {
			return err
		}
		if _, found, err := l.group.Database().Get(s.key); err != nil || !found {
			return err
		}
	}
}

// Yield releases all of this node's locks by ending its session. Unlike after Close, the Manager stays usable.
func (l *Manager) Yield(ctx context.Context) {
	l.mu.Lock()
	s := l.session
	l.session = nil
	l.mu.Unlock()
	if s == nil || s.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.timing.Close)
	defer cancel()
	_ = l.free(ctx, s) // on failure the leader expires the session
}

// Abandon is like Close, but writes nothing, so it needs no leader. This node's locks stay in the store until a leader
// expires its session.
func (l *Manager) Abandon() {
	l.cancel(l.gone)
	l.Close()
}

// Close stops the Manager and releases this node's locks. If there is a leader, other nodes can take them immediately.
func (l *Manager) Close() {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return
	}
	l.closed = true
	l.mu.Unlock()
	l.Yield(l.ctx)
	l.cancel(l.gone)
	l.wg.Wait()
}
