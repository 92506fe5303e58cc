package ratelimit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Format 2, that of release 0.2.0, derives the keys of a limit from its position in a list of steps. Keys are hashes,
// so its counters cannot be renamed. Instead, the limiter remembers the positions that each limit had, and claims add
// the counters of those positions to their own. While the cluster has nodes of format 2, it is "mixed", and all nodes
// count by position.

// upgrade is the state of the transition from format 2.
type upgrade struct {
	mixed        atomic.Bool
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

// Mixed reports whether the cluster may have nodes of format 2.
func (l *Limiter) Mixed() bool { return l.upgrade.mixed.Load() }

// SetMixed sets what Mixed reports. While it is true, messages and the file have format 2.
func (l *Limiter) SetMixed(mixed bool) {
	u := &l.upgrade
	if u.mixed.Load() == mixed {
		return
	}

	// Positions do not expire while the cluster is mixed, so each is kept for a full window from now.
	u.mu.Lock()
	for _, list := range u.positions {
		for i := range list {
			list[i].expires = max(list[i].expires, positionExpiry(list[i].window, l.now()))
			u.lastExpiry.Store(max(u.lastExpiry.Load(), list[i].expires))
		}
	}
	u.mixed.Store(mixed)
	u.mu.Unlock()

	l.saveAndResendAll() // the legacy format leaves some things out
}

// LoadedLegacy reports whether [Limiter.Keep] has loaded counts that were saved by position.
func (l *Limiter) LoadedLegacy() bool { return l.upgrade.loadedLegacy.Load() }

// positionExpiry returns when the counts that are made now will have left a window on all nodes.
func positionExpiry(window, now int64) int64 { return now + 2*window + int64(time.Minute) }

// AddPosition records that a limit has counts under the ID of a step.
func (l *Limiter) AddPosition(limit Key, step string, window time.Duration) {
	l.addPosition(limit, position{step: step, window: int64(window), expires: positionExpiry(int64(window), l.now())})
}

// addPosition records a position, or extends it if it is known.
func (l *Limiter) addPosition(limit Key, p position) {
	u := &l.upgrade
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastExpiry.Store(max(u.lastExpiry.Load(), p.expires))

	list := u.positions[limit]
	if i := slices.IndexFunc(list, func(known position) bool { return known.step == p.step }); i >= 0 {
		list[i].expires = max(list[i].expires, p.expires)
		return
	}

	if u.positions == nil {
		u.positions = map[Key][]position{}
	}
	u.positions[limit] = append(list, p)
	l.saveSoon()
}

// HasPositions reports whether any limit may have counts by position.
func (l *Limiter) HasPositions() bool {
	until := l.upgrade.lastExpiry.Load()
	return l.Mixed() || (until != 0 && l.now() < until)
}

// AppendPositions appends the IDs of the steps under which a limit may have counts.
func (l *Limiter) AppendPositions(steps []string, limit Key) []string {
	now := l.now()
	l.upgrade.mu.RLock()
	defer l.upgrade.mu.RUnlock()
	for _, p := range l.upgrade.positions[limit] {
		if now < p.expires || l.Mixed() {
			steps = append(steps, p.step)
		}
	}
	return steps
}

// positionMessages encodes the positions that have not expired.
func (l *Limiter) positionMessages() (messages [][]byte) {
	now := l.now()
	l.upgrade.mu.RLock()
	defer l.upgrade.mu.RUnlock()
	for limit, list := range l.upgrade.positions {
		for _, p := range list {
			if now >= p.expires && !l.Mixed() {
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
