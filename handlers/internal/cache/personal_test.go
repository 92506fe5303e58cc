package cache

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

const guest = "guest"

// visitorOf returns who the application takes the client of a request for.
func visitorOf(h http.Header) string {
	return cmp.Or(h.Get("Cookie")+h.Get("X-Api-Key")+h.Get("Authorization")+h.Get("X-Session-Id"), guest)
}

// greets makes the upstream respond with the name of its visitor. It takes a second for the header, and another one for
// the body.
func (ct *cacheTest) greets(headers string) {
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		time.Sleep(time.Second)
		maps.Copy(w.Header(), headersOf(headers))
		w.WriteHeader(http.StatusOK)
		time.Sleep(time.Second)
		_, err := fmt.Fprint(w, visitorOf(r.Header))
		return err
	}
}

func TestWhoGetsResponsesToCredentials(t *testing.T) {
	const (
		ada     = "Cookie: ada"
		bob     = "Cookie: bob"
		maxAge  = "Cache-Control: max-age=60"
		ofType  = maxAge + "; Content-Type: "
		nothing = ""
	)
	tests := []struct {
		name, answer, first, second string
		wantHit                     bool
	}{
		{name: "another cookie", answer: maxAge, first: ada, second: bob},
		{name: "no cookie", answer: maxAge, first: ada, second: nothing},
		{name: "another key", answer: maxAge, first: "X-API-Key: ada", second: "X-API-Key: bob"},
		{name: "another session", answer: maxAge, first: "X-Session-ID: ada", second: "X-Session-ID: bob"},
		{name: "a key and a cookie", answer: maxAge, first: "X-API-Key: a; " + ada, second: "X-API-Key: a; " + bob},
		{name: "must-revalidate", answer: maxAge + ", must-revalidate", first: "Authorization: ada", second: nothing},
		{name: "immutable", answer: maxAge + ", immutable", first: ada, second: bob},
		{name: "ttl", first: "X-API-Key: ada", second: nothing},
		{name: "an image", answer: ofType + "image/png", first: ada, second: bob},
		{name: "JSON", answer: ofType + "application/json", first: ada, second: bob},
		{name: "a private script", answer: ofType + "text/javascript; Cache-Control: private", first: ada, second: bob},

		{name: "the same cookie", answer: maxAge, first: ada, second: ada, wantHit: true},
		{name: "ttl, the same key", first: "X-API-Key: a", second: "X-API-Key: a", wantHit: true},
		{name: "a guest's page", answer: maxAge, first: nothing, second: ada, wantHit: true},
		{name: "ttl, a guest's page", first: nothing, second: "X-API-Key: ada", wantHit: true},
		{name: "no credential", answer: maxAge, first: "Idempotency-Key: 1", second: nothing, wantHit: true},
		{name: "public", answer: maxAge + ", public", first: ada, second: bob, wantHit: true},
		{name: "s-maxage", answer: "Cache-Control: s-maxage=60", first: ada, second: nothing, wantHit: true},
		{
			name: "public, with a lifetime for CDNs", answer: "Cache-Control: public; CDN-Cache-Control: max-age=60",
			first: ada, second: bob, wantHit: true,
		},
		{name: "a stylesheet", answer: ofType + "Text/CSS;charset=utf-8", first: ada, second: bob, wantHit: true},
		{name: "a script", answer: ofType + "application/javascript", first: ada, second: bob, wantHit: true},
		{name: "a font", answer: ofType + "font/woff2", first: ada, second: nothing, wantHit: true},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ct := newCacheTest(t, `"ttl":"1m"`)
			ct.responds(http.StatusOK, tt.answer)
			ct.request("GET /", tt.first)
			if hit := ct.request("GET /", tt.second).Body.String() == "1"; hit != tt.wantHit {
				t.Errorf("after %q, %q gets a hit: %t, want %t", tt.first, tt.second, hit, tt.wantHit)
			}
		})
	}
}

// crowd sends requests at once, in order, and returns their bodies and how long the last one took.
func (ct *cacheTest) crowd(headers ...string) (bodies []string, took time.Duration) {
	bodies = make([]string, len(headers))
	began := time.Now()
	var clients sync.WaitGroup
	for i, sent := range headers {
		clients.Go(func() { bodies[i] = ct.request("GET /", sent).Body.String() })
		synctest.Wait()
	}
	clients.Wait()
	return bodies, time.Since(began)
}

func manyCookies(prefix string) (headers []string) {
	for i := range 100 {
		headers = append(headers, fmt.Sprint("Cookie: ", prefix, i))
	}
	return headers
}

// The first crowd waits for one header, which shows that the page is personal. The next one waits for nobody.
func TestCrowdWithCookiesIsNotSerialized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, "")
		ct.greets("Cache-Control: max-age=60")

		for _, want := range []time.Duration{3 * time.Second, 2 * time.Second} {
			headers := manyCookies(want.String())
			bodies, took := ct.crowd(headers...)
			if took != want {
				t.Errorf("the crowd took %s, want %s", took, want)
			}
			for i, body := range bodies {
				if want := visitorOf(headersOf(headers[i])); body != want {
					t.Errorf("%s got the page of %s", want, body)
				}
			}
		}
	})
}

