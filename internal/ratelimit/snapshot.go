package ratelimit

import "slices"

// allProcesses selects the counts of every process, in place of the ID of one.
const allProcesses = 0

// encodeCountsOf encodes the counters and usage totals of a process.
func (l *Limiter) encodeCountsOf(node uint64, emit func(message []byte) error) error {
	if err := l.encodeCountersOf(node, emit); err != nil {
		return err
	}
	return l.totals.encode(emit, partsOfProcess(node))
}

// encodeCountersOf encodes the counters of a process that the other nodes still need.
func (l *Limiter) encodeCountersOf(node uint64, emit func(message []byte) error) error {
	now := l.now()
	isNeeded := func(c *counter) bool { return !c.isSettled(now) }
	return l.encodeSnapshot(node, isNeeded, emit)
}

// isSettled reports whether the counter's period has ended, and the totals have all its counts.
func (c *counter) isSettled(now int64) bool {
	ended := c.expires != 0 && now >= c.expires
	return ended && !slices.ContainsFunc(c.others, func(o otherTally) bool { return !keepsTotals(o.node) })
}

// encodeSnapshot passes to emit messages with the counts that one process has in the selected counters. source is the
// ID of that process, or [allProcesses]. It also drops idle counters. It first emits the positions of limits (see
// olddata_positions.go) and the names of models.
func (l *Limiter) encodeSnapshot(source uint64, selected func(*counter) bool, emit func(message []byte) error) error {
	for _, message := range append(l.positionMessages(), l.modelMessages()...) {
		if err := emit(message); err != nil {
			return err
		}
	}

	messages := map[uint64][]byte{} // by the process that has counted
	for i := range l.shards {
		l.visitAndDropIdle(&l.shards[i], func(c *counter) {
			if selected(c) {
				l.appendCounter(messages, source, c)
			}
		})

		isLastShard := i == shardCount-1
		if err := emitDueMessages(messages, isLastShard, emit); err != nil {
			return err
		}
	}
	return nil
}

// appendCounter appends the counts that the process source, or [allProcesses], has in c to the messages of those
// processes. It begins a message where there is none. The caller holds the lock of c's shard.
func (l *Limiter) appendCounter(messages map[uint64][]byte, source uint64, c *counter) {
	wanted := func(node uint64) bool { return source == allProcesses || source == node }
	add := func(node uint64, t tally) {
		if messages[node] == nil {
			messages[node] = newMessage(kindSnapshot, node)
		}
		messages[node] = c.appendTally(messages[node], &t)
	}

	counted := c.ownTally.sum > 0 || c.refunded             // other nodes may still have a refunded count
	if (counted && wanted(l.processID)) || c.resetAt != 0 { // any process may have made the reset
		// Note whether this snapshot includes counts that are also queued to be sent on their own.
		c.unsentInSnapshot = c.isQueued
		add(l.processID, c.ownTally)
	}
	for i := range c.others {
		if other := &c.others[i]; other.sum > 0 && wanted(other.node) {
			add(other.node, other.toTally())
		}
	}
}

// emitDueMessages emits the messages that are large enough, and deletes them from the map. It emits all if flushAll is
// set, or if too much is buffered.
func emitDueMessages(messages map[uint64][]byte, flushAll bool, emit func(message []byte) error) error {
	buffered := 0
	for _, message := range messages {
		buffered += len(message)
	}

	for node, message := range messages {
		if len(message) >= snapshotMessageSize || buffered >= maxBuffered || flushAll {
			if err := emit(message); err != nil {
				return err
			}
			delete(messages, node)
		}
	}
	return nil
}

// visitAndDropIdle calls f for the counters of a shard that are not idle, and drops the others.
func (l *Limiter) visitAndDropIdle(s *shard, f func(*counter)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.now()
	for p := range s.pools {
		for c := s.pools[p].oldest; c != nil; c = c.newer {
			if c.isIdle(now) {
				s.remove(c)
			} else {
				f(c)
			}
		}
	}
}
