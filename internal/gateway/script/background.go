package script

import (
	"context"
	"sync"
)

// backgroundTasks counts script work outside of requests: scheduled runs and ctx.waitUntil promises. The tasks
// belong to the gateway, not to a configuration, so that a reload does not disturb them.
type backgroundTasks struct {
	mu      sync.Mutex
	running int
	none    chan struct{} // closed when running reaches 0; nil without a waiter
}

// start runs fn, which ends by itself when the time of its hook is up.
func (c *backgroundTasks) start(fn func()) {
	c.began()
	go func() {
		defer c.ended()
		fn()
	}()
}

func (c *backgroundTasks) began() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running++
}

func (c *backgroundTasks) ended() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	if c.running == 0 && c.none != nil {
		close(c.none)
		c.none = nil
	}
}

// wait returns how many still run when ctx ends.
func (c *backgroundTasks) wait(ctx context.Context) int {
	c.mu.Lock()
	if c.running == 0 {
		c.mu.Unlock()
		return 0
	}
	if c.none == nil {
		c.none = make(chan struct{})
	}
	none := c.none
	c.mu.Unlock()
	select {
	case <-none:
		return 0
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running
}
