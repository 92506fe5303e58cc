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

// Watch expires the sessions of dead nodes until stop is closed.
func (l *Manager) Watch(stop <-chan struct{}) {
	tick := time.NewTicker(l.timing.Tick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			l.expire(time.Now())
		case <-stop:
			return
		}
	}
}

// expire deletes the sessions whose records have not changed for the TTL, by this node's clock. Every node tracks the
// records, but only the leader deletes them. Each deletion requires the version that this node saw, so a session that
// was renewed meanwhile survives. Failures are retried at the next tick.
func (l *Manager) expire(now time.Time) {
	calls := l.group.Calls()
	stored := map[string]sighting{}
	ops, err := l.endSessionOps(func(rec state.Record, data sessionData) bool {
		seen := l.seen[rec.Key.Name]
		if seen.version != rec.Version {
			seen = sighting{rec.Version, now}
		}
		stored[rec.Key.Name] = seen
		return now.Sub(seen.since) > l.timing.TTL && (data.Beat > 0 || !calls)
	})
	if err != nil {
		return
	}
	l.seen = stored
	if len(ops) == 0 || !l.group.Leads() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.timing.TTL/2)
	defer cancel()
	_, _ = l.group.Change(ctx, ops...)
}
