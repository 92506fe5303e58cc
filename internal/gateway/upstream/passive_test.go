package upstream

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// newBreakerFleet returns a service with an active check every two seconds, and a circuit breaker. The check fails only
// while an upstream refuses connections.
func newBreakerFleet(t *testing.T, morePassive string, upstreams int) *fleet {
	t.Helper()
	f := newFleet(withChecks(""), slices.Repeat([]string{responds}, upstreams)...)
	f.checks = func(i int) int {
		if f.modes[i] == refuses {
			return 0
		}
		return http.StatusOK
	}

	service := withChecks(`
		"active": {"uri": "/health", "interval": "2s", "fails": 2},
		"passive": {"max_fails": 3, "fail_duration": "30s", "unhealthy_status": [503]` + morePassive + `}`)
	service.URLs = f.service.Resource.URLs
	f.edit(service)
	t.Cleanup(f.pools.Close)

	time.Sleep(time.Millisecond) // later steps come just after a check
	return f
}

// restart has an upstream refuse a crowd, and accept connections again before its next check.
func (f *fleet) restart(t *testing.T, i int, canary string) {
	t.Helper()
	f.set(i, switchOff) // connecting takes time, so the whole crowd tries it
	var crowd sync.WaitGroup
	for range 5 {
		crowd.Go(func() { f.getFrom(t, i, canary) })
	}
	crowd.Wait()
	f.set(i, responds)
}

// getFrom sends a request that prefers an upstream.
func (f *fleet) getFrom(t *testing.T, i int, canary string) *client {
	t.Helper()
	c := &client{fleet: f, home: &i, canary: canary}
	c.serve(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
	return c
}

func (f *fleet) wantStatus(t *testing.T, when string, want int) {
	t.Helper()
	if c := f.get(t.Context(), "/"); c.status != want {
		t.Errorf("%s: got %d after the attempts %v, want %d", when, c.status, c.visits, want)
	}
}

func TestLoneUpstreamReturnsAfterCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 1)
		f.restart(t, 0, "")
		f.wantStatus(t, "before the next check", http.StatusServiceUnavailable)

		time.Sleep(2 * time.Second)
		f.wantStatus(t, "after a check", http.StatusOK)
		if up := f.health(0); !up.LastResort || up.Healthy || !strings.Contains(up.Error, "last resort") {
			t.Errorf("the upstream is %+v, want it unhealthy, and called a last resort", up)
		}

		time.Sleep(30 * time.Second)
		f.wantStatus(t, "after fail_duration", http.StatusOK)
		if up := f.health(0); up.LastResort || !up.Healthy {
			t.Errorf("after fail_duration, the upstream is %+v, want it healthy", up)
		}
	})
}

func TestLastResortComesAfterAllOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 2)
		f.restart(t, 0, "")
		time.Sleep(2 * time.Second)
		if c := f.getFrom(t, 0, ""); c.from != "1" {
			t.Errorf("upstream %q responded, want the healthy 1", c.from)
		}

		f.set(1, breaksOff)
		for range 3 {
			f.getFrom(t, 0, "")
		}
		if c := f.getFrom(t, 0, ""); !f.health(1).Ejected || c.from != "1" {
			t.Errorf("upstream %q responded, want 1, which is only demoted: %+v", c.from, f.health(1))
		}

		f.set(1, refuses)
		if c := f.getFrom(t, 1, ""); c.from != "0" {
			t.Errorf("got %d after the attempts %v, want a failover to the last resort", c.status, c.visits)
		}
	})
}

func TestCrashingUpstreamLosesItsPlaceAsLastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 1)
		f.restart(t, 0, "")

		for range 3 {
			time.Sleep(2 * time.Second)
			f.wantStatus(t, "after a check", http.StatusOK)

			f.set(0, refuses)
			f.wantStatus(t, "after a crash", http.StatusBadGateway)
			f.wantStatus(t, "after a connection error", http.StatusServiceUnavailable)
			f.set(0, responds)
		}

		time.Sleep(2 * time.Second)
		f.set(0, refuses)
		time.Sleep(2 * time.Second)
		f.set(0, responds)
		f.wantStatus(t, "after one failed check", http.StatusServiceUnavailable)
	})
}

func TestChecksDoNotDisproveStatuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 1)
		f.restart(t, 0, "")
		time.Sleep(2 * time.Second)

		for range 2 {
			f.get(t.Context(), missing)
		}
		f.wantStatus(t, "with fewer bad statuses than max_fails", http.StatusOK)

		f.get(t.Context(), missing)
		time.Sleep(4 * time.Second)
		f.wantStatus(t, "with max_fails bad statuses", http.StatusServiceUnavailable)
	})
}

func TestLastResortKeepsItsRequestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, `, "unhealthy_request_count": 5`, 1)
		f.restart(t, 0, "")
		time.Sleep(2 * time.Second)

		for range 5 {
			f.wantStatus(t, "below the limit", http.StatusOK)
			go f.get(t.Context(), report)
			synctest.Wait()
		}
		f.wantStatus(t, "at the limit", http.StatusServiceUnavailable)
	})
}

func TestCanaryHasLastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 1)
		f.restart(t, 0, "c")
		if c := f.getFrom(t, 0, "c"); c.status != http.StatusServiceUnavailable {
			t.Errorf("before the next check, the canary got %d, want 503", c.status)
		}

		time.Sleep(2 * time.Second)
		if c := f.getFrom(t, 0, "c"); c.status != http.StatusOK {
			t.Errorf("after a check, the canary got %d, want 200", c.status)
		}
	})
}

func TestActiveCheckEndsSkippingOfIdleUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBreakerFleet(t, "", 2)
		f.set(0, refuses)
		f.getFrom(t, 0, "")

		time.Sleep(2 * time.Minute)
		if got := f.health(0); got.Healthy {
			t.Errorf("while it refuses connections: got %+v, want it unhealthy", got)
		}

		f.set(0, responds)
		time.Sleep(time.Minute)
		if got := f.health(0); !got.Healthy {
			t.Errorf("after passed checks, without a request: got %+v, want it healthy", got)
		}
	})
}
