package storage

import (
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// flights tracks the values that getOrSetCache is computing. Package singleflight does not fit, because a computation
// runs on its caller's VM and ends with that call, and another caller must then take over.
type flights struct {
	mu      sync.Mutex
	running map[key]*flight
}

// flight is one computation.
type flight struct {
	key     key
	leader  store
	waits   *js.Waits // of the leader's call
	once    sync.Once
	done    chan struct{} // closed once outcome is set
	outcome outcome
}

// leaderChangedGeneration reports whether the leader, the caller that computes the value, now uses another generation
// of the cache than when f began, as happens when a change is undone. The other callers then must not get its outcome.
func (f *flight) leaderChangedGeneration() bool { return f.leader.currentKey(f.key) != f.key }

// outcome is how a flight has ended. It is zero if the flight was abandoned.
type outcome struct {
	value   []byte
	failure []byte // the thrown value, as compute.js describes it
}

// join returns the value that s has cached for k, or else the flight that computes it. If isLeader is true, the flight
// is new, and the caller must compute the value and end the flight. waits belongs to the caller.
func (fs *flights) join(s store, k key, waits func() *js.Waits) (value []byte, f *flight, isLeader bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()

	value = s.get(k)
	if value != nil {
		return value, nil, false
	}

	f = fs.running[k]
	if f != nil && !f.leaderChangedGeneration() {
		return nil, f, false
	}

	if fs.running == nil {
		fs.running = map[key]*flight{}
	}
	f = &flight{key: k, leader: s, waits: waits(), done: make(chan struct{})}
	fs.running[k] = f
	return nil, f, true
}

// end passes o to the callers that wait for f, unless the leader has changed its generation. If o has a value and f was
// not forgotten, end first calls save. Only the first call for a flight has an effect.
func (fs *flights) end(f *flight, o outcome, save func()) {
	f.once.Do(func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if fs.running[f.key] == f {
			delete(fs.running, f.key)
			if o.value != nil {
				save()
			}
		}

		if !f.leaderChangedGeneration() {
			f.outcome = o
		}
		close(f.done)
	})
}

// forget keeps the running computation of k from being joined or cached. It may have read the data that a script is
// about to replace or invalidate.
func (fs *flights) forget(k key) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.running, k)
}

// wait returns the outcome of f.
func (f *flight) wait(ctx context.Context) (outcome, error) {
	select {
	case <-f.done:
		return f.outcome, nil
	case <-ctx.Done():
		return outcome{}, context.Cause(ctx)
	}
}
