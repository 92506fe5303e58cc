package cache

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// shrinkDuration is how long a store stays smaller after the node was short of memory.
const shrinkDuration = time.Minute

// shrinker is the state of a store's [memory.Holder] methods.
type shrinker struct {
	configured uint64       // the size of the store while memory is not short, in bytes
	count      atomic.Int64 // how often the store has shrunk
	register   sync.Once
}

// noteGrowth tells the node's memory signal that a request is about to store a response. Routes with the same step
// share the store, and reports name the first of them.
func (s *cacheStore) noteGrowth(state *request.State) {
	s.shrinker.register.Do(func() { memory.Process.Register(s, memory.Caches, state.MemoryOwner("cache")) })
	memory.Process.Read() // so that the signal reacts to a cache that fills quickly
}

// unregister removes the store from the signal for good, even if a late request still stores a response.
func (s *cacheStore) unregister() {
	s.shrinker.register.Do(func() {})
	memory.Process.Unregister(s)
}

// Estimate implements [memory.Holder].
func (s *cacheStore) Estimate() (likely, possible uint64) {
	size := s.urls.WeightedSize()
	return size, size
}

// Free implements [memory.Holder]. It evicts a quarter of the responses, and keeps the store at that size for a minute.
// It leaves a sixteenth of the configured size, so that a node whose memory is always short still caches.
func (s *cacheStore) Free() bool {
	size := s.urls.WeightedSize()
	floor := s.shrinker.configured / 16
	if size <= floor {
		return false
	}
	s.urls.SetMaximum(max(size/4*3, floor))

	count := s.shrinker.count.Add(1)
	time.AfterFunc(shrinkDuration, func() {
		if s.shrinker.count.Load() == count {
			s.urls.SetMaximum(s.shrinker.configured)
		}
	})
	return true
}

var _ memory.Holder = (*cacheStore)(nil)
