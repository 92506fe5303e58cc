package certstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// freshness makes this node catch up with the leader (a barrier) before reads that must not be stale. Concurrent
// callers share one barrier, so that unauthenticated ACME challenge requests cannot overload the leader.
type freshness struct {
	barrier func(ctx context.Context) error
	written atomic.Int64 // time of the last local write, in nanoseconds since start
	began   sync.Once
	start   time.Time

	mu      sync.Mutex
	running *barrierCall // the barrier in progress; new callers cannot share it, as it may miss recent writes
	next    *barrierCall // the queued barrier, which starts when the running one is done
}

// barrierCall is one barrier call, whose result several readers can wait for.
type barrierCall struct {
	done chan struct{}
	err  error
}

func (f *freshness) now() int64 {
	f.began.Do(func() { f.start = time.Now().Add(-time.Hour) })
	return int64(time.Since(f.start))
}

// wrote records the time of a write by this node. Other nodes may be writing too, so for the duration [recent],
// [freshness.check] catches up with the leader for any key, not only for ACME challenges.
func (f *freshness) wrote() { f.written.Store(f.now()) }

// check waits for a barrier if name is an ACME challenge or this node has written recently. It returns true if a
// barrier succeeded, in which case a lookup that found nothing is worth repeating.
func (f *freshness) check(ctx context.Context, name string) bool {
	if !isChallenge(name) && f.now()-f.written.Load() > int64(recent) {
		return false
	}
	f.mu.Lock()
	var mine *barrierCall
	switch {
	case f.running == nil:
		mine = &barrierCall{done: make(chan struct{})}
		f.running = mine
		go f.runBarriers(mine)
	case f.next == nil:
		f.next = &barrierCall{done: make(chan struct{})}
		mine = f.next
	default:
		mine = f.next
	}
	f.mu.Unlock()
	select {
	case <-mine.done:
		return mine.err == nil
	case <-ctx.Done():
		return false
	}
}

// runBarriers runs barrier a and then each queued one, until none is left.
func (f *freshness) runBarriers(a *barrierCall) {
	for a != nil {
		ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
		a.err = f.barrier(ctx)
		cancel()
		f.mu.Lock()
		close(a.done)
		a = f.next
		f.running = a
		f.next = nil
		f.mu.Unlock()
	}
}
