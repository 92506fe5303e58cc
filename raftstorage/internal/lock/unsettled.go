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

// releaseUnsettled releases locks that s still holds in the store although no caller is using them. Such locks are left
// by a failed Unlock, or by an Acquire that was canceled or had an unknown outcome.
func (m *Manager) releaseUnsettled(ctx context.Context, s *session) {
	for attempt, unsettled := range s.unsettledLocks() {
		rec, found, err := m.readLock(unsettled.name)
		if err != nil {
			return
		}
		if found && holderOf(rec) == (holder{Session: s.key.Name, Attempt: attempt}) {
			if _, err := m.group.CommitOps(ctx, deleteOp(rec)); err != nil && !isStaleStateError(err) {
				return
			}
			s.markSettled(attempt)
		} else if time.Since(unsettled.since) > m.timing.TTL { // until then, a delayed write may still take the lock
			s.markSettled(attempt)
		}
	}
}

// markInUse records that a caller is acquiring or holding the lock that is written with this attempt ID.
func (s *session) markInUse(attempt string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live[attempt] = true
}

func (s *session) unmarkInUse(attempt string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.live, attempt)
}

func (s *session) isInUse(attempt string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live[attempt]
}

// markPossiblyOrphaned records that the named lock may be stored with this attempt ID although no caller is using it.
func (s *session) markPossiblyOrphaned(attempt, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsettled[attempt] = unsettledLock{name: name, since: time.Now()}
}

// markSettled undoes markPossiblyOrphaned.
func (s *session) markSettled(attempt string) {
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
