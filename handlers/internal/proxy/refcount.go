package proxy

import "sync"

// refCount counts the requests that use a proxy, so that it can be retired while they run. A retired proxy stops its
// background work once all requests have a response and so cannot be retried. It closes when the last request ends,
// which for a WebSocket may be much later.
type refCount struct {
	stop                func() // stops the background work
	close               func() // closes the connections
	closeRightAfterStop bool   // call close right after stop, because close itself delays closing streams

	mu      sync.Mutex
	retired bool
	stopped bool
	closed  bool
	waiting int // requests without a response
	open    int // requests that have not ended
}

// ref is the reference that one request holds. The zero value holds none.
type ref struct {
	count     *refCount
	responded bool
}

// acquire counts a new request.
func (c *refCount) acquire() ref {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting++
	c.open++
	return ref{count: c}
}

// markResponded records that the request will not be retried.
func (r *ref) markResponded() {
	if r.count != nil && !r.responded {
		r.count.mu.Lock()
		defer r.count.mu.Unlock()
		r.responded = true
		r.count.waiting--
		r.count.finishIfUnused()
	}
}

// release ends the request.
func (r *ref) release() {
	r.markResponded()
	r.count.mu.Lock()
	defer r.count.mu.Unlock()
	r.count.open--
	r.count.finishIfUnused()
}

// retire marks the proxy as no longer configured.
func (c *refCount) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired = true
	c.finishIfUnused()
}

// finishIfUnused calls stop and close of a retired proxy when they are due. The caller holds mu.
func (c *refCount) finishIfUnused() {
	if !c.retired || c.waiting > 0 {
		return
	}
	if !c.stopped {
		c.stopped = true
		c.stop()
	}
	if !c.closed && (c.open == 0 || c.closeRightAfterStop) {
		c.closed = true
		c.close()
	}
}
