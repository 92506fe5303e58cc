// Package memoize remembers the latest results of a pure function of a byte string.
package memoize

import (
	"hash/maphash"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// A table forgets the least recently used results beyond either limit.
const (
	maxEntries  = 256
	maxKeyBytes = 2 << 20
)

// Table is a cache. Its zero value is empty, it starts no goroutine, and it is safe for concurrent use.
type Table[T any] struct {
	mu       sync.Mutex
	seed     maphash.Seed
	entries  *simplelru.LRU[uint64, entry[T]] // by hash, so that a lookup does not copy its key
	keyBytes int
}

type entry[T any] struct {
	key   string
	value T
}

// Get returns the value of a key, and calls compute if it has none. Callers share values, and must not modify them.
func (t *Table[T]) Get(key []byte, compute func() T) T {
	hash, cached, found := t.lookup(key)
	if found && cached.key == string(key) {
		return cached.value
	}

	cached = entry[T]{string(key), compute()}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries.Remove(hash) // Add would replace an entry without subtracting its size
	t.entries.Add(hash, cached)

	t.keyBytes += len(cached.key)
	for t.keyBytes > maxKeyBytes {
		t.entries.RemoveOldest()
	}
	return cached.value
}

func (t *Table[T]) lookup(key []byte) (hash uint64, cached entry[T], found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.seed = maphash.MakeSeed()
		// NewLRU fails only for a size below 1.
		t.entries, _ = simplelru.NewLRU(maxEntries, func(_ uint64, old entry[T]) { t.keyBytes -= len(old.key) })
	}

	hash = maphash.Bytes(t.seed, key)
	cached, found = t.entries.Get(hash)
	return hash, cached, found
}
