package lock

import "slices"

// ticket is a caller's position in this node's queue for a lock. Only the first caller in the queue competes with other
// nodes for the lock.
type ticket struct {
	turn chan struct{} // closed when the ticket becomes first in its queue
}

// enqueue appends a ticket and reports whether it is the head.
func (l *Manager) enqueue(name string) (t *ticket, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t = &ticket{turn: make(chan struct{})}
	l.queues[name] = append(l.queues[name], t)
	first = len(l.queues[name]) == 1
	if first {
		close(t.turn)
	}
	return t, first
}

// dequeue removes a ticket and wakes the new head.
func (l *Manager) dequeue(name string, t *ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := l.queues[name]
	i := slices.Index(queue, t)
	if i < 0 {
		return
	}
	queue = slices.Delete(queue, i, i+1)
	if len(queue) == 0 {
		delete(l.queues, name)
		return
	}
	l.queues[name] = queue
	if i == 0 {
		close(queue[0].turn)
	}
}
