package jwt

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

func tokenValidForAnHour(t testing.TB, key any, algorithm jose.SignatureAlgorithm) string {
	t.Helper()
	claims, err := json.Marshal(map[string]any{"sub": "ada", "exp": time.Now().Add(time.Hour).Unix()})
	if err != nil {
		t.Fatal(err)
	}
	text, err := Sign(claims, key, algorithm)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func wantVerify(t *testing.T, rules *Rules, text, problem string) map[string]any {
	t.Helper()
	claims, err := rules.Verify(t.Context(), text)
	if problem == "" {
		if err != nil {
			t.Fatalf("Verify = %v, want the token accepted", err)
		}
		return claims
	}

	if err == nil {
		t.Fatalf("Verify accepted the token, want an error with %q", problem)
	}
	if !strings.Contains(err.Error(), problem) {
		t.Fatalf("Verify = %v, want an error with %q", err, problem)
	}
	return claims
}

// A token in the cache is only good with the key that its signature is by.
func TestCachedTokenNeedsItsSigningKey(t *testing.T) {
	rsaKeys := [2]*rsa.PrivateKey{}
	edKeys := [2]ed25519.PrivateKey{}
	for i := range 2 {
		var err error
		if rsaKeys[i], err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
			t.Fatal(err)
		}
		if _, edKeys[i], err = ed25519.GenerateKey(rand.Reader); err != nil {
			t.Fatal(err)
		}
	}

	ecKey := newKey(t)
	for algorithm, tt := range map[jose.SignatureAlgorithm]struct {
		key        any
		own, other Keys
	}{
		jose.RS256: {rsaKeys[0], publicKey{rsaKeys[0].Public()}, publicKey{rsaKeys[1].Public()}},
		jose.ES256: {ecKey, publicKey{ecKey.Public()}, publicKey{newKey(t).Public()}},
		jose.EdDSA: {edKeys[0], publicKey{edKeys[0].Public()}, publicKey{edKeys[1].Public()}},
		jose.HS256: {[]byte(strings.Repeat("a", 32)), sharedSecret(strings.Repeat("a", 32)), sharedSecret(strings.Repeat("b", 32))},
	} {
		t.Run(string(algorithm), func(t *testing.T) {
			text := tokenValidForAnHour(t, tt.key, algorithm)
			rules := Rules{Keys: tt.own, Cache: &Cache{newTokenStore(maxCacheSize)}}
			first := wantVerify(t, &rules, text, "")
			again := wantVerify(t, &rules, text, "")
			if reflect.ValueOf(first).Pointer() != reflect.ValueOf(again).Pointer() {
				t.Error("the signature is checked again")
			}

			rules.Keys = tt.other
			wantVerify(t, &rules, text, "not match any of the issuer's keys")
			if n := rules.Cache.store.tokens.Len(); n != 0 {
				t.Errorf("the cache has %d tokens", n)
			}
		})
	}
}

// A token is refused as soon as the issuer is known to have withdrawn its key.
func TestCacheRotatedKey(t *testing.T) {
	i := newIssuer(t)
	old := newKey(t)
	publish := func(key *ecdsa.PrivateKey, id string) {
		i.keys.Store(&jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: id}}})
	}

	publish(old, "1")
	keys := NewRemoteKeySet("", i.URL, NewIssuerClient(http.DefaultTransport))
	rules := Rules{Keys: keys, Cache: NewCache()}
	text := tokenValidForAnHour(t, jose.JSONWebKey{Key: old, KeyID: "1"}, jose.ES256)
	anonymous := tokenValidForAnHour(t, old, jose.ES256)
	for range 2 {
		wantVerify(t, &rules, text, "")
		wantVerify(t, &rules, anonymous, "")
	}

	publish(newKey(t), "1")
	keys.attemptedAt, keys.fetchedAt = time.Time{}, time.Time{}
	wantVerify(t, &rules, text, "not match any of the issuer's keys")
	wantVerify(t, &rules, anonymous, "not match any of the issuer's keys")
}

func TestCachedTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newKey(t)
		rules := Rules{Keys: publicKey{key.Public()}, Leeway: time.Minute, Cache: NewCache()}
		text := tokenValidForAnHour(t, key, jose.ES256)
		wantVerify(t, &rules, text, "")
		time.Sleep(time.Hour + 30*time.Second)
		wantVerify(t, &rules, text, "")
		time.Sleep(time.Minute)
		wantVerify(t, &rules, text, "has expired")
	})
}

// Only accepted tokens are in the cache, and no long ones.
func TestCacheOmitsRefusedAndLongTokens(t *testing.T) {
	key := newKey(t)
	rules := Rules{Keys: publicKey{key.Public()}, Cache: &Cache{newTokenStore(maxCacheSize)}}
	wantVerify(t, &rules, tokenValidForAnHour(t, newKey(t), jose.ES256), "not match any of the issuer's keys")
	rules.Issuer = "https://id.test"
	wantVerify(t, &rules, tokenValidForAnHour(t, key, jose.ES256), "another issuer")

	rules.Issuer = ""
	claims, err := json.Marshal(map[string]any{
		"sub": strings.Repeat("a", maxCachedToken), "exp": time.Now().Add(time.Hour).Unix(),
	})
	if err != nil {
		t.Fatal(err)
	}

	long, err := Sign(claims, key, jose.ES256)
	if err != nil {
		t.Fatal(err)
	}
	wantVerify(t, &rules, long, "")
	if n := rules.Cache.store.tokens.Len(); n != 0 {
		t.Errorf("the cache has %d tokens", n)
	}
}

func BenchmarkVerify(b *testing.B) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}

	text := tokenValidForAnHour(b, key, jose.ES256)
	for name, cache := range map[string]*Cache{"each time": nil, "cached": NewCache()} {
		b.Run(name, func(b *testing.B) {
			rules := Rules{Keys: publicKey{key.Public()}, Cache: cache}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := rules.Verify(b.Context(), text); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
