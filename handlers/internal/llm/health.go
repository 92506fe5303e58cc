package llm

import (
	"sync"
	"time"
)

// An entry is skipped after maxFails failures, for a time that doubles from firstSkip up to maxSkip. The values are the
// same as for the URLs of a service.
const (
	maxFails  = 3
	firstSkip = time.Second
	maxSkip   = 30 * time.Second
)

// entryKey identifies an entry, a provider's model and service, across routes. A canary has its own, because it may
// change the service.
type entryKey struct {
	namespace, service, model string
	canary                    bool
}

// health tracks the entries that give no response. The health of their services is not enough, because one model can
// hang while others at the same URL respond.
type health struct {
	mu      sync.Mutex
	entries map[entryKey]failures
}

// failures describes the failures of an entry since its last response. A probe is a single call that tries a skipped
// entry, to find out whether it works again.
type failures struct {
	lastResponse time.Time
	count        int
	interval     time.Duration // between probes; 0 until the entry is skipped
	nextProbe    time.Time     // when the next probe is due
	probe        *call         // the request that is trying the skipped entry, or nil
}

func (f *failures) mayBeTried() bool { return f.probe == nil && !time.Now().Before(f.nextProbe) }

// isAvailable reports whether claimAttempt would now return true.
func (h *health) isAvailable(key entryKey) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.entries[key]
	return f.mayBeTried()
}

// claimAttempt reports whether a call may try an entry before the others. If the entry is being skipped and a probe is
// due, the call becomes that probe. After true, the caller must call recordAttempt.
func (h *health) claimAttempt(key entryKey, c *call) bool {
	h.mu.Lock()
	defer h.mu.Unlock()

	f := h.entries[key]
	if f.interval > 0 && f.mayBeTried() {
		f.probe = c
		h.entries[key] = f
	}
	return f.interval == 0 || f.probe == c
}

// recordResponse records that an entry has responded, so that it is no longer skipped.
func (h *health) recordResponse(key entryKey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entries[key] = failures{lastResponse: time.Now()}
}

// recordAttempt records the end of an attempt. A failure does not count against the entry if it has responded to other
// requests since the attempt began.
func (h *health) recordAttempt(key entryKey, c *call, began time.Time, failed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	f := h.entries[key]
	if failed && !began.Before(f.lastResponse) {
		f.count++
		// Start skipping the entry, or skip it for longer after a failed probe.
		if f.count == maxFails || f.probe == c {
			f.interval = min(max(2*f.interval, firstSkip), maxSkip)
			f.nextProbe = time.Now().Add(f.interval)
		}
	}
	if f.probe == c {
		f.probe = nil
	}
	h.entries[key] = f
}
