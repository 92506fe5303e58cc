package jwt

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

var cacheSecret = strings.Repeat("a", 32)

// numberedToken returns a distinct token for each n, valid for an hour, with more claims as JSON members.
func numberedToken(t *testing.T, n int, more string) string {
	t.Helper()
	claims := fmt.Appendf(nil, `{"sub":"user-%d","exp":%d,%s}`, n, time.Now().Add(time.Hour).Unix(), more)
	text, err := Sign(claims, []byte(cacheSecret), jose.HS256)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

const typicalClaims = `"iss":"https://id.example/realms/shop","aud":["shop","account"],"iat":1,"jti":"6f1c2f0e-8a54-4f6b-9d0a-3c1e5b7a9d21",` +
	`"scope":"openid profile email","email":"ada@example.com","name":"Ada Lovelace","realm_access":{"roles":["user","buyer"]}`

func TestCacheHoldsManyTokens(t *testing.T) {
	rules := Rules{Keys: sharedSecret(cacheSecret), Cache: NewCache()}
	text := numberedToken(t, 0, typicalClaims)
	wantVerify(t, &rules, text, "")
	token := rules.Cache.get(t.Context(), rules.Keys, text)
	for n := range 10_000 {
		rules.Cache.add(fmt.Sprint(n), token)
	}
	if rules.Cache.get(t.Context(), rules.Keys, text) == nil {
		t.Error("10,000 typical tokens do not fit")
	}
}

// The heap stays within the limit for any number of caches and any shape of claims.
func TestCacheMemory(t *testing.T) {
	const limit = 512 << 10
	list := func(element string, n int) string {
		return `"a":[` + strings.Repeat(element+",", n) + element + "]"
	}

	var members []string
	for i := range 460 {
		members = append(members, fmt.Sprintf(`"%d":0`, i))
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}

	for name, claims := range map[string]string{
		"minimal": `"a":1`, "typical": typicalClaims, "a long string": `"a":"` + strings.Repeat("x", 5500) + `"`,
		"objects": list(`{"":0}`, 800), "arrays": list(`[0]`, 1400), "numbers": list(`1e20`, 1100),
		"members":   strings.Join(members, ","),
		"audiences": `"aud":[` + strings.Repeat(`"a",`, 1400) + `"a"]`,
	} {
		t.Run(name, func(t *testing.T) {
			store, before := newTokenStore(limit), heap()
			for n := 0; store.tokens.Len() > n/2 || n == 0; n++ { // until half of the tokens were evicted
				if n > limit/100 {
					t.Fatal("no token is evicted")
				}
				rules := Rules{Keys: sharedSecret(cacheSecret), Cache: &Cache{store}}
				wantVerify(t, &rules, numberedToken(t, n, claims), "")
			}

			if used := heap() - before; used > limit || used < limit/4 {
				t.Errorf("%d tokens take %d bytes; the limit is %d", store.tokens.Len(), used, limit)
			}
			runtime.KeepAlive(store)
		})
	}
}

// Caches share memory, but a token that one has accepted is unknown to another.
func TestCachesShareNoTokens(t *testing.T) {
	lenient := Rules{Keys: sharedSecret(cacheSecret), Cache: NewCache()}
	strict := Rules{
		Keys:       sharedSecret(cacheSecret),
		Algorithms: []jose.SignatureAlgorithm{jose.HS512},
		Cache:      NewCache(),
	}
	if lenient.Cache.store != strict.Cache.store {
		t.Error("each cache has its own limit")
	}
	text := numberedToken(t, 0, `"a":1`)
	wantVerify(t, &lenient, text, "")
	wantVerify(t, &strict, text, "not a token signed with HS512")
}

func TestCacheEvictsExpiredTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules := Rules{Keys: sharedSecret(cacheSecret), Cache: &Cache{newTokenStore(maxCacheSize)}}
		for _, tokens := range []int{100, 50} {
			for n := range tokens {
				wantVerify(t, &rules, numberedToken(t, n, `"a":1`), "")
			}
			if n := rules.Cache.store.tokens.Len(); n != tokens {
				t.Errorf("the cache has %d tokens, want %d", n, tokens)
			}
			time.Sleep(2 * time.Hour)
		}
	})
}

func TestShortageEmptiesTheCache(t *testing.T) {
	rules := Rules{Keys: sharedSecret(cacheSecret), Cache: NewCache()}
	text := numberedToken(t, 0, typicalClaims)
	wantVerify(t, &rules, text, "")

	runtime.GC()               // the signal knows the heap as of the last collection
	memory.Process.SetLimit(1) // any heap is a shortage
	defer memory.Process.SetLimit(0)

	deadline := time.After(10 * time.Second)
	for rules.Cache.get(t.Context(), rules.Keys, text) != nil {
		select {
		case <-memory.Process.Changed():
		case <-deadline:
			t.Fatal("the token is still cached, want it dropped")
		}
	}
	wantVerify(t, &rules, text, "")
}
