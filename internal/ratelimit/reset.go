package ratelimit

import "time"

// A reset is the time at which it was made. Every message has the last one that its sender knew of, so counts from
// before a reset do not come back from a node that missed it.

// Reset clears the counters of a claim, on all nodes.
func (l *Limiter) Reset(q *Claim) {
	now := l.now()
	for _, key := range append([]Key{q.Key}, q.Also...) {
		key, _, expires := q.Rule.locate(key, now)
		s := l.shard(key)
		s.mu.Lock()
		c := s.counter(key, q.Rule.length, expires, q.Pool, now)
		c.clear(max(now, c.resetAt+1))
		l.markChanged(s, c, 0)
		s.mu.Unlock()
	}
	l.saveSoon()
}

func (c *counter) clear(reset int64) {
	c.resetAt = reset
	c.fullAt = 0
	c.unsent = 0
	c.own = tally{total: c.own.total}
	c.others = nil
}

// inForce reports whether some node may still have counts from before a reset.
func (c *counter) inForce(reset, now int64) bool {
	return reset != 0 && (c.expires != 0 || now-reset < 2*c.window()+int64(2*time.Hour))
}

// remembersReset outlasts inForce, so that no node rejects the messages of one whose clock is ahead.
func (c *counter) remembersReset(now int64) bool {
	return c.inForce(c.resetAt, now-int64(24*time.Hour))
}

// hearReset applies the reset of a message if it is new, and reports whether the counts of that message are valid.
func (c *counter) hearReset(reset, now int64) bool {
	if reset > c.resetAt && c.inForce(reset, now) {
		c.clear(reset)
	}
	c.resetAt = max(c.resetAt, reset)
	return reset == c.resetAt || !c.inForce(c.resetAt, now)
}
