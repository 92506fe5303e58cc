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

func TestOneWaiterFetchesLostResponseAgain(t *testing.T) {
	for _, inBody := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			st := startStall(t, "", inBody)
			time.AfterFunc(time.Second, st.leave)

			var clients sync.WaitGroup
			for range 20 {
				clients.Go(func() { st.wantAfter(t, "2", defaultPatience) })
			}
			clients.Wait()

			synctest.Wait()
			if !st.canceled.Load() || st.asked.Load() != 2 {
				t.Errorf("in the body: %t; got %d fetches, and the lost one canceled: %t; want 2, and true",
					inBody, st.asked.Load(), st.canceled.Load())
			}
		})
	}
}

func TestLateResponseReplacesNoNewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", true)
		st.wantAfter(t, "2", defaultPatience)

		close(st.resume)
		synctest.Wait()
		st.wantAfter(t, "2", 0)
	})
}

func TestSlowUpstreamGetsNoCrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 30 * time.Second
		var mu sync.Mutex
		var starts []time.Duration
		began := time.Now()
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			mu.Lock()
			starts = append(starts, time.Since(began))
			mu.Unlock()

			return respondAfter(w, r, latency)
		}

		var inTime atomic.Int32
		var clients sync.WaitGroup
		for range 100 {
			clients.Go(func() {
				if ct.request("GET /", "").Body.String() == "page" && time.Since(began) == latency {
					inTime.Add(1)
				}
			})
		}
		clients.Wait()

		if got, want := fmt.Sprint(starts, inTime.Load()), "[0s 5s 15s] 100"; got != want {
			t.Errorf("got the fetches and the clients with the first response %s, want %s", got, want)
		}
	})
}

func TestFetchingAgainSharesNothingPersonal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, "")
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			time.Sleep(defaultPatience + time.Second)
			w.Header().Set("Cache-Control", "max-age=60")
			_, err := io.WriteString(w, r.Header.Get("Cookie"))
			return err
		}

		var clients sync.WaitGroup
		for _, cookie := range []string{"user=ada", "user=bob", "user=eve"} {
			clients.Go(func() {
				if got := ct.request("GET /", "Cookie: "+cookie).Body.String(); got != cookie {
					t.Errorf("%s got the page of %s, want its own", cookie, got)
				}
			})
			synctest.Wait()
		}
		clients.Wait()
	})
}

func TestSlowBodyIsAwaitedWithoutItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = 30
		ct := newCacheTest(t, `"ttl": "1h"`)
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			for range parts {
				_, _ = io.WriteString(w, "x")
				time.Sleep(defaultPatience - time.Second)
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
			st := startStall(t, `"max_wait": "3s"`, inBody)

			var clients sync.WaitGroup
			for left := 3 * time.Second; left > 0; left -= time.Second {
				clients.Go(func() { st.wantAfter(t, "2", left) })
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

func TestSlowFetchWithoutWaitersIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", false)
		defer close(st.resume)
		time.Sleep(time.Minute)
		if got := st.events.Events(); len(got) > 0 {
			t.Fatalf("got the events %v before any request waited, want none", got)
		}
	})
}

func TestLongWaitIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := startStall(t, "", false)
		defer close(st.resume)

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
