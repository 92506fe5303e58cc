package lock

import (
	"context"
	"maps"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// mayBeApplied reports whether a change may have taken effect despite its error.
func mayBeApplied(err error) bool {
	code := resource.CodeOf(err)
	return code == resource.OutcomeUnknown || code == resource.IndexTimeout
}

// settle releases locks that s still holds in the store although no caller is using them. Such locks are left by a
// failed Unlock, or by an Acquire that was canceled or had an unknown outcome.
func (l *Manager) settle(ctx context.Context, s *session) {
	for attempt, d := range s.unsettledLocks() {
		rec, found, err := l.look(d.name)
		if err != nil {
			return
		}
		if found && holderOf(rec) == (holder{s.key.Name, attempt}) {
			if _, err := l.group.Change(ctx, deletion(rec)); err != nil && !outdated(err) {
				return
			}
			s.resolve(attempt)
		} else if time.Since(d.since) > l.timing.TTL { // until then, a delayed write may still take the lock
			s.resolve(attempt)
		}
	}
}

func (s *session) born(attempt string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live[attempt] = true
}

func (s *session) forget(attempt string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.live, attempt)
}

func (s *session) lives(attempt string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live[attempt]
}

func (s *session) markUnsettled(attempt, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsettled[attempt] = unsettledLock{name, time.Now()}
}

func (s *session) resolve(attempt string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unsettled, attempt)
}

// unsettledLocks returns a copy of s.unsettled: the locks that s may still hold although no caller is using them.
func (s *session) unsettledLocks() map[string]unsettledLock {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.unsettled)
}
