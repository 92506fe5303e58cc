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
	barrier   func(ctx context.Context) error
	lastWrite atomic.Int64 // time of the last local write, in nanoseconds since start
	startOnce sync.Once
	start     time.Time

	mu      sync.Mutex
	running *barrierCall // the barrier in progress; new callers cannot share it, as it may miss recent writes
	next    *barrierCall // the queued barrier, which starts when the running one is done
}

// barrierCall is one barrier call, whose result several readers can wait for.
type barrierCall struct {
	done chan struct{}
	err  error
}

// now returns a monotonic time in nanoseconds. It starts at one hour, so that a lastWrite of 0 is not recent.
func (f *freshness) now() int64 {
	f.startOnce.Do(func() { f.start = time.Now().Add(-time.Hour) })
	return int64(time.Since(f.start))
}

// recordWrite records the time of a write by this node. Other nodes may be writing too, so for [recentPeriod],
// [freshness.catchUpIfNeeded] waits for the leader for any key, not only for ACME challenges.
func (f *freshness) recordWrite() { f.lastWrite.Store(f.now()) }

// catchUpIfNeeded waits for a barrier if name is an ACME challenge or this node has written recently. It returns true
// if a barrier succeeded, in which case a lookup that found nothing is worth repeating.
func (f *freshness) catchUpIfNeeded(ctx context.Context, name string) bool {
	if !isChallenge(name) && f.now()-f.lastWrite.Load() > int64(recentPeriod) {
		return false
	}

	call := f.requestBarrier()
	select {
	case <-call.done:
		return call.err == nil
	case <-ctx.Done():
		return false
	}
}

// requestBarrier returns a barrier that starts now or later. One that is already running may miss a write made just
// before this call, so only the next one is shared.
func (f *freshness) requestBarrier() *barrierCall {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.running == nil {
		f.running = &barrierCall{done: make(chan struct{})}
		go f.runBarriers(f.running)
		return f.running
	}
	if f.next == nil {
		f.next = &barrierCall{done: make(chan struct{})}
	}
	return f.next
}

// runBarriers runs the given barrier and then each queued one, until none is left.
func (f *freshness) runBarriers(call *barrierCall) {
	for call != nil {
		ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
		call.err = f.barrier(ctx)
		cancel()

		f.mu.Lock()
		close(call.done)
		call = f.next
		f.running = call
		f.next = nil
		f.mu.Unlock()
	}
}
