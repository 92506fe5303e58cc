package cache

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// A stale response is served until the upstream has said that it is outdated, even if the new one is not stored.
func TestCacheDropsSupersededResponses(t *testing.T) {
	for _, tt := range []struct {
		status         int
		headers        string
		asError, stays bool
	}{
		{status: 404},
		{status: 404, asError: true},
		{status: 410},
		{status: 401},
		{status: 403, asError: true},
		{status: 302},
		{status: 200, headers: "Cache-Control: no-store"},
		{status: 200, headers: "Set-Cookie: a=1"},
		{status: 200, headers: "Content-Length: 2049"},
		{status: 200}, // too large, which only the body shows
		{status: 304, headers: "Cache-Control: private"},
		{status: 429, stays: true},
		{status: 429, asError: true, stays: true},
		{status: 501, stays: true},
		{status: 503, stays: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, `"ttl":"1m","stale":"1h","max_body":"2KiB"`)
			ct.responds(200, `ETag: "a"`)
			ct.request("GET /", "")
			time.Sleep(time.Minute)
			ct.responds(tt.status, tt.headers)

			respond := ct.answer
			ct.answer = func(w http.ResponseWriter, r *http.Request) error {
				if tt.asError {
					return caddyhttp.Error(tt.status, errors.New("failed"))
				}
				respond(w, r)
				w.Write(make([]byte, 2048))
				return nil
			}

			ct.request("GET /", "")
			synctest.Wait()
			if got := ct.request("GET /", "").Body.String(); (got == "1") != tt.stays {
				t.Errorf("%+v: got %.10q", tt, got)
			}
		})
	}
}

func TestCacheDropsDeletedResourceForAllUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl":"1m","stale":"1h"`)
		get := func(user, language string) int {
			ct.before = userID(user)
			defer synctest.Wait()
			return ct.request("GET /", "Accept-Language: "+language).Code
		}

		ct.responds(200, "Vary: Accept-Language")
		get("ada", "en")
		get("ada", "de")
		get("bob", "en")
		time.Sleep(time.Minute)
		ct.responds(404, "")
		if got := [...]int{get("ada", "en"), get("ada", "de"), get("bob", "en")}; got != [...]int{200, 404, 404} {
			t.Errorf("got %v", got)
		}
	})
}

func TestCacheForwardsRangeAndConditionOfStaleRequest(t *testing.T) {
	for header, want := range map[string]int{"Range: bytes=0-0": 206, "If-None-Match: *": 304} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, `"ttl":"1m"`)
			ct.answer = func(w http.ResponseWriter, r *http.Request) error {
				http.ServeContent(w, r, "", time.Time{}, strings.NewReader("body"))
				return nil
			}
			ct.request("GET /", "")
			time.Sleep(time.Minute)
			if got := ct.request("GET /", header).Code; got != want {
				t.Errorf("%s: got %d, want %d", header, got, want)
			}
		})
	}
}

func TestCacheStoresNoResponseToRequestBody(t *testing.T) {
	for _, tt := range []struct {
		proto      int
		length     int64
		body, want string
	}{{1, 5, "query", "2"}, {1, -1, "query", "2"}, {3, -1, "query", "2"}, {3, -1, "", "1"}} {
		ct := newCacheTest(t, `"ttl":"1m"`)
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			io.Copy(io.Discard, r.Body)
			_, err := fmt.Fprint(w, ct.asked.Load())
			return err
		}

		ct.before = func(r *http.Request) {
			r.ProtoMajor, r.ContentLength, r.Body = tt.proto, tt.length, io.NopCloser(strings.NewReader(tt.body))
		}
		ct.request("GET /", "")
		ct.before = nil
		if got := ct.request("GET /", "").Body.String(); got != tt.want {
			t.Errorf("%+v: got response %s", tt, got)
		}
	}
}

func TestCacheStoresNoResponseThatVariesByLaterHeader(t *testing.T) {
	ct := newCacheTest(t, `"ttl":"1m"`)
	ct.responds(200, "Vary: X-Variant")
	upstream := ct.answer
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		r.Header.Set("X-Variant", r.Header.Get("X-Tenant"))
		return upstream(w, r)
	}
	ct.request("GET /", "X-Tenant: a")
	if got := ct.request("GET /", "X-Tenant: b").Body.String(); got != "2" {
		t.Errorf("got response %s", got)
	}
}

func TestCacheMakesRoomForNewVariants(t *testing.T) {
	ct := newCacheTest(t, `"size":100000`)
	ct.answer = func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Cache-Control", "max-age=600")
		w.Header().Set("Vary", "Accept-Language")
		_, err := w.Write(make([]byte, 20000))
		return err
	}

	for i := range 10 {
		ct.request("GET /", fmt.Sprint("Accept-Language: l", i))
		ct.cache.store.urls.CleanUp()
		if got := ct.request(
			"GET /", fmt.Sprint("Accept-Language: l", i),
		).Header().Get("Cache-Status"); !strings.Contains(got, "hit") {
			t.Errorf("variant %d: %s", i, got)
		}
	}
}

// Later steps see the same request in a background revalidation as in the client's own.
func TestCacheRevalidatesWithPlaceholdersAndState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl":"1m","stale":"1h"`)
		ct.before = steps{token(new(int), `{"sub":"ada"}`), route("a", "/rewritten"), func(r *http.Request) {
			repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
			repl.Set("http.auth.user.email", "ada@shop.test")
			repl.Set("http.regexp.1", "capture")
			repl.Map(func(key string) (any, bool) { return "mapped", key == "tier" })
			caddyhttp.SetVar(r.Context(), "tenant", "acme")
			request.StateOf(r).SetField("field", "logged")
			request.StateOf(r).Script.Identity.Issuer = "staff"
		}}.run

		var seen []string
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			state, repl := request.StateOf(r), r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
			text := "{http.auth.user.email} {http.regexp.1} {tier} {http.vars.tenant} {http.dgate.field} {http.request.orig_uri.path} {http.request.uri} "
			seen = append(
				seen,
				repl.ReplaceAll(text, "")+
					fmt.Sprint(request.IdentityOf(r).Issuer != "", state.IdentityHash() == 0, r.Header["Range"]),
			)
			w.WriteHeader(http.StatusOK)
			_, err := io.WriteString(w, "body")
			return err
		}

		ct.request("GET /sent", "")
		time.Sleep(time.Minute)
		ct.request("GET /sent", "Range: bytes=0-0")
		synctest.Wait()

		want := "ada@shop.test capture mapped acme logged /sent /rewritten true false []"
		if len(seen) != 2 {
			t.Fatalf("the upstream saw %q, want the client's request and one revalidation", seen)
		}
		if seen[0] != want {
			t.Errorf("placeholders and state in the client's request = %q, want %q", seen[0], want)
		}
		if seen[1] != want {
			t.Errorf("placeholders and state in the revalidation = %q, want %q", seen[1], want)
		}
	})
}
