package candidate

import "sync/atomic"

// Open is a request in progress that a candidate may affect.
type Open struct {
	// InCanary is set if the canary serves it.
	InCanary bool
	// Affected reports whether the candidate affects it, as far as it has got.
	Affected func() bool
	// Responding is set when its response header is written.
	Responding atomic.Bool
}

// Open registers a request, unless the tally is finished.
func (t *Tally) Open(request *Open) {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	if !t.finished {
		t.open[request] = true
	}
}

// Close removes a request that has ended. If it returns true, the caller counts the request and calls [Tally.End].
func (t *Tally) Close(request *Open) bool {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	if !t.open[request] {
		return false
	}
	delete(t.open, request)
	t.pending.Add(1)
	return true
}

// End follows [Tally.Close].
func (t *Tally) End() { t.pending.Add(-1) }

// Idle reports whether no request is open or being decided.
func (t *Tally) Idle() bool {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	return len(t.open) == 0 && t.pending.Load() == 0
}

// Finish stops registering requests. With giveUp, it drops the open ones; if reason is set, the affected ones among
// them count as undecided.
func (t *Tally) Finish(giveUp bool, reason string) {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	if t.finished = true; !giveUp {
		return
	}
	for request := range t.open {
		if reason != "" && request.Affected() {
			t.Touched()
			t.Undecided(reason)
		}
	}
	clear(t.open)
}

// unanswered counts the affected requests that still wait for their response header.
func (t *Tally) unanswered() (n ByGroup) {
	t.openMu.Lock()
	defer t.openMu.Unlock()
	for request := range t.open {
		switch {
		case request.Responding.Load() || !request.Affected():
		case request.InCanary:
			n.Canary++
		default:
			n.Live++
		}
	}
	return n
}
