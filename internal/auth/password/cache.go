package password

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"runtime"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"golang.org/x/sync/semaphore"
)

// maxCachedPasswords is how many results a cache keeps, and how many matches. They take about a megabyte.
const maxCachedPasswords = 4096

// cache shares the results of password comparisons. It keeps mismatches too, because clients go on sending a password
// that has been changed.
type cache struct {
	secret     []byte              // of the HMAC in the keys
	processors *semaphore.Weighted // leaves half of them to other requests

	mu          sync.Mutex
	comparisons *simplelru.LRU[cacheKey, *comparison]
	matching    *simplelru.LRU[cacheKey, *comparison] // those that have matched, which guesses must not push out
}

// cacheKey identifies a hash, a user and a password, without keeping the password in memory.
type cacheKey [sha256.Size]byte

// comparison is that of one password with one hash.
type comparison struct {
	lock    *semaphore.Weighted // guards the other fields; unlike a mutex, it lets a canceled caller stop waiting
	done    bool
	matched bool
}

func newCache() *cache {
	// NewLRU fails only for a size below 1.
	comparisons, _ := simplelru.NewLRU[cacheKey, *comparison](maxCachedPasswords, nil)
	matching, _ := simplelru.NewLRU[cacheKey, *comparison](maxCachedPasswords, nil)
	return &cache{
		secret:      []byte(rand.Text()),
		processors:  newProcessorSemaphore(),
		comparisons: comparisons,
		matching:    matching,
	}
}

// newProcessorSemaphore admits as many comparisons as may run at once.
func newProcessorSemaphore() *semaphore.Weighted {
	return semaphore.NewWeighted(int64(max(runtime.GOMAXPROCS(0)/2, 1)))
}

// matches reports whether compare succeeds. It calls compare only if no other caller has done so for this key.
// It returns an error if ctx ends while it waits, first in q and then for a processor.
func (c *cache) matches(ctx context.Context, q *Queue, key cacheKey, compare func() error) (bool, error) {
	shared := c.comparisonOf(key)
	if err := shared.lock.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer shared.lock.Release(1)

	if shared.done {
		return shared.matched, nil
	}

	if err := q.turns.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer q.turns.Release(1)

	if err := c.processors.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer c.processors.Release(1)

	shared.matched = compare() == nil
	shared.done = true
	if shared.matched {
		c.keepMatch(key, shared)
	}
	return shared.matched, nil
}

func (c *cache) keyOf(hash, user string, password []byte) cacheKey {
	mac := hmac.New(sha256.New, c.secret)
	for _, field := range []string{hash, user} {
		mac.Write(binary.AppendUvarint(nil, uint64(len(field)))) // marks where the next field begins
		mac.Write([]byte(field))
	}
	mac.Write(password)
	return cacheKey(mac.Sum(nil))
}

// comparisonOf finds or adds the comparison with a key.
func (c *cache) comparisonOf(key cacheKey) *comparison {
	c.mu.Lock()
	defer c.mu.Unlock()

	if matched, found := c.matching.Get(key); found {
		return matched
	}

	shared, found := c.comparisons.Get(key)
	if !found {
		shared = &comparison{lock: semaphore.NewWeighted(1)}
		c.comparisons.Add(key, shared)
	}
	return shared
}

func (c *cache) keepMatch(key cacheKey, matched *comparison) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.matching.Add(key, matched)
}
