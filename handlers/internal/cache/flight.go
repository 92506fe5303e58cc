package cache

import (
	"net/http"
	"slices"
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

// flight is a response that several requests may wait for. It begins with one fetch, and gets another whenever it is
// overdue. The first entry of any of them completes it.
type flight struct {
	store   *cacheStore
	key     flightKey
	waiting atomic.Int32 // the number of requests that have joined

	closed     chan struct{} // closed once new requests no longer find the flight
	isClosed   bool          // store.mu guards it
	reportOnce sync.Once     // see fetch.reportIfSlow

	personal chan struct{} // closed once the response is known to be only for the credentials of owner
	done     chan struct{} // closed once the flight has completed
	shared   chan struct{} // closed with done, if there is a fresh entry

	mu      sync.Mutex // guards the fields below; never lock store.mu while holding it
	running []*fetch   // those that may still bring the entry, oldest first
	pace    pace
	owner   uint64 // a hash of credentials; see personal
	entry   *entry // the result for the waiting requests; nil if each must be forwarded
	result  string // cacheHit or cacheStale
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
	if f != nil && !f.isInvalidated() {
		f.waiting.Add(1)
		return f, false
	}

	f = &flight{
		store:    s,
		key:      key,
		personal: make(chan struct{}),
		closed:   make(chan struct{}),
		done:     make(chan struct{}),
		shared:   make(chan struct{}),
		pace:     newPace(patience),
	}
	s.flights[key] = f
	return f, true
}

// isInvalidated reports whether the response may be from before an invalidation, so that new requests must not get it.
func (f *flight) isInvalidated() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.running, func(member *fetch) bool { return member.invalidated.Load() })
}

// add registers a fetch that is about to be forwarded. f may be nil.
func (f *flight) add(member *fetch) {
	if f == nil {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.excludes(member) {
		f.running = append(f.running, member)
	}
}

// remove unregisters a fetch that has ended or failed. The waiting requests are released, unless another fetch may
// still serve them. Only the first call for a fetch counts, and f may be nil.
func (f *flight) remove(member *fetch) {
	if f == nil || hasFired(f.done) {
		return
	}

	f.mu.Lock()
	wasRunning := slices.Contains(f.running, member)
	f.running = slices.DeleteFunc(f.running, func(other *fetch) bool { return other == member })
	isHopeless := len(f.running) == 0 || f.pace.hopeLeft() <= 0
	f.mu.Unlock()

	if wasRunning && isHopeless {
		f.releaseWaiters(member)
	}
}

// awaitsEarlierFetch reports whether a fetch that began before member may still bring the entry. f may be nil.
func (f *flight) awaitsEarlierFetch(member *fetch) bool {
	if f == nil || hasFired(f.done) {
		return false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Index(f.running, member) > 0 && f.pace.hopeLeft() > 0
}

// turnPersonal tells the waiting requests that the response is only for those with the credentials of member, which
// calls it before it completes the flight. From then on, fetches with other credentials have no effect on the flight.
// f may be nil.
func (f *flight) turnPersonal(member *fetch) {
	if f == nil {
		return
	}
	if f.key.credentialsHash == 0 && f.key.user.credentialsHash == 0 { // requests with any credentials could join
		f.close()
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if hasFired(f.personal) || hasFired(f.done) {
		return
	}
	f.owner = member.credentialsHash
	close(f.personal)
	f.running = slices.DeleteFunc(f.running, f.excludes)
}

// excludes reports whether the response is known not to be for the credentials of a request. It needs no lock, because
// owner is set once, before personal is closed.
func (f *flight) excludes(member *fetch) bool {
	return hasFired(f.personal) && member.credentialsHash != f.owner
}

// releaseWaiters lets the waiting requests ask the upstream themselves.
func (f *flight) releaseWaiters(by *fetch) { f.complete(by, nil, "") }

// complete hands an entry to the waiting requests, and to the clients of the other fetches. Only the first call counts,
// and f may be nil.
func (f *flight) complete(by *fetch, e *entry, result string) {
	if f == nil || hasFired(f.done) {
		return
	}
	f.close()

	f.mu.Lock()
	defer f.mu.Unlock()
	if hasFired(f.done) || f.excludes(by) {
		return
	}
	f.entry = e
	f.result = result
	close(f.done)

	// A stale entry stops no fetch, or a slow upstream that rejects a second request would never refresh it.
	if result == cacheHit {
		close(f.shared)
		for _, member := range f.running {
			member.overtakeWith(e)
		}
	}
}

// outcomeFor returns the flight's entry and its result. The entry is nil if there is none, or none yet, for the
// credentials of a request.
func (f *flight) outcomeFor(member *fetch) (_ *entry, result string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.excludes(member) {
		return nil, ""
	}
	return f.entry, f.result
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
func (f *flight) noteProgress(by *fetch) {
	if f == nil || f.excludes(by) {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.pace.noteProgress()
}

// currentPace returns a copy of the flight's pace.
func (f *flight) currentPace() pace {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pace
}

// claimNextFetch reports whether the flight is overdue. If so, the caller must fetch, and the others wait anew.
func (f *flight) claimNextFetch() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if hasFired(f.done) || f.pace.patienceLeft() > 0 {
		return false
	}
	f.pace.noteNextFetch()
	return true
}

// hasFired reports whether a channel is closed.
func hasFired(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}
