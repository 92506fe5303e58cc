package ratelimit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Format 2, that of release 0.2.0, derives the keys of a limit from its position in a list of steps. Keys are hashes,
// so its counters cannot be renamed. Instead, the limiter remembers the positions that each limit had, and claims add
// the counters of those positions to their own. Releases up to 0.11.0 also saved counts by position, while their
// cluster had a node of 0.2.0.

// oldPositions are the positions under which limits may have counts of format 2.
type oldPositions struct {
	loadedLegacy atomic.Bool  // whether the file had counts in the legacy format
	lastExpiry   atomic.Int64 // the latest expiry of a position

	mu        sync.RWMutex
	positions map[Key][]position // by the key of the limit
}

// position is a step under whose ID a limit may have counts.
type position struct {
	step            string
	window, expires int64 // in nanoseconds, and in Unix nanoseconds
}

// LoadedLegacy reports whether [Limiter.Keep] has loaded counts that were saved by position.
func (l *Limiter) LoadedLegacy() bool { return l.old.loadedLegacy.Load() }

// positionExpiry returns when the counts that are made now will have left a window on all nodes.
func positionExpiry(window, now int64) int64 { return now + 2*window + int64(time.Minute) }

// AddPosition records that a limit has counts under the ID of a step.
func (l *Limiter) AddPosition(limit Key, step string, window time.Duration) {
	l.addPosition(limit, position{step: step, window: int64(window), expires: positionExpiry(int64(window), l.now())})
}

// addPosition records a position, or extends it if it is known.
func (l *Limiter) addPosition(limit Key, p position) {
	old := &l.old
	old.mu.Lock()
	defer old.mu.Unlock()
	old.lastExpiry.Store(max(old.lastExpiry.Load(), p.expires))

	list := old.positions[limit]
	if i := slices.IndexFunc(list, func(known position) bool { return known.step == p.step }); i >= 0 {
		list[i].expires = max(list[i].expires, p.expires)
		return
	}

	if old.positions == nil {
		old.positions = map[Key][]position{}
	}
	old.positions[limit] = append(list, p)
	l.saveSoon()
}

// HasPositions reports whether any limit may have counts by position.
func (l *Limiter) HasPositions() bool {
	until := l.old.lastExpiry.Load()
	return until != 0 && l.now() < until
}

// AppendPositions appends the IDs of the steps under which a limit may have counts.
func (l *Limiter) AppendPositions(steps []string, limit Key) []string {
	now := l.now()
	l.old.mu.RLock()
	defer l.old.mu.RUnlock()
	for _, p := range l.old.positions[limit] {
		if now < p.expires {
			steps = append(steps, p.step)
		}
	}
	return steps
}

// positionMessages encodes the positions that have not expired.
func (l *Limiter) positionMessages() (messages [][]byte) {
	now := l.now()
	l.old.mu.RLock()
	defer l.old.mu.RUnlock()
	for limit, list := range l.old.positions {
		for _, p := range list {
			if now >= p.expires {
				continue
			}
			if len(messages) == 0 || len(messages[len(messages)-1]) >= maxMessage {
				messages = append(messages, newMessage(kindPositions, l.processID))
			}
			messages[len(messages)-1] = p.appendTo(messages[len(messages)-1], limit)
		}
	}
	return messages
}
