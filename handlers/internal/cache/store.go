package cache

import (
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/maypok86/otter/v2"
)

// variants are the responses for one URL, the newest first. They never change.
type variants struct {
	revision        uint64 // the revision of the route
	entries         []*entry
	noCollapseUntil time.Time // until then, no request waits for the response of another
	personalUntil   time.Time // until then, no request waits for that of a request with other credentials
}

// copyFor returns a copy of v, or empty variants if v is nil or of another revision than k.
func (v *variants) copyFor(k cacheKey) *variants {
	if v == nil || v.revision != k.revision {
		return &variants{revision: k.revision}
	}
	return new(*v)
}

// match returns the newest response that matches the request header h and the response headers of earlier steps, or
// nil. v may be nil.
func (v *variants) match(h, earlier http.Header) *entry {
	if v != nil {
		for _, e := range v.entries {
			if e.matches(h, earlier) {
				return e
			}
		}
	}
	return nil
}

const (
	// maxVariants bounds the responses for one URL.
	maxVariants = 64

	// entryWeight is about what an entry needs beside its body and headers, in bytes.
	entryWeight = 512

	// noCollapseDuration is how long requests for an uncacheable URL are not collapsed, that is, do not wait to share
	// one upstream response.
	noCollapseDuration = 2 * time.Minute
)

// slotWeight estimates the memory of a slot (the part of a cache key that selects a list of variants) and of its
// variants, in bytes.
func slotWeight(k slot, v *variants) uint32 {
	keyBytes := len(k.host) + len(k.path) + len(k.clientPath) + len(k.query)
	weight := entryWeight*(1+len(k.invalidationTargets())) + keyBytes
	for _, e := range v.entries {
		weight += e.weight()
	}
	return uint32(min(weight, math.MaxUint32)) //nolint:gosec // it fits
}

// cacheStore has the responses, and the requests that others wait for.
type cacheStore struct {
	urls     *otter.Cache[slot, *variants]
	index    *urlIndex[slot] // finds the slots of a URL
	maxBytes int             // the memory limit, in bytes
	shrinker shrinker

	// pendingFetches has a flag for each forwarded request, which an invalidation of its URL sets.
	pendingFetches *urlIndex[*atomic.Bool]

	mu      sync.Mutex
	flights map[flightKey]*flight
}

func newCacheStore(maxBytes int64) (s *cacheStore, err error) {
	index := newURLIndex[slot]() // the callback must not keep the store alive
	s = &cacheStore{
		pendingFetches: newURLIndex[*atomic.Bool](),
		flights:        map[flightKey]*flight{},
		index:          index,
		maxBytes:       int(min(maxBytes, math.MaxInt32)),
		shrinker:       shrinker{configured: uint64(maxBytes)},
	}
	s.urls, err = otter.New(&otter.Options[slot, *variants]{
		MaximumWeight: uint64(maxBytes), Weigher: slotWeight, //nolint:gosec // it is positive
		OnAtomicDeletion: func(e otter.DeletionEvent[slot, *variants]) {
			if e.Cause != otter.CauseReplacement {
				index.remove(e.Key, e.Key)
			}
		},
	})
	return s, err
}

// find returns the variants for a key, or nil if there are none for its revision.
func (s *cacheStore) find(k cacheKey) *variants {
	if v, ok := s.urls.GetIfPresent(k.slot); ok && v.revision == k.revision {
		return v
	}
	return nil
}

