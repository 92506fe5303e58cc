package candidate

import "sync/atomic"

// Mark labels the values that one canary has put into a cache that it shares with the baseline.
type Mark struct{ discarded atomic.Bool }

// Discarded reports whether the canary has ended without a promotion. The mark can be nil.
func (m *Mark) Discarded() bool { return m != nil && m.discarded.Load() }

// Discard invalidates the values that the canary has cached, and those that its open requests will cache.
func (t *Tally) Discard() { t.mark.discarded.Store(true) }

// OpenKey is the context key of a request's [Open] during a canary.
type OpenKey struct{}

// Mark returns the mark for a value that the request caches, or nil if the canary cannot have affected the value.
func (o *Open) Mark() *Mark {
	if o.InCanary && o.Affected() {
		return o.mark
	}
	return nil
}

// Saw notes that the request has read a cached value with the given mark, which can be nil.
func (o *Open) Saw(m *Mark) {
	if !o.InCanary && m == o.mark {
		o.mixed.Store(true)
	}
}

// Mixed reports whether a request of the baseline has read a value that the canary cached. It then counts for neither
// group: a bad value would fail both alike, which looks like an outage that the change did not cause.
func (o *Open) Mixed() bool { return o.mixed.Load() }
