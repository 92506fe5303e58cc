package ratelimit

import (
	"sync"
	"time"
)

// Pool is a class of counters with its own capacity. A new counter evicts only counters of its pool.
type Pool uint8

// The pools. All but ShortWindowPool are for windows of at least [MinQuotaWindow].
const (
	KeyPool         Pool = iota // by a value of the request, or a key of a module or plugin
	UserPool                    // by an authenticated user, or one for all clients
	AddressPool                 // by IP address
	ShortWindowPool             // all shorter windows
	ownerPool                   // not limits, but the records of [Limiter.AddOwner]
	poolCount
)

const shardCount = 256

// String returns the pool's label in metrics.
func (p Pool) String() string {
	return [poolCount]string{"key", "user", "address", "short", "owner"}[p]
}

// capacity is how many counters of the pool one shard holds.
func (p Pool) capacity() int {
	return [poolCount]int{1 << 20, 1 << 23, 1 << 18, 1 << 18, 1 << 18}[p] / shardCount
}

// PoolStats describes a pool.
type PoolStats struct {
	Pool     Pool
	Counters int
	// Evictions counts the counters that were dropped while they still had counts.
	Evictions uint64
}

// Stats describes the pools of limits.
func (l *Limiter) Stats() []PoolStats {
	all := make([]PoolStats, poolCount)
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		for p := range poolCount {
			all[p] = PoolStats{
				Pool:      p,
				Counters:  all[p].Counters + s.pools[p].size,
				Evictions: all[p].Evictions + s.pools[p].evictions,
			}
		}
		s.mu.Unlock()
	}
	return all[:ownerPool]
}

// shard has the counters whose keys begin with the same byte. Its methods require mu.
type shard struct {
	mu              sync.Mutex
	counters        map[Key]*counter
	pools           [poolCount]lruList
	unsentKeys      []Key // the keys whose changes have not been sent to other nodes
	unjournaledKeys []Key // the keys of durable counters whose changes are not in the journal

	// highestRemovedTotal is the total with which new counters begin. So the total that other nodes receive for a key
	// only grows, even if its counter was removed in between.
	highestRemovedTotal uint64

	changes uint64 // counts the changes of durable counters
}

// lruList has the counters of a pool in the order of their last use.
type lruList struct {
	oldest, newest *counter
	size           int
	evictions      uint64
	sizeAfterSweep int
	sweptAt        int64 // the time of the last sweep

	// After a shortage of memory, the pool keeps a smaller size for a while.
	shrunkSize  int
	shrunkUntil int64
}

func (l *lruList) push(c *counter) {
	c.older = l.newest
	c.newer = nil
	if l.newest != nil {
		l.newest.newer = c
	} else {
		l.oldest = c
	}
	l.newest = c
	l.size++
}

func (l *lruList) unlink(c *counter) {
	if c.older != nil {
		c.older.newer = c.newer
	} else {
		l.oldest = c.newer
	}
	if c.newer != nil {
		c.newer.older = c.older
	} else {
		l.newest = c.older
	}
	l.size--
}

// findOrCreateCounter returns the counter of a key, and makes it the newest of a pool. The counter's window consists of
// windowParts parts of partLength nanoseconds. expires is 0 for a sliding window. Short windows and the records of
// owners have their own pools, whatever pool says.
func (s *shard) findOrCreateCounter(key Key, partLength, expires int64, pool Pool, now int64) *counter {
	switch window := partLength * windowParts; {
	case window < int64(MinQuotaWindow):
		pool = ShortWindowPool
	case window == int64(ownerWindow):
		pool = ownerPool
	}

	c := s.counters[key]
	// A counter for another kind of window starts over.
	if c != nil && (c.partLength != partLength || (c.expires == 0) != (expires == 0)) {
		s.remove(c)
		c = nil
	}

	if c == nil {
		if s.counters == nil {
			s.counters = map[Key]*counter{}
		}
		c = newCounter(key, partLength, expires, now)
		c.ownTally.total = s.highestRemovedTotal
		s.counters[key] = c
		s.makeRoom(pool, now)
	} else {
		s.pools[c.pool].unlink(c)
		if c.pool != pool {
			s.makeRoom(pool, now)
		}
	}

	c.pool = pool
	s.pools[pool].push(c)
	return c
}

func newCounter(key Key, partLength, expires, now int64) *counter {
	c := &counter{key: key, partLength: partLength, expires: expires, refillInterval: 1}
	c.currentPart = c.partAt(now)
	return c
}

// makeRoom drops idle counters of a pool, and evicts some if it is still full.
func (s *shard) makeRoom(pool Pool, now int64) {
	l := &s.pools[pool]
	capacity := pool.capacity()
	if now < l.shrunkUntil {
		capacity = l.shrunkSize
	}

	// Drop up to two for each new counter, so that the pool shrinks again after a peak.
	for i := 0; i < 2 && l.oldest != nil && l.oldest.isIdle(now); i++ {
		s.remove(l.oldest)
	}

	// Idle counters can also be behind one with a longer window, so sweep the whole list now and then.
	hasDoubled := l.size > 2*l.sizeAfterSweep
	isFullAndDue := l.size >= capacity && now-l.sweptAt > int64(10*time.Second)
	if hasDoubled || isFullAndDue {
		s.sweep(l, now)
	}

	if l.size >= capacity {
		s.evict(l, max(l.size/evictedFraction, 1), now)
	}
}

// sweep removes all idle counters of a pool.
func (s *shard) sweep(l *lruList, now int64) {
	for c := l.oldest; c != nil; c = c.newer { // remove leaves c.newer as it is
		if c.isIdle(now) {
			s.remove(c)
		}
	}
	l.sizeAfterSweep = l.size
	l.sweptAt = now
}

func (s *shard) remove(c *counter) {
	s.highestRemovedTotal = max(s.highestRemovedTotal, c.ownTally.total)
	s.pools[c.pool].unlink(c)
	delete(s.counters, c.key)
}