func TestCrowdsWithCredentialsCollapse(t *testing.T) {
	tests := []struct {
		name, answer string
		clients      []string
		wantAsked    int32
	}{
		{name: "a public page", answer: "Cache-Control: public, max-age=60", clients: manyCookies(""), wantAsked: 1},
		{
			name: "one key for all", answer: "Cache-Control: max-age=60",
			clients: []string{"X-API-Key: a", "X-API-Key: a", "X-API-Key: a"}, wantAsked: 1,
		},
		{
			name: "guests and a user behind another user", answer: "Cache-Control: max-age=60",
			clients: []string{"Cookie: ada", "", "", "", "Cookie: bob", "Cookie: bob"}, wantAsked: 3,
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, "")
				ct.greets(tt.answer)
				ct.crowd(tt.clients...)
				if got := ct.asked.Load(); got != tt.wantAsked {
					t.Errorf("the upstream got %d requests, want %d", got, tt.wantAsked)
				}
			})
		})
	}
}

func TestGuestPageIsRefreshedWithoutCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"stale":"1h"`)
		ct.greets("Cache-Control: max-age=60")
		ct.request("GET /", "")
		time.Sleep(time.Minute)

		ct.request("GET /", "Cookie: ada; X-API-Key: ada")
		time.Sleep(10 * time.Second)
		got := ct.request("GET /", "")
		if status := got.Header().Get("Cache-Status"); got.Body.String() != guest || strings.Contains(status, "ttl=-") {
			t.Errorf("got the page of %s with the status %q, want a fresh one of a guest", got.Body, status)
		}
	})
}

func TestWriteRemovesPersonalResponses(t *testing.T) {
	ct := newCacheTest(t, "")
	ct.responds(http.StatusOK, "Cache-Control: max-age=60")
	ct.request("GET /", "Cookie: ada")
	ct.request("POST /", "Cookie: bob")
	if got := ct.request("GET /", "Cookie: ada").Body.String(); got != "3" {
		t.Errorf("after a write, got the response %s, want the new response 3", got)
	}
}

func TestNotModifiedKeepsBodyPersonal(t *testing.T) {
	ct := newCacheTest(t, "")
	ct.responds(http.StatusOK, `Cache-Control: no-cache; ETag: "a"`)
	ct.request("GET /", "Cookie: ada")
	ct.responds(http.StatusOK, `Cache-Control: public, max-age=60; ETag: "a"`)
	ct.request("GET /", "Cookie: ada")
	if got := ct.request("GET /", "").Body.String(); got != "3" {
		t.Errorf("a guest got the response %s, want the new response 3", got)
	}
}

// However requests overlap, expire, are revalidated or fail, a client gets its own page or that of a guest. That holds
// for the body, and for the headers, which a 304 updates.
func TestNobodyGetsAnotherUsersResponse(t *testing.T) {
	users := []string{"", "", "Cookie: ada", "Cookie: ada", "Cookie: bob", "X-API-Key: cat", "Authorization: dan"}
	controls := []string{
		"", "max-age=5", "max-age=5, must-revalidate", "no-cache", "max-age=5, stale-while-revalidate=60",
		"max-age=5, stale-if-error=60",
	}
	extras := []string{"", "", "", "Range: bytes=0-", `If-None-Match: "other"`, "X-Fail: 1"}

	seedtest.Check(t, 500, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) {
			ct := newCacheTest(t, rapid.SampledFrom([]string{
				"", `"ttl":"5s"`, `"ttl":"5s","stale":"1m"`, `"max_wait":"1500ms"`,
			}).Draw(rt, "options"))
			ct.greetsWithValidator(rapid.SampledFrom(controls).Draw(rt, "Cache-Control"))

			var clients sync.WaitGroup
			for range 30 {
				user := rapid.SampledFrom(users).Draw(rt, "user")
				what := rapid.SampledFrom([]string{"GET /", "GET /", "GET /", "HEAD /"}).Draw(rt, "request")
				sent := user + "; " + rapid.SampledFrom(extras).Draw(rt, "header")
				clients.Go(func() {
					got := ct.request(what, sent)
					for _, owner := range []string{got.Body.String(), got.Header().Get("X-Visitor")} {
						if owner != "" && owner != guest && owner != visitorOf(headersOf(sent)) {
							rt.Errorf("%s with %q got the response of %s: %v", what, sent, owner, got.Header())
						}
					}
				})
				synctest.Wait()
				time.Sleep(time.Duration(rapid.SampledFrom([]int{0, 0, 1, 3, 7}).Draw(rt, "pause")) * time.Second)
			}
			clients.Wait()
			time.Sleep(time.Hour) // for background revalidations
		})
	})
}

// greetsWithValidator is like [cacheTest.greets], with the same ETag for all visitors, and their name in a header too.
// The upstream fails if the request has X-Fail.
func (ct *cacheTest) greetsWithValidator(control string) {
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		time.Sleep(time.Second)
		maps.Copy(w.Header(), headersOf(`ETag: "a"; Cache-Control: `+control+"; X-Visitor: "+visitorOf(r.Header)))
		switch {
		case r.Header["X-Fail"] != nil:
			w.WriteHeader(http.StatusBadGateway)
		case r.Header.Get("If-None-Match") == `"a"`:
			w.WriteHeader(http.StatusNotModified)
		default:
			w.WriteHeader(http.StatusOK)
			time.Sleep(time.Second)
			fmt.Fprint(w, visitorOf(r.Header))
		}
		return nil
	}
}
