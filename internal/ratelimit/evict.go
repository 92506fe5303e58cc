package ratelimit

import (
	"cmp"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	// evictedFraction is the divisor for the part that a full pool evicts. Finding those counters can mean a pass over
	// all, so one pass makes room for many.
	evictedFraction = 64
	// counterBytes is about what a counter takes, with its place in the map and the tallies of other nodes.
	counterBytes = 400

	// After a shortage, a pool stays smaller for shrinkDuration, but each shard may have minShrunkSize counters.
	shrinkDuration = time.Minute
	minShrunkSize  = 64
)

// importance orders the counters of a pool for eviction.
type importance int

const (
	ofSlidingWindow importance = iota
	ofCalendarPeriod
	// atLimit is the highest, or a client could lift its own block with a flood of other keys.
	atLimit
)

func (c *counter) importance(now int64) importance {
	c.advanceWindowTo(now)

	// A counter does not know its limit, but the bucket is refilled by that many tokens in a window.
	limit := uint64(c.window() / c.refillInterval)
	switch {
	case c.used() >= limit:
		return atLimit
	case c.expires != 0:
		return ofCalendarPeriod
	}
	return ofSlidingWindow
}

// evict removes n counters from the older half of a pool: the least important, and among those the least recently used.
// It spares the newer half, or a pool full of stale counters at their limit would leave no room for any in use.
func (s *shard) evict(l *lruList, n int, now int64) {
	remaining := l.size - n
	newerHalf := l.size / 2

	for highest := range atLimit + 1 {
		unvisited := l.size
		for c := l.oldest; unvisited > newerHalf && l.size > remaining; c = c.newer { // remove leaves c.newer as it is
			unvisited--
			if c.importance(now) <= highest {
				l.evictions++
				s.remove(c)
			}
		}
	}
}

// largestFloodable returns the fullest of the pools whose keys outsiders can choose, and about how many bytes it takes.
func (l *Limiter) largestFloodable() (Pool, uint64) {
	stats := l.Stats()
	floodable := []PoolStats{stats[KeyPool], stats[AddressPool], stats[ShortWindowPool]}
	largest := slices.MaxFunc(floodable, func(a, b PoolStats) int { return cmp.Compare(a.Counters, b.Counters) })
	return largest.Pool, uint64(largest.Counters) * counterBytes
}

// Estimate implements [memory.Holder], for the pool that [Limiter.Free] would shrink.
func (l *Limiter) Estimate() (likely, possible uint64) {
	_, size := l.largestFloodable()
	return size, size
}

// Free implements [memory.Holder]. It evicts a quarter of the fullest pool whose keys outsiders can choose, unless that
// is too small to be a cause of the shortage.
func (l *Limiter) Free() bool {
	pool, size := l.largestFloodable()
	if size < memory.Process.Limit()/8 {
		return false
	}

	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		s.shrink(&s.pools[pool], l.now())
		s.mu.Unlock()
	}
	return true
}

// shrink evicts a quarter of a pool, and keeps it that small. A flood would refill it faster than the collector runs.
func (s *shard) shrink(l *lruList, now int64) {
	s.evict(l, l.size/4, now)
	l.shrunkSize = max(l.size, minShrunkSize)
	l.shrunkUntil = now + int64(shrinkDuration)
}

var _ memory.Holder = (*Limiter)(nil)
