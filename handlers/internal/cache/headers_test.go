package cache

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// Whatever earlier steps set and later steps do, misses, hits and revalidations have the headers that they would have
// without the cache.
func TestCacheKeepsHeadersOfEarlierSteps(t *testing.T) {
	names := rapid.SampledFrom([]string{"Set-Cookie", "Vary", "Server", "Link"})
	type edit struct{ op, name string }
	edits := rapid.Custom(func(t *rapid.T) edit {
		return edit{
			rapid.SampledFrom([]string{"add", "set", "delete", "default", "hint"}).Draw(t, "op"), names.Draw(t, "name"),
		}
	})

	seedtest.Check(t, 500, func(rt *rapid.T) {
		ct := newCacheTest(t, "")
		later, control := rapid.SliceOfN(edits, 0, 4).Draw(rt, "later"), rapid.SampledFrom(
			[]string{"max-age=600", "no-cache", "no-store"},
		).Draw(rt, "control")

		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			h := w.Header()
			for _, e := range later {
				switch {
				case e.op == "add", e.op == "default" && h[e.name] == nil:
					h.Add(e.name, "added")
				case e.op == "set":
					h.Set(e.name, "set")
				case e.op == "delete":
					h.Del(e.name)
				case e.op == "hint": // as proxies restore the header after an interim response
					maps.Copy(h, h.Clone())
				}
			}

			h.Set("Cache-Control", control)
			h.Set("Etag", `"a"`)
			if r.Header["If-None-Match"] != nil {
				w.WriteHeader(http.StatusNotModified)
			} else {
				w.WriteHeader(http.StatusOK)
			}

			return nil
		}

		for i, earlier := range rapid.SliceOfN(rapid.SliceOfN(names, 0, 2), 2, 8).Draw(rt, "earlier") {
			ct.earlier = ""
			for _, name := range earlier {
				ct.earlier += fmt.Sprintf("%s: request%d; ", name, i)
			}

			want := httptest.NewRecorder()
			maps.Copy(want.Header(), headersOf(ct.earlier))
			ct.answer(want, httptest.NewRequest("GET", "/", nil))
			got := ct.request("GET /", "").Header()
			for _, name := range []string{"Age", "Date", "Cache-Status", "Content-Length"} {
				got.Del(name)
			}

			if diff := cmp.Diff(want.Header(), got); diff != "" {
				rt.Fatalf("request %d (-without +with the cache):\n%s", i, diff)
			}
		}
	})
}

func TestCacheSeesRestrictionsThatEarlierStepsAlsoSet(t *testing.T) {
	for _, header := range []string{"Cache-Control: private", "Vary: X-Tenant"} {
		ct := newCacheTest(t, `"ttl":"1m"`)
		ct.earlier = header
		ct.responds(200, header)
		ct.request("GET /", "X-Tenant: a")
		if got := ct.request("GET /", "X-Tenant: b").Body.String(); got != "2" {
			t.Errorf("%s: got response %s", header, got)
		}
	}
}

func TestCacheDoesNotReplayPerRequestHeaders(t *testing.T) {
	for _, name := range []string{
		"RateLimit", "RateLimit-Policy", "X-RateLimit-Remaining", "X-Rate-Limit-Reset", "X-Request-ID", "Server-Timing",
	} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, "")
			var got []string
			for i, pause := range []time.Duration{0, 0, time.Minute, 0} { // miss, hit, revalidation, hit
				time.Sleep(pause)
				ct.earlier = fmt.Sprintf("%s: step%d", name, i)
				ct.answer = func(w http.ResponseWriter, r *http.Request) error {
					w.Header().Add(name, fmt.Sprint("upstream", i))
					maps.Copy(w.Header(), headersOf(`Cache-Control: max-age=60; ETag: "a"`))
					http.ServeContent(w, r, "", time.Time{}, strings.NewReader("body"))
					return nil
				}
				got = append(got, strings.Join(ct.request("GET /", "").Header().Values(name), " "))
			}

			if diff := cmp.Diff([]string{"step0 upstream0", "step1", "step2 upstream2", "step3"}, got); diff != "" {
				t.Errorf("%s in a miss, a hit, a revalidation and a hit (-want +got):\n%s", name, diff)
			}
		})
	}
}

func TestCachePassesUnannouncedTrailers(t *testing.T) {
	ct := newCacheTest(t, `"ttl":"1m"`)
	ct.answer = func(w http.ResponseWriter, _ *http.Request) error {
		_, err := io.WriteString(w, "body")
		w.Header().Set(http.TrailerPrefix+"Checksum", "1")
		return err
	}
	for i := range 2 {
		if got := ct.request("GET /", "").Header()[http.TrailerPrefix+"Checksum"]; got == nil {
			t.Errorf("response %d has no trailer", i)
		}
	}
}
