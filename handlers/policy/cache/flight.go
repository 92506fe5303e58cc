package cache

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
)

// flightKey identifies requests that are expected to get the same response.
type flightKey struct {
	cacheKey
	varyValues string // the request's values of the headers that Vary names
}

// flight is a request to the upstream that others may wait for.
type flight struct {
	store   *cacheStore
	key     flightKey
	waiting atomic.Int32 // the number of requests that have joined

	// invalidated closes the flight to new requests, which must not get a response from before the invalidation.
	invalidated atomic.Bool

	once   sync.Once
	done   chan struct{}
	entry  *entry // the result for the waiting requests; nil if each must be forwarded
	result string // cacheHit or cacheStale
}

// joinOrStartFlight returns the flight to wait for, or starts one that the caller leads. v has the responses that are
// stored for k, or is nil. Their Vary header tells which of the request headers h matter.
func (s *cacheStore) joinOrStartFlight(k cacheKey, v *variants, h http.Header) (f *flight, leads bool) {
	key := flightKey{cacheKey: k}
	if v != nil && len(v.entries) > 0 {
		key.varyValues = strings.Join(headerValues(h, v.entries[0].vary), "\n")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	f = s.flights[key]
	if f != nil && !f.invalidated.Load() {
		f.waiting.Add(1)
		return f, false
	}

	f = &flight{store: s, key: key, done: make(chan struct{})}
	s.flights[key] = f
	return f, true
}

// releaseWaiters lets the waiting requests ask the upstream themselves.
func (f *flight) releaseWaiters() { f.complete(nil, "") }

// complete hands an entry to the waiting requests. Only the first call counts, and f may be nil.
func (f *flight) complete(e *entry, result string) {
	if f == nil {
		return
	}
	f.once.Do(func() {
		f.store.mu.Lock()
		if f.store.flights[f.key] == f {
			delete(f.store.flights, f.key)
		}
		f.store.mu.Unlock()
		f.entry = e
		f.result = result
		close(f.done)
	})
}
