package proxy

import (
	"context"
	"sync"
)

// refCount counts the requests that use a proxy, so that it can be retired while they run. A retired proxy stops its
// background work once all requests have a response and so cannot be retried. It closes when the last request ends,
// which for a WebSocket may be much later.
type refCount struct {
	stop       func() // stops the background work
	close      func() // closes the connections
	closeEarly bool   // call close right after stop, because close itself delays closing streams

	mu      sync.Mutex
	retired bool
	stopped bool
	closed  bool
	waiting int // requests without a response
	open    int // requests that have not ended
}

// ref is the reference that one request holds.
type ref struct {
	count     *refCount
	responded bool
}

type refKey struct{}

// acquire counts a new request.
func (c *refCount) acquire() *ref {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting++
	c.open++
	return &ref{count: c}
}

// markResponded records that the request of ctx has a response and will not be retried.
func markResponded(ctx context.Context) {
	if r, ok := ctx.Value(refKey{}).(*ref); ok {
		r.count.mu.Lock()
		defer r.count.mu.Unlock()
		r.markResponded()
	}
}

func (r *ref) markResponded() {
	if !r.responded {
		r.responded = true
		r.count.waiting--
		r.count.settle()
	}
}

// release ends the request.
func (r *ref) release() {
	r.count.mu.Lock()
	defer r.count.mu.Unlock()
	r.count.open--
	r.markResponded()
	r.count.settle()
}

// retire marks the proxy as no longer configured.
func (c *refCount) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired = true
	c.settle()
}

// settle calls stop and close when they are due. The caller holds mu.
func (c *refCount) settle() {
	if !c.retired || c.waiting > 0 {
		return
	}
	if !c.stopped {
		c.stopped = true
		c.stop()
	}
	if !c.closed && (c.open == 0 || c.closeEarly) {
		c.closed = true
		c.close()
	}
}
