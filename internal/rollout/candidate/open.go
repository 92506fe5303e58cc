package candidate

import (
	"sync/atomic"
	"time"
)

// OpenRequest is a request in progress that a candidate, the change under test in a rehearsal or canary, may affect.
type OpenRequest struct {
	// InCanary is set if the canary serves it.
	InCanary bool
	// Route and Client are the route and the client that it counts for in a canary. Client is empty with [ByRequest].
	Route  Route
	Client string
	// Affected reports whether the candidate affects it, as far as it has got.
	Affected func() bool
	// ReachableChanges returns the positions of the changes that it may use. It can be nil.
	ReachableChanges func() []int
	// HasExpectedResponse is set if its response meets an [Expectation]. It then counts neither as an error nor for the
	// latency.
	HasExpectedResponse bool
	// Redirected is set if an upstream has redirected it, and the canary judges that.
	Redirected bool
	// HasCache is set if it has come to a response cache, and CacheHit if that has served it.
	HasCache, CacheHit bool
	// TimeSavedByCache is how long the response of a cache hit once took to fetch, or 0.
	TimeSavedByCache time.Duration

	began      time.Time
	latency    atomic.Int64 // the time until its response header, or 0 before that
	maxLatency time.Duration
}

// NoteResponse notes that the response header is being written. Only the first call has an effect.
func (o *OpenRequest) NoteResponse() { o.latency.CompareAndSwap(0, max(1, int64(time.Since(o.began)))) }

// RegisterRequest registers a request, unless the tally is finished.
func (t *Tally) RegisterRequest(request *OpenRequest) {
	request.began = time.Now()
	t.openMu.Lock()
	defer t.openMu.Unlock()
	if !t.finished {
		t.open[request] = true
	}
}

// UnregisterRequest removes a request that has ended. If it returns true, the caller counts the request and calls
// [Tally.DoneCounting].
func (t *Tally) UnregisterRequest(request *OpenRequest) bool {
	request.NoteResponse() // Caddy writes the header of an error later
	t.openMu.Lock()
	defer t.openMu.Unlock()
	if !t.open[request] {
		return false
	}
	delete(t.open, request)
	t.pending.Add(1)
	return true
}

// DoneCounting reports that the request for which [Tally.UnregisterRequest] returned true has been counted.
func (t *Tally) DoneCounting() { t.pending.Add(-1) }

// Idle reports whether no request is open or being decided.
func (t *Tally) Idle() bool {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	return len(t.open) == 0 && t.pending.Load() == 0
}

// Finish stops registering requests. With giveUp, it also drops the open ones. If reason is set, those among them that
// the candidate affects then count as undecided for that reason.
func (t *Tally) Finish(giveUp bool, reason string) {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	t.finished = true
	if !giveUp {
		return
	}

	for request := range t.open {
		if reason != "" && request.Affected() {
			t.CountTouched()
			t.CountUndecided(reason)
			t.CountUncompared(request.Route)
			if request.ReachableChanges != nil {
				t.MarkReached(request.ReachableChanges())
			}
		}
	}
	clear(t.open)
}

// countUnanswered counts the affected requests that still wait for their response header, by route and by whether the
// canary serves them.
func (t *Tally) countUnanswered() map[Route]Groups {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	waiting := map[Route]Groups{}
	for request := range t.open {
		if request.latency.Load() != 0 || !request.Affected() {
			continue
		}

		groups := waiting[request.Route]
		g := groups.groupFor(request.InCanary)
		g.Unanswered++
		if time.Since(request.began) >= maxWait {
			g.Overdue++
		}
		waiting[request.Route] = groups
	}
	return waiting
}
