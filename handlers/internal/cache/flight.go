package cache

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// flightKey identifies requests that are expected to get the same response.
type flightKey struct {
	cacheKey
	varyValues string // the request's values of the headers that Vary names
	// credentialsHash is that of the requests while the URL is known to have personal responses, and otherwise 0.
	credentialsHash uint64
}

// flight is a request to the upstream that others may wait for.
type flight struct {
	store   *cacheStore
	key     flightKey
	waiting atomic.Int32 // the number of requests that have joined

	credentialsHash uint64        // of the request that leads it
	personal        chan struct{} // closed once its response is known to be only for those credentials

	// invalidated closes the flight to new requests, which must not get a response from before the invalidation.
	invalidated atomic.Bool

	began    time.Time
	lastData atomic.Pointer[time.Time] // when the response last made progress; nil before its header
	patience time.Duration             // how long requests wait for progress, before one of them fetches again

	closed     chan struct{} // closed once new requests no longer find the flight
	isClosed   bool          // store.mu guards it
	reportOnce sync.Once     // see fetch.reportIfSlow

	once   sync.Once
	done   chan struct{}
	shared chan struct{} // closed with done, if there is an entry
	entry  *entry        // the result for the waiting requests; nil if each must be forwarded
	result string        // cacheHit or cacheStale
}

// joinOrStartFlight returns the flight to wait for, or starts one that the caller leads. v has the responses that are
// stored for k, or is nil. Their Vary header tells which of the request headers h matter. credentialsHash is
// that of the caller's request, and patience that of a new flight.
func (s *cacheStore) joinOrStartFlight(
	k cacheKey, v *variants, h http.Header, credentialsHash uint64, patience time.Duration,
) (f *flight, leads bool) {
	key := flightKey{cacheKey: k}
	if v != nil && len(v.entries) > 0 {
		key.varyValues = strings.Join(headerValues(h, v.entries[0].vary), "\n")
	}
	if v != nil && clock.Now().Before(v.personalUntil) {
		key.credentialsHash = credentialsHash
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	f = s.flights[key]
	if f != nil && !f.invalidated.Load() {
		f.waiting.Add(1)
		return f, false
	}

	f = &flight{
		store:           s,
		key:             key,
		credentialsHash: credentialsHash,
		personal:        make(chan struct{}),
		closed:          make(chan struct{}),
		done:            make(chan struct{}),
		shared:          make(chan struct{}),
		began:           time.Now(),
		patience:        patience,
	}
	s.flights[key] = f
	return f, true
}

// turnPersonal tells the waiting requests that the response is only for those with the leader's credentials. The leader
// calls it at most once, before the flight completes with an entry. f may be nil.
func (f *flight) turnPersonal() {
	if f == nil {
		return
	}
	if f.key.credentialsHash == 0 && f.key.user.credentialsHash == 0 { // requests with any credentials could join
		f.close()
	}
	close(f.personal)
}

// excludes returns a channel that is closed once the response is known not to be for a request with these credentials.
func (f *flight) excludes(credentialsHash uint64) <-chan struct{} {
	if credentialsHash == f.credentialsHash {
		return nil
	}
	return f.personal
}

// hasExcluded reports whether the channel of [flight.excludes] is closed.
func (f *flight) hasExcluded(credentialsHash uint64) bool {
	return credentialsHash != f.credentialsHash && f.isPersonal()
}

// releaseWaiters lets the waiting requests ask the upstream themselves.
func (f *flight) releaseWaiters() { f.complete(nil, "") }

// complete hands an entry to the waiting requests. Only the first call counts, and f may be nil.
func (f *flight) complete(e *entry, result string) {
	if f == nil {
		return
	}
	f.once.Do(func() {
		f.close()
		f.entry = e
		f.result = result
		close(f.done)
		if e != nil {
			close(f.shared)
		}
	})
}

// shareResultWith gives the entry of whichever flight completes first to the other, unless that is only for some
// requests, or may be outdated. It returns when one has completed.
func (f *flight) shareResultWith(other *flight) {
	first, second := f, other
	select {
	case <-f.done:
	case <-other.done:
		first, second = other, f
	}

	if first.entry != nil && !first.isPersonal() && !first.invalidated.Load() {
		second.complete(first.entry, first.result)
	}
}

// isPersonal reports whether [flight.turnPersonal] has been called.
func (f *flight) isPersonal() bool {
	select {
	case <-f.personal:
		return true
	default:
		return false
	}
}

// close lets new requests start another flight. Those that have joined this one go on waiting.
func (f *flight) close() {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	if f.isClosed {
		return
	}

	f.isClosed = true
	close(f.closed)
	if f.store.flights[f.key] == f {
		delete(f.store.flights, f.key)
	}
}

// noteProgress records that the header or a part of the body has arrived. f may be nil.
func (f *flight) noteProgress() {
	if f != nil {
		f.lastData.Store(new(time.Now()))
	}
}

func (f *flight) hasHeader() bool { return f.lastData.Load() != nil }

// silence returns how long the response has made no progress.
func (f *flight) silence() time.Duration {
	if !f.hasHeader() {
		return time.Since(f.began)
	}
	return time.Since(*f.lastData.Load())
}
