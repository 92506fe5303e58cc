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
	idle    chan struct{} // closed when running reaches 0; nil without a waiter
}

// start runs fn on a new goroutine. fn must end by itself when the time of its hook is up.
func (t *backgroundTasks) start(fn func()) {
	t.add()
	go func() {
		defer t.done()
		fn()
	}()
}

func (t *backgroundTasks) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running++
}

func (t *backgroundTasks) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	if t.running == 0 && t.idle != nil {
		close(t.idle)
		t.idle = nil
	}
}

// wait blocks until no task runs or ctx ends, and returns the number of tasks that still run.
func (t *backgroundTasks) wait(ctx context.Context) int {
	t.mu.Lock()
	if t.running == 0 {
		t.mu.Unlock()
		return 0
	}
	if t.idle == nil {
		t.idle = make(chan struct{})
	}
	idle := t.idle
	t.mu.Unlock()

	select {
	case <-idle:
		return 0
	case <-ctx.Done():
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running
}
