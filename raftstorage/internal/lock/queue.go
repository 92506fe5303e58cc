package lock

import "slices"

// ticket is a caller's position in this node's queue for a lock. Only the first caller in the queue competes with other
// nodes for the lock.
type ticket struct {
	turn chan struct{} // closed when the ticket becomes first in its queue
}

// enqueue appends a ticket and reports whether it is the head.
func (m *Manager) enqueue(name string) (t *ticket, first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t = &ticket{turn: make(chan struct{})}
	m.queues[name] = append(m.queues[name], t)
	first = len(m.queues[name]) == 1
	if first {
		close(t.turn)
	}
	return t, first
}

// dequeue removes a ticket and wakes the new head.
func (m *Manager) dequeue(name string, t *ticket) {
	m.mu.Lock()
	defer m.mu.Unlock()
	queue := m.queues[name]
	i := slices.Index(queue, t)
	if i < 0 {
		return
	}

	queue = slices.Delete(queue, i, i+1)
	if len(queue) == 0 {
		delete(m.queues, name)
		return
	}

	m.queues[name] = queue
	if i == 0 {
		close(queue[0].turn)
	}
}
