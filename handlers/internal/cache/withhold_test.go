package cache

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// lost is the latency of a request that the upstream has lost.
const lost = time.Hour

// respondAfter responds with "page". If the request is canceled first, it records that as the proxy does.
func respondAfter(w http.ResponseWriter, r *http.Request, latency time.Duration) error {
	select {
	case <-time.After(latency):
		_, err := io.WriteString(w, "page")
		return err
	case <-r.Context().Done():
		state := request.StateOf(r)
		state.Outcome = tail.Upstream
		state.Attempts.Status = statusClientLeft
		return caddyhttp.Error(statusClientLeft, r.Context().Err())
	}
}

// respondWith returns an upstream that responds at once.
func respondWith(status int, body string) caddyhttp.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) error {
		w.WriteHeader(status)
		_, err := io.WriteString(w, body)
		return err
	}
}

// delayFirst makes the upstream take latency for its next request, and pass the later ones to others.
func (ct *cacheTest) delayFirst(latency time.Duration, others caddyhttp.HandlerFunc) {
	first := ct.asked.Load() + 1
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		if ct.asked.Load() == first {
			return respondAfter(w, r, latency)
		}
		return others(w, r)
	}
}

// wantCrowd sends a request for each of the headers, in order but at the same time. It checks how many clients get
// which response when, and how many fetches the upstream has seen in all.
func (ct *cacheTest) wantCrowd(t *testing.T, headers []string, want map[string]int, wantFetches int32) {
	t.Helper()
	began := time.Now()
	got := map[string]int{}
	var mu sync.Mutex
	var clients sync.WaitGroup

	for _, header := range headers {
		clients.Go(func() {
			w := ct.request("GET /", header)
			mu.Lock()
			defer mu.Unlock()
			got[fmt.Sprintf("%d %.10s at %s", w.Code, w.Body, time.Since(began))]++
		})
		synctest.Wait()
	}
	clients.Wait()

	if !maps.Equal(got, want) || ct.asked.Load() != wantFetches {
		t.Errorf("got %v after %d fetches, want %v after %d", got, ct.asked.Load(), want, wantFetches)
	}
}

// anonymous returns the headers of n clients that send none.
func anonymous(n int) []string { return make([]string, n) }

func TestFailedFetchesReleaseNoCrowd(t *testing.T) {
	for name, fail := range map[string]caddyhttp.HandlerFunc{
		"503":        respondWith(http.StatusServiceUnavailable, "busy"),
		"429":        respondWith(http.StatusTooManyRequests, "busy"),
		"large body": respondWith(http.StatusBadGateway, strings.Repeat("x", memory.SmallBody+1)),
		"no response": func(http.ResponseWriter, *http.Request) error {
			return caddyhttp.Error(http.StatusBadGateway, errors.New("refused"))
		},
		"broken body": func(w http.ResponseWriter, _ *http.Request) error {
			w.WriteHeader(http.StatusBadGateway)
			panic(http.ErrAbortHandler)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, `"ttl": "1h"`)
				ct.delayFirst(30*time.Second, fail)
				ct.wantCrowd(t, anonymous(31), map[string]int{"200 page at 30s": 31}, 3)
			})
		})
	}
}

func TestFetchAfterFailedOneServesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.delayFirst(lost, func(w http.ResponseWriter, r *http.Request) error {
			if ct.asked.Load() == 2 {
				return respondWith(http.StatusBadGateway, "bad")(w, r)
			}
			return respondAfter(w, r, 0)
		})
		ct.wantCrowd(t, anonymous(10), map[string]int{"200 page at 15s": 10}, 3)
	})
}

func TestRealFailuresEndTheWaitForLostRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.delayFirst(lost, respondWith(http.StatusServiceUnavailable, "down"))

		// The clients that have fetched after 5, 15 and 35 seconds get their own responses.
		want := map[string]int{"503 down at 1m5s": 3, "503 down at 1m15s": 6, "200 page at 1h0m0s": 1}
		ct.wantCrowd(t, anonymous(10), want, 10)
	})
}

func TestUncacheableResponseEndsTheWaitForLostRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, "")
		ct.delayFirst(lost, respondWith(http.StatusOK, "own"))
		ct.wantCrowd(t, anonymous(10), map[string]int{"200 own at 5s": 9, "200 page at 1h0m0s": 1}, 10)
	})
}

func TestStaleResponseCancelsNoFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.responds(http.StatusOK, "Cache-Control: max-age=1, stale-if-error=600")
		ct.request("GET /", "")
		time.Sleep(time.Minute)

		ct.delayFirst(8*time.Second, respondWith(http.StatusServiceUnavailable, "busy"))
		ct.wantCrowd(t, anonymous(10), map[string]int{"200 1 at 5s": 9, "200 page at 8s": 1}, 3)
	})
}

func TestClientOfLostRequestTakesAnotherEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl": "1h"`)
		var states []*request.State
		ct.before = func(r *http.Request) { states = append(states, request.StateOf(r)) }
		ct.delayFirst(lost, respondWith(http.StatusOK, "second"))
		ct.wantCrowd(t, anonymous(2), map[string]int{"200 second at 5s": 2}, 2)

		if got := states[0]; got.Outcome != 0 || got.Attempts.Status != 0 || got.Field(logField) != cacheHit {
			t.Errorf("got the outcome %v, the status %d and the result %q, want a hit without the first two",
				got.Outcome, got.Attempts.Status, got.Field(logField))
		}
	})
}

func TestFetchIsNotOvertakenByEntryForOthers(t *testing.T) {
	for header, vary := range map[string]string{"Cookie": "Accept", "Accept-Language": "Accept-Language"} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, "")
			ct.delayFirst(8*time.Second, func(w http.ResponseWriter, r *http.Request) error {
				w.Header().Set("Cache-Control", "max-age=60")
				w.Header().Set("Vary", vary)
				return respondWith(http.StatusOK, "other")(w, r)
			})

			want := map[string]int{"200 other at 5s": 1, "200 page at 8s": 1}
			ct.wantCrowd(t, []string{header + ": a", header + ": b"}, want, 2)
		})
	}
}

func TestInvalidationReachesFetchAfterAnotherHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.delayFirst(8*time.Second, func(w http.ResponseWriter, r *http.Request) error {
			if ct.asked.Load() == 2 {
				return respondWith(http.StatusBadGateway, "bad")(w, r)
			}
			return respondWith(http.StatusOK, "new")(w, r)
		})

		time.AfterFunc(6*time.Second, func() { ct.request("POST /", "") })
		ct.wantCrowd(t, anonymous(2), map[string]int{"200 page at 8s": 2}, 3)
		ct.wantCrowd(t, anonymous(1), map[string]int{"200 new at 0s": 1}, 4)
	})
}
