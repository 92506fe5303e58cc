package cache

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/event"
)

// stallTest is a cache whose upstream stalls in its first response, and serves all others at once.
type stallTest struct {
	*cacheTest
	events   *event.Log
	resume   chan struct{} // lets the first response go on
	canceled atomic.Bool   // the cache has canceled the first request
	leave    func()        // has the first client leave
}

// startStall sends the first request, which stalls before its header or in its body.
func startStall(t *testing.T, options string, inBody bool) *stallTest {
	t.Helper()
	st := &stallTest{events: new(event.Log), resume: make(chan struct{})}
	env := &policy.Env{Values: new(sync.Map)}
	env.Values.Store(event.ValueKey{}, st.events)
	st.cacheTest = newCacheTestIn(t, env, options)

	st.answer = func(w http.ResponseWriter, r *http.Request) error {
		number := st.asked.Load()
		w.Header().Set("Cache-Control", "max-age=86400")
		if inBody {
			w.WriteHeader(http.StatusOK)
		}

		if number == 1 {
			select {
			case <-st.resume:
			case <-r.Context().Done():
				st.canceled.Store(true)
				return r.Context().Err()
			}
		}
		_, err := fmt.Fprint(w, number)
		return err
	}

	ctx, leave := context.WithCancel(t.Context())
	st.leave = leave
	go st.send(ctx, httptest.NewRecorder(), "GET /page?key=hidden", "")
	synctest.Wait()

	t.Cleanup(func() { time.Sleep(time.Hour) }) // the first fetch outlives its client
	return st
}

// wantAfter sends a request, and checks which response of the upstream it gets, and how long it waits.
func (st *stallTest) wantAfter(t *testing.T, want string, wantWait time.Duration) {
	t.Helper()
	began := time.Now()
	got := st.request("GET /page?key=hidden", "").Body.String()
	if waited := time.Since(began); got != want || waited != wantWait {
		t.Errorf("got the response %q after %s, want %q after %s", got, waited, want, wantWait)
	}
}

func TestSilentBodyWithoutClientReleasesWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", true)
		time.AfterFunc(time.Second, st.leave)
		st.wantAfter(t, "2", maxSilence)

		// The first response is older, although it ends later.
		close(st.resume)
		synctest.Wait()
		st.wantAfter(t, "2", 0)
	})
}

func TestWaitersStayWhileTheClientDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", true)
		time.AfterFunc(time.Hour, st.leave)
		st.wantAfter(t, "2", time.Hour)
	})
}

func TestSlowHeaderIsAwaitedWithoutItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", false)
		time.AfterFunc(time.Second, st.leave)
		time.AfterFunc(time.Hour, func() { close(st.resume) })
		st.wantAfter(t, "1", time.Hour)
	})
}

func TestSlowBodyIsAwaitedWithoutItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = 30
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			for range parts {
				_, _ = io.WriteString(w, "x")
				time.Sleep(maxSilence - time.Second)
			}
			return r.Context().Err()
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go ct.send(ctx, httptest.NewRecorder(), "GET /", "")
		synctest.Wait()

		if got := ct.request("GET /", "").Body.Len(); got != parts || ct.asked.Load() != 1 {
			t.Errorf("got %d bytes after %d fetches, want %d after one", got, ct.asked.Load(), parts)
		}
	})
}

func TestAbandonedFetchIsStoredUntilItsLimit(t *testing.T) {
	for resumesAfter, want := range map[time.Duration]string{
		maxSilence + maxUnattended - time.Second: "1",
		maxSilence + maxUnattended + time.Second: "2",
	} {
		synctest.Test(t, func(t *testing.T) {
			st := startStall(t, "", true)
			st.leave()
			time.Sleep(resumesAfter)

			close(st.resume)
			synctest.Wait()
			st.wantAfter(t, want, 0)
		})
	}
}

func TestMaxWait(t *testing.T) {
	for _, inBody := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			st := startStall(t, `"max_wait": "5s"`, inBody)

			var clients sync.WaitGroup
			for range 3 {
				clients.Go(func() { st.wantAfter(t, "2", 5*time.Second) })
				time.Sleep(time.Second)
			}
			clients.Wait()
			st.wantAfter(t, "2", 0)

			st.leave()
			time.Sleep(maxUnattended + time.Second)
			if !st.canceled.Load() {
				t.Errorf("in the body: %t; the stalled fetch is still running, want it canceled", inBody)
			}
		})
	}
}

func TestMaxWaitSharesResponseThatComesInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, `"max_wait": "5s"`, false)
		time.AfterFunc(4*time.Second, func() { close(st.resume) })
		st.wantAfter(t, "1", 4*time.Second)

		time.Sleep(time.Minute)
		if got := st.events.Events(); len(got) > 0 {
			t.Errorf("got the events %v, want none", got)
		}
	})
}

func TestMaxWaitBehindEndlessFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		ct := newCacheTest(t, `"ttl": "1m", "max_wait": "5s"`)
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			open.Add(1)
			defer open.Add(-1)
			for {
				_, _ = io.WriteString(w, "x")
				select {
				case <-time.After(time.Second):
				case <-r.Context().Done():
					return r.Context().Err()
				}
			}
		}

		watch := func() (parts int) {
			ctx, cancel := context.WithTimeout(t.Context(), 9500*time.Millisecond)
			defer cancel()
			w := httptest.NewRecorder()
			ct.send(ctx, w, "GET /", "")
			return w.Body.Len()
		}
		go watch()
		synctest.Wait()

		// Each client stays for ten parts. Only the first of these waits.
		for i, want := range []int{5, 10, 10} {
			if got := watch(); got != want {
				t.Errorf("client %d got %d parts, want %d", i, got, want)
			}
		}

		if got := open.Load(); got != 1 {
			t.Errorf("%d fetches have outlived their clients, want only the first", got)
		}
		time.Sleep(maxUnattended)
		if got := open.Load(); got != 0 {
			t.Errorf("%d fetches are still running, want none", got)
		}
	})
}

func TestLongWaitIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", false)
		defer close(st.resume)
		time.Sleep(time.Minute)
		if got := st.events.Events(); len(got) > 0 {
			t.Fatalf("got the events %v before any request waited, want none", got)
		}

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		st.send(impatient, httptest.NewRecorder(), "GET /page?key=hidden", "")
		time.Sleep(longWait)

		got := st.events.Events()
		if len(got) != 1 || !strings.HasSuffix(got[0].Summary(), ": shop.test/page") {
			t.Errorf("got the events %v, want one that ends with the URL, without its query", got)
		}
	})
}
