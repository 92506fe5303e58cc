package jwt

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/json"
	"math"
	"sync"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	// maxCacheSize limits the memory of all caches of the process together, in bytes.
	maxCacheSize = 64 << 20
	// maxCachedToken is the length of the longest token that is cached, in bytes.
	maxCachedToken = 8 << 10
)

// sharedStore holds the tokens of all caches, so that memory does not grow with the number of policies.
var sharedStore = sync.OnceValue(func() *tokenStore {
	s := newTokenStore(maxCacheSize)
	memory.Process.Register(s, memory.Caches, memory.Owner{Policy: "jwt"})
	return s
})

// Cache remembers accepted tokens by hash, to skip their signature check. All [Rules] that share it must accept the
// same algorithms. It is safe for concurrent use, and a nil Cache is empty.
type Cache struct{ store *tokenStore }

// NewCache returns an empty cache. It shares a memory limit with all others, but no tokens.
func NewCache() *Cache { return &Cache{sharedStore()} }

// get returns a cached token if the issuer still has its signing key, else nil.
func (c *Cache) get(ctx context.Context, keys Keys, text string) *verifiedToken {
	if c == nil || len(text) > maxCachedToken {
		return nil
	}

	key := cacheKey{c, sha256.Sum256([]byte(text))}
	token := c.store.get(key)
	if token == nil {
		return nil
	}

	if found, err := keys.find(ctx, token.keyID, token.algorithm, token.isSigner); err != nil || found == nil {
		c.store.remove(key)
		return nil
	}
	return token
}

func (c *Cache) add(text string, token *verifiedToken) {
	if c != nil && len(text) <= maxCachedToken {
		token.isSigner = token.signedBy
		c.store.add(cacheKey{c, sha256.Sum256([]byte(text))}, token)
	}
}

type cacheKey struct {
	cache *Cache
	hash  [sha256.Size]byte
}

type cacheEntry struct {
	token *verifiedToken
	size  int
}

// tokenStore evicts the least recently used tokens when their memory exceeds a limit.
type tokenStore struct {
	mu          sync.Mutex
	tokens      *simplelru.LRU[cacheKey, cacheEntry]
	size, limit int
}

func newTokenStore(limit int) *tokenStore {
	s := &tokenStore{limit: limit}
	// NewLRU fails only for a size below 1.
	s.tokens, _ = simplelru.NewLRU(math.MaxInt, func(_ cacheKey, e cacheEntry) { s.size -= e.size })
	return s
}

func (s *tokenStore) get(key cacheKey) *verifiedToken {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.tokens.Get(key)
	return e.token
}

func (s *tokenStore) remove(key cacheKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tokens.Remove(key)
}

// add stores a token that has an expiry. It also evicts up to two expired tokens, so that memory follows the number of
// tokens in use and does not creep up to the limit.
func (s *tokenStore) add(key cacheKey, token *verifiedToken) {
	size := token.size()
	now := clock.Now()

	s.mu.Lock()
	defer s.mu.Unlock()
	for range 2 {
		if _, oldest, ok := s.tokens.GetOldest(); ok && oldest.token.registered.Expiry.Time().Before(now) {
			s.tokens.RemoveOldest()
		}
	}

	s.tokens.Remove(key) // concurrent requests may verify the same token
	s.tokens.Add(key, cacheEntry{token, size})
	s.size += size
	for s.size > s.limit {
		s.tokens.RemoveOldest()
	}
}

// Estimate implements [memory.Holder].
func (s *tokenStore) Estimate() (likely, possible uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(s.size), uint64(s.size)
}

// Free implements [memory.Holder]. It drops all tokens, which costs each client that returns one signature check.
func (s *tokenStore) Free() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	hadTokens := s.tokens.Len() > 0
	s.tokens.Purge()
	return hadTokens
}

// size estimates the memory of a cached token, rounding up. The length of its text is no measure: decoded JSON can be
// fifty times as large.
func (t *verifiedToken) size() int {
	const entryOverhead = 512 // the struct, its dates, and the store's list element and map slot
	return entryOverhead + sizeOf(t.keyID) + 32*len(t.registered.Audience) + sizeOf(t.claims)
}

// sizeOf estimates the memory of a decoded JSON value, in bytes. The constants are rounded up from the sizes of Go's
// strings, slices and maps.
func sizeOf(value any) (size int) {
	switch v := value.(type) {
	case string:
		return 32 + len(v) + len(v)/4 // the header, and rounding to a size class
	case json.Number:
		return sizeOf(string(v))
	case []any:
		size = 32 + 20*cap(v) // the header, and an interface value for each element
		for _, element := range v {
			size += sizeOf(element)
		}
	case map[string]any:
		size = 352 // the header and one group of 8 slots
		if len(v) > 8 {
			size += 88 * len(v) // a slot takes 33 bytes, and a map that has just grown is less than half full
		}
		for name, member := range v {
			size += 16 + len(name) + len(name)/4 + sizeOf(member) // the name, with rounding to a size class
		}
	}
	return size
}

// verifiedToken is a token with a verified signature.
type verifiedToken struct {
	keyID, algorithm string // from the header
	key              any    // the key that verified the signature
	registered       jwt.Claims
	claims           map[string]any
	isSigner         func(key any) bool // signedBy, bound once so that a cache hit does not allocate it
}

// signedBy reports whether key is the one that verified the signature.
func (t *verifiedToken) signedBy(key any) bool {
	if public, ok := key.(interface{ Equal(crypto.PublicKey) bool }); ok {
		return public.Equal(t.key)
	}
	secret, isSecret := key.([]byte)
	usedSecret, usedIsSecret := t.key.([]byte)
	return isSecret && usedIsSecret && bytes.Equal(secret, usedSecret)
}
