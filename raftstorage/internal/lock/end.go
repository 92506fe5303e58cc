package lock

import (
	"context"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// detachIfIdle reports whether s has been unused for Timing.Idle and has no locks left to release (s.unsettled). If so,
// it detaches s from the Manager, and the next Acquire opens a new session.
func (m *Manager) detachIfIdle(s *session) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.users > 0 || len(s.unsettled) > 0 || time.Since(s.lastUsed) < m.timing.Idle {
		return false
	}

	if m.session == s {
		m.session = nil
	}
	return true
}

// deleteSession deletes a session and all its locks from the store, and ends it in memory even if that fails.
func (m *Manager) deleteSession(ctx context.Context, s *session) error {
	defer s.end(m.errClosed)
	for {
		var ops []state.Op
		err := m.group.Database().View(func(r *state.Reader) (err error) {
			ops, err = deleteLockOps(r, map[string]bool{s.key.Name: true})
			return err
		})
		if err != nil {
			return err
		}

		ops = append(ops, state.Delete(s.key, state.Condition{}))
		_, err = m.group.CommitOps(ctx, ops...)
		if !isStaleStateError(err) {
			return err
		}

		// The local state was stale. Catch up, and try again unless the session is gone by now.
		if err := m.group.CatchUp(ctx); err != nil {
			return err
		}
		if _, found, err := m.group.Database().Get(s.key); err != nil || !found {
			return err
		}
	}
}

// ReleaseAll releases all of this node's locks by ending its session. Unlike after Close, the Manager stays usable.
func (m *Manager) ReleaseAll(ctx context.Context) {
	m.mu.Lock()
	s := m.session
	m.session = nil
	m.mu.Unlock()

	if s == nil || s.ctx.Err() != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, m.timing.Close)
	defer cancel()
	_ = m.deleteSession(ctx, s) // on failure the leader expires the session
}

// Abandon is like Close, but writes nothing, so it needs no leader. This node's locks stay in the store until a leader
// expires its session.
func (m *Manager) Abandon() {
	// Canceling m.ctx first keeps Close from writing to the store.
	m.cancel(m.errClosed)
	m.Close()
}

// Close stops the Manager and releases this node's locks. If there is a leader, other nodes can take them immediately.
func (m *Manager) Close() {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	m.closed = true
	m.mu.Unlock()

	m.ReleaseAll(m.ctx)
	m.cancel(m.errClosed)
	m.wg.Wait()
}
