package storage

import (
	"math"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The bounds of a cache, in bytes.
const (
	maxTotal = 64 << 20
	maxValue = maxTotal / 8
	maxID    = 1024 // the rest of a longer id is replaced with a digest
	overhead = 256  // approximate size of an entry, excluding its id and value
)

// Cache is an LRU cache of JSON values, limited to 64 MiB across all namespaces. It has no goroutine: an expired entry
// uses space until it is looked up or evicted.
type Cache struct {
	mu       sync.Mutex
	entries  *simplelru.LRU[key, entry]
	size     int
	replayOf *Cache // if set, this Cache has no entries of its own and only reads from that one; see ReplayView

	secrets map[resource.Key]map[string]bool // by module, the names of the secrets that it has read

	undoIndexes   map[resource.Key]uint64 // by module or secret, the index of the first table after its latest undo
	lastUndoIndex uint64                  // the highest index in undoIndexes
	canaries      map[string]string       // the IDs of the running canaries, by namespace or "" for all

	computing flights
}

func (c *Cache) flights() *flights { return &c.computing }

// key identifies a cached value. Its generation is zero for live values; see [generation].
type key struct {
	namespace, id string
	generation
}

// inGeneration returns the same key in the generation g.
func (k key) inGeneration(g generation) key { return key{k.namespace, k.id, g} }

// live returns the same key in the live generation.
func (k key) live() key { return k.inGeneration(generation{}) }

// entry is a cached value. The value is immutable.
type entry struct {
	value     []byte
	expires   time.Time // the zero time means that the entry never expires
	writers   []module  // the module that wrote this value, then those that wrote the values it replaced
	shared    bool      // written with the option shared
	scheduled bool      // whether a scheduled job has written it
	provided  bool      // stored without a lookup before it; see provided.go
	testWrite bool      // see [access.isTestWrite]
}

// unexpired reports whether the entry has not expired.
func (e entry) unexpired() bool { return e.expires.IsZero() || clock.Now().Before(e.expires) }

func (k key) size(e entry) int { return len(k.namespace) + len(k.id) + len(e.value) + overhead }

// New returns an empty cache.
func New() *Cache {
	c := &Cache{undoIndexes: map[resource.Key]uint64{}, secrets: map[resource.Key]map[string]bool{}}
	// NewLRU fails only for sizes below 1. The limit is on bytes, which add enforces.
	c.entries, _ = simplelru.NewLRU(math.MaxInt, func(k key, e entry) { c.size -= k.size(e) })
	return c
}

// peek is like lookup, but neither updates the LRU order nor removes an expired entry.
func (c *Cache) peek(k key) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.entries.Peek(k); ok && e.unexpired() {
		return e.value
	}
	return nil
}

// lookup returns the entry for k, unless it is missing or expired. c.mu must be held.
func (c *Cache) lookup(k key) (entry, bool) {
	e, ok := c.entries.Get(k)
	if ok && !e.unexpired() {
		c.entries.Remove(k)
		return entry{}, false
	}
	return e, ok
}

// add stores e under k, and evicts the least recently used entries if the cache is too large. c.mu must be held.
func (c *Cache) add(k key, e entry) {
	k.id = strings.Clone(k.id) // a substring would keep its whole source, such as a body, in memory
	c.entries.Remove(k)
	c.entries.Add(k, e)

	c.size += k.size(e)
	for c.size > maxTotal {
		c.entries.RemoveOldest()
	}
}

// remove deletes k, and reports whether it had an unexpired value.
func (c *Cache) remove(k key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries.Peek(k)
	c.entries.Remove(k)
	return ok && e.unexpired()
}