// put stores the entry e. It drops replaced, which may be nil, and any other entry for the same requests. It does
// nothing if invalidated is set, which means that the URL was invalidated after the request was sent, or if a
// fresh response to a later request has overtaken e.
func (s *cacheStore) put(k cacheKey, e, replaced *entry, invalidated *atomic.Bool, now time.Time) {
	s.urls.Compute(k.slot, func(current *variants, _ bool) (*variants, otter.ComputeOp) {
		// Index the slot before checking the flag, so that a concurrent invalidation either finds the slot or has set
		// the flag. The slot is both the value in the index and the source of the URLs under which it is listed.
		s.index.add(k.slot, k.slot)
		if invalidated.Load() {
			if current == nil {
				s.index.remove(k.slot, k.slot)
			}
			return nil, otter.CancelOp
		}

		next := current.copyFor(k)
		overtakes := func(other *entry) bool {
			return other.requestedAt.After(e.requestedAt) && other.sameVariant(e) && other.isFresh(now)
		}
		if slices.ContainsFunc(next.entries, overtakes) {
			return nil, otter.CancelOp
		}

		next.entries = s.prependEntry(e, next.entries, replaced)
		next.noCollapseUntil = time.Time{}
		if !e.isFresh(now) { // the upstream wants every request revalidated
			next.noCollapseUntil = now.Add(noCollapseDuration)
		}
		return next, otter.WriteOp
	})
}

// prependEntry returns a new list with e and the older entries, except replaced and those for the same requests as e.
// The entries of a slot are evicted together, so it also drops the oldest to stay within half of the store, and within
// maxVariants.
func (s *cacheStore) prependEntry(e *entry, older []*entry, replaced *entry) []*entry {
	entries := []*entry{e}
	if len(older) == 0 {
		return entries
	}

	room := s.maxBytes/2 - e.weight()
	for _, old := range older {
		if old == replaced || old.sameVariant(e) {
			continue
		}
		room -= old.weight()
		if room < 0 || len(entries) == maxVariants {
			break
		}
		entries = append(entries, old)
	}
	return entries
}

// pauseCollapsing lets the requests for a key go to the upstream without waiting for each other, for
// noCollapseDuration. It is for responses that cannot be stored.
func (s *cacheStore) pauseCollapsing(k cacheKey, now time.Time) {
	s.update(k, func(v *variants) { v.noCollapseUntil = now.Add(noCollapseDuration) })
}

// separateFlights lets the requests for a key wait only for those with the same credentials, for noCollapseDuration. It
// is for personal responses.
func (s *cacheStore) separateFlights(k cacheKey, now time.Time) {
	s.update(k, func(v *variants) { v.personalUntil = now.Add(noCollapseDuration) })
}

// update replaces the variants of a key with an edited copy.
func (s *cacheStore) update(k cacheKey, edit func(*variants)) {
	s.urls.Compute(k.slot, func(v *variants, _ bool) (*variants, otter.ComputeOp) {
		s.index.add(k.slot, k.slot)
		next := v.copyFor(k)
		edit(next)
		return next, otter.WriteOp
	})
}

// removeEntries removes the responses of a key for which shouldRemove returns true.
func (s *cacheStore) removeEntries(k cacheKey, shouldRemove func(*entry) bool) {
	s.urls.ComputeIfPresent(k.slot, func(v *variants) (*variants, otter.ComputeOp) {
		next := *v
		next.entries = slices.DeleteFunc(slices.Clone(v.entries), shouldRemove)
		return &next, otter.WriteOp
	})
}

// invalidate removes the responses of all routes and users for a URL, and those that are in flight.
func (s *cacheStore) invalidate(t target) {
	for _, invalidated := range s.pendingFetches.find(t) {
		invalidated.Store(true)
	}
	s.removeURL(t)
}

// removeURL removes the stored responses of all routes and users for a URL.
func (s *cacheStore) removeURL(t target) {
	for _, found := range s.index.find(t) {
		s.urls.Invalidate(found)
	}
}

// purge removes the slots with a matching entry, and returns their number.
func (s *cacheStore) purge(matches func(slot, *entry) bool) (n int) {
	for _, invalidated := range s.pendingFetches.all() { // their tags are not known yet
		invalidated.Store(true)
	}
	for k, v := range s.urls.All() {
		if slices.ContainsFunc(v.entries, func(e *entry) bool { return matches(k, e) }) {
			s.urls.Invalidate(k)
			n++
		}
	}
	return n
}
