package crypto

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

// maxCachedPasswords is how many results a passwordCache keeps. They take about a megabyte.
const maxCachedPasswords = 4096

// passwordCache shares the results of password comparisons among all VMs. It keeps mismatches too, because clients go
// on
// sending a password that has been changed.
type passwordCache struct {
	secret     []byte              // of the HMAC in the keys
	processors *semaphore.Weighted // leaves half of them to other requests

	mu          sync.Mutex
	comparisons *simplelru.LRU[passwordKey, *comparison]
}

// passwordKey identifies a hash and a password, without keeping the password in memory.
type passwordKey [sha256.Size]byte

// comparison is that of one password with one hash.
type comparison struct {
	lock    *semaphore.Weighted // guards the other fields; unlike a mutex, it lets a canceled caller stop waiting
	done    bool
	matched bool
}

func newPasswordCache() *passwordCache {
	// NewLRU fails only for a size below 1.
	comparisons, _ := simplelru.NewLRU[passwordKey, *comparison](maxCachedPasswords, nil)
	return &passwordCache{
		secret:      []byte(rand.Text()),
		processors:  semaphore.NewWeighted(int64(max(runtime.GOMAXPROCS(0)/2, 1))),
		comparisons: comparisons,
	}
}

// matches reports whether compare succeeds. It calls compare only if no other caller has done so for this hash and
// password. It returns an error if ctx ends while it waits.
func (c *passwordCache) matches(ctx context.Context, hash string, password []byte, compare func() error) (bool, error) {
	shared := c.comparisonOf(c.keyOf(hash, password))
	if err := shared.lock.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer shared.lock.Release(1)

	if shared.done {
		return shared.matched, nil
	}

	if err := c.processors.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer c.processors.Release(1)

	shared.matched = compare() == nil
	shared.done = true
	return shared.matched, nil
}

func (c *passwordCache) keyOf(hash string, password []byte) passwordKey {
	mac := hmac.New(sha256.New, c.secret)
	mac.Write(binary.AppendUvarint(nil, uint64(len(hash)))) // marks where the password begins
	mac.Write([]byte(hash))
	mac.Write(password)
	return passwordKey(mac.Sum(nil))
}

// comparisonOf finds or adds the comparison with a key.
func (c *passwordCache) comparisonOf(key passwordKey) *comparison {
	c.mu.Lock()
	defer c.mu.Unlock()

	shared, found := c.comparisons.Get(key)
	if !found {
		shared = &comparison{lock: semaphore.NewWeighted(1)}
		c.comparisons.Add(key, shared)
	}
	return shared
}
