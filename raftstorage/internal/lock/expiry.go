package lock

import (
	"context"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// sighting records the version of a session record and when this node first saw that version. Each renewal changes the
// version, so an old sighting means that the session is not being renewed.
type sighting struct {
	version uint64
	since   time.Time
}

// ExpireSessions expires the sessions of dead nodes until stop is closed.
func (m *Manager) ExpireSessions(stop <-chan struct{}) {
	tick := time.NewTicker(m.timing.Tick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			m.expireUnrenewed(time.Now())
		case <-stop:
			return
		}
	}
}

// expireUnrenewed deletes the sessions whose records have not changed for the TTL, by this node's clock. Every node
// tracks the records, but only the leader deletes them. Each deletion requires the version that this node saw, so a
// session that was renewed meanwhile survives. Failures are retried at the next tick.
func (m *Manager) expireUnrenewed(now time.Time) {
	sightings := map[string]sighting{}
	// The callback runs for every stored session. It updates the sighting, and reports whether the session has expired.
	ops, err := m.opsToEndSessions(func(rec state.Record, data sessionData) bool {
		seen := m.seen[rec.Key.Name]
		if seen.version != rec.Version {
			seen = sighting{version: rec.Version, since: now}
		}
		sightings[rec.Key.Name] = seen
		return now.Sub(seen.since) > m.timing.TTL
	})
	if err != nil {
		return
	}

	m.seen = sightings
	if len(ops) == 0 || !m.group.Leads() {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), m.timing.TTL/2)
	defer cancel()
	_, _ = m.group.CommitOps(ctx, ops...)
}
