package jwt

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// issuer publishes its keys.
type issuer struct {
	*httptest.Server
	keys  atomic.Pointer[jose.JSONWebKeySet]
	asked atomic.Int32
	place atomic.Int32 // of the keys
}

func newIssuer(t *testing.T) *issuer {
	i := new(issuer)
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := fmt.Sprintf("/keys%d", i.place.Load())
		switch r.URL.Path {
		case "/.well-known/openid-configuration":
			_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.URL + at})
		case at:
			i.asked.Add(1)
			keys := i.keys.Load()
			if keys == nil {
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			_, _ = w.Write([]byte("\ufeff")) // as a file that Windows has saved
			_ = json.NewEncoder(w).Encode(keys)
		}
	}))
	t.Cleanup(i.Close)
	return i
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// The keys of an issuer are found, read once, and read again for a token by a new one.
func TestKeysOfIssuer(t *testing.T) {
	i := newIssuer(t)
	first, second := newKey(t), newKey(t)
	publish := func(keys ...jose.JSONWebKey) { i.keys.Store(&jose.JSONWebKeySet{Keys: keys}) }
	keys := NewRemoteKeySet("", i.URL, NewIssuerClient(http.DefaultTransport))
	rules := Rules{Keys: keys, Issuer: i.URL}

	check := func(key any, id, want string) {
		t.Helper()
		claims, err := json.Marshal(map[string]any{"iss": i.URL, "exp": time.Now().Add(time.Hour).Unix()})
		if err != nil {
			t.Fatal(err)
		}

		text, err := Sign(claims, jose.JSONWebKey{Key: key, KeyID: id}, jose.ES256)
		if err != nil {
			t.Fatal(err)
		}
		got := "accepted"
		if _, err := rules.Verify(t.Context(), text); err != nil {
			got = "no keys"
			if _, ok := errors.AsType[*InvalidError](err); ok {
				got = "refused"
			}
		}

		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	check(first, "1", "no keys")
	keys.attemptedAt = time.Time{}
	publish(jose.JSONWebKey{Key: first.Public(), KeyID: "1"}, jose.JSONWebKey{
		Key: second.Public(), KeyID: "2", Use: "enc",
	})

	for range 3 {
		check(first, "1", "accepted")
	}
	check(second, "2", "refused") // its key is not for signatures
	if got := i.asked.Load(); got != 2 {
		t.Errorf("it was asked for its keys %d times", got)
	}

	publish(jose.JSONWebKey{Key: second.Public(), KeyID: "2"})
	keys.attemptedAt = time.Time{}
	check(second, "2", "accepted")
	publish(jose.JSONWebKey{Key: first.Public()})
	keys.attemptedAt = time.Time{}
	check(first, "1", "accepted") // by a key that has no ID
	publish(jose.JSONWebKey{Key: second.Public()})

	keys.attemptedAt = time.Time{}
	i.place.Add(1)
	check(second, "1", "accepted") // by one that cannot be told from the last, and is elsewhere
	i.Close()
	keys.attemptedAt, keys.fetchedAt = time.Time{}, time.Time{}
	check(second, "1", "accepted") // while the issuer is away
}

// While the keys cannot be fetched, only a token that names a cached key can be found invalid.
func TestUnknownKeyDuringOutage(t *testing.T) {
	i := newIssuer(t)
	old, rotated := newKey(t), newKey(t)
	i.keys.Store(&jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: old.Public(), KeyID: "old"}}})
	keys := NewRemoteKeySet("", i.URL, NewIssuerClient(http.DefaultTransport))
	rules := Rules{Keys: keys, Issuer: i.URL}

	const accepted, refused, undecided = "accepted", "refused", "undecided"
	check := func(key any, id, want string) {
		t.Helper()
		claims := fmt.Appendf(nil, `{"iss": %q, "exp": %d}`, i.URL, time.Now().Add(time.Hour).Unix())
		text, err := Sign(claims, jose.JSONWebKey{Key: key, KeyID: id}, jose.ES256)
		if err != nil {
			t.Fatal(err)
		}

		got := accepted
		_, err = rules.Verify(t.Context(), text)
		if _, isInvalid := errors.AsType[*InvalidError](err); isInvalid {
			got = refused
		} else if err != nil {
			got = undecided
		}
		if got != want {
			t.Errorf("a token with the key ID %q is %s (%v), want %s", id, got, err, want)
		}
	}

	check(rotated, "new", refused)

	published := i.keys.Swap(nil)
	keys.attemptedAt = time.Time{}
	check(rotated, "new", undecided)
	check(rotated, "", undecided)
	check(rotated, "old", refused)
	check(old, "old", accepted)
	check(old, "", accepted)

	i.keys.Store(published)
	keys.attemptedAt = time.Time{}
	check(rotated, "new", refused)
}

// A forged token costs one check by each key, unless there are new ones.
func TestForgedTokenIsCheckedOncePerKey(t *testing.T) {
	i := newIssuer(t)
	i.keys.Store(&jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: newKey(t).Public()}}})
	keys := NewRemoteKeySet("", i.URL, NewIssuerClient(http.DefaultTransport))
	for range 3 {
		checks := 0
		found, err := keys.find(t.Context(), "", "ES256", func(any) bool { checks++; return false })
		if err != nil {
			t.Errorf("looking for the key of a forged token: %v", err)
		}
		if found != nil {
			t.Errorf("found the key %v for a forged token, want none", found)
		}
		if checks != 1 {
			t.Errorf("the forged signature was checked %d times, want once", checks)
		}
	}
}
