package ratelimit

import "time"

// A reset is identified by the time at which it was made. Every message has the last one that its sender knew of, so
// counts from before a reset do not come back from a node that missed it.

// Reset clears the counters of a claim, on all nodes.
func (l *Limiter) Reset(claim *Claim) {
	now := l.now()
	for _, key := range append([]Key{claim.Key}, claim.Also...) {
		key, _, expires := claim.Rule.currentKey(key, now)
		s := l.shard(key)
		s.mu.Lock()
		c := s.findOrCreateCounter(key, claim.Rule.partLength, expires, claim.Pool, now)
		c.clear(max(now, c.resetAt+1))
		l.markChanged(s, c, 0) // no count has changed, but the reset must be sent
		s.mu.Unlock()
	}
	l.saveSoon()
}

// clear drops all counts for a reset. The own total stays, because it must only grow.
func (c *counter) clear(resetAt int64) {
	c.resetAt = resetAt
	c.fullAt = 0
	c.unsentCount = 0
	c.ownTally = tally{total: c.ownTally.total}
	c.others = nil
}

// isResetInForce reports whether some node may still have counts from before a reset.
func (c *counter) isResetInForce(resetAt, now int64) bool {
	return resetAt != 0 && (c.expires != 0 || now-resetAt < 2*c.window()+int64(2*time.Hour))
}

// remembersReset reports whether the counter must be kept for its reset. That lasts a day longer than isResetInForce,
// so that no node rejects the messages of one whose clock is ahead.
func (c *counter) remembersReset(now int64) bool {
	return c.isResetInForce(c.resetAt, now-int64(24*time.Hour))
}

// mergeReset applies the reset of a message if it is new, and reports whether the counts of that message are valid.
// They are not if they date from before a reset that is still in force.
func (c *counter) mergeReset(resetAt, now int64) bool {
	if resetAt > c.resetAt && c.isResetInForce(resetAt, now) {
		c.clear(resetAt)
	}
	c.resetAt = max(c.resetAt, resetAt)
	return resetAt == c.resetAt || !c.isResetInForce(c.resetAt, now)
}
