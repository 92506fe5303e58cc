package upstream

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

func withChecks(checks string) resource.Service {
	return resource.Service{
		Retries: 3, RequestTimeout: resource.Duration(5 * time.Second),
		Proxy: json.RawMessage(`{"health_checks": {` + checks + `}}`),
	}
}

// Every kind of failure counts once, until fail_duration has passed.
func TestPassiveChecks(t *testing.T) {
	for _, mode := range []string{busy, refuses, hangsUp, hangs, breaksOff} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(
				withChecks(`"passive": {"fail_duration": "1m", "max_fails": 2, "unhealthy_status": [5, 503]}`),
				mode,
				responds,
			)

			var counted []int
			for range 4 {
				c := &client{fleet: f, home: new(0)}
				c.serve(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
				counted = append(counted, f.health(0).Counted)
				time.Sleep(2 * time.Second)
			}

			if !slices.Equal(counted, []int{1, 2, 2, 2}) {
				t.Errorf("%s: failures counted after each request = %v, want [1 2 2 2]", mode, counted)
			}
			if up := f.health(0); !up.Ejected {
				t.Errorf("%s: the upstream after max_fails is %+v, want it ejected", mode, up)
			}
			if got := f.health(1).Counted; got != 0 {
				t.Errorf("%s: %d failures counted against the working upstream, want 0", mode, got)
			}

			time.Sleep(time.Minute)
			if up := f.health(0); up.Ejected || up.Counted != 0 {
				t.Errorf("%s: the upstream after fail_duration is %+v, want it back with no failure counted", mode, up)
			}
			if got := f.logs.FilterMessageSnippet("its health checks").Len(); got != 2 {
				t.Errorf("%s: %d log entries about health checks, want 2: %v", mode, got, f.logs.All())
			}
		})
	}
}

// A request that is too slow for the service does not take the service down.
func TestSlowRequestIsNoOutage(t *testing.T) {
	const passive = `"passive": {"fail_duration": "30s"}`
	for name, test := range map[string]func(*testing.T){
		"it fails everywhere": func(t *testing.T) {
			t.Helper()
			f := newFleet(withChecks(passive), responds, responds)
			if c := f.get(t.Context(), report); c.status != http.StatusGatewayTimeout || len(c.visits) != 2 {
				t.Errorf("the slow request got %d after %v, want 504 after 2 attempts", c.status, c.visits)
			}
			if !f.health(0).Healthy || !f.health(1).Healthy {
				t.Errorf("health after the slow request = %+v, want both upstreams healthy", f.service.Health())
			}
		},
		"others are served meanwhile": func(t *testing.T) {
			t.Helper()
			f := newFleet(withChecks(passive), responds)
			time.AfterFunc(time.Second, func() { f.get(t.Context(), "/") })
			new(client{fleet: f}).upload(t.Context(), report, true, nil, 0)
			if !f.health(0).Healthy {
				t.Errorf("the upstream after a slow and a fast request is %+v, want it healthy", f.health(0))
			}
		},
		"it succeeds beyond unhealthy_latency": func(t *testing.T) {
			t.Helper()
			res := withChecks(`"passive": {"fail_duration": "30s", "unhealthy_latency": "1s"}`)
			res.RequestTimeout = 0
			f := newFleet(res, responds)
			f.get(t.Context(), report)
			if c := f.get(t.Context(), "/"); c.status != http.StatusOK || !f.health(0).Ejected {
				t.Errorf("GET after a slow success = %d from %+v, want 200 although ejected", c.status, f.health(0))
			}
		},
		"no other upstream is left": func(t *testing.T) {
			t.Helper()
			f := newFleet(withChecks(passive), responds)
			for range 5 {
				f.get(t.Context(), report)
				if c := f.get(t.Context(), "/"); c.status != http.StatusOK || !f.health(0).Ejected {
					t.Errorf("GET after a timeout = %d from %+v, want 200 although ejected", c.status, f.health(0))
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

// An upstream that has responded with a listed status is not probed.
func TestListedStatusEjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(withChecks(`"passive": {"fail_duration": "30s", "unhealthy_status": [503]}`), responds)
		f.get(t.Context(), missing)
		time.Sleep(29 * time.Second)

		c := f.get(t.Context(), "/")
		if c.status != http.StatusServiceUnavailable {
			t.Errorf("GET within fail_duration = %d, want 503", c.status)
		}
		if c.visits != nil {
			t.Errorf("GET within fail_duration made the attempts %v, want none", c.visits)
		}
		if c.Outcome != tail.Upstream {
			t.Errorf("GET within fail_duration has the outcome %v, want %v", c.Outcome, tail.Upstream)
		}

		time.Sleep(2 * time.Second)
		if c := f.get(t.Context(), "/"); c.status != http.StatusOK {
			t.Errorf("GET after fail_duration = %d, want 200: %+v", c.status, c)
		}
	})
}

func TestActiveChecksCountInARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const results, want = "--+--+---++-+++-", "uuuuuuuudddddduu"
		f, n := newFleet(resource.Service{}, responds), 0
		defer f.pools.Close()
		f.checks = func(int) int {
			n++
			return map[byte]int{'+': 204, '-': 500}[results[n-1]]
		}

		res := withChecks(
			`"active": {"uri": "/health", "interval": "1s", "fails": 3, "passes": 3, "expect_body": "^re"}`,
		)
		res.URLs = f.service.Resource.URLs
		f.edit(res)
		time.Sleep(time.Second / 2)
		var got string

		for i := range results {
			got += map[int]string{200: "u", 503: "d"}[f.get(t.Context(), "/").status]
			res.Tags = []string{got}
			if i < len(results)-1 {
				f.edit(res)
				time.Sleep(time.Second)
			}
		}
		if got != want {
			t.Errorf("after the checks\n%s the upstream was\n%s, want\n%s", results, got, want)
		}
	})
}

// grpcUpstream responds with a gRPC status, in the trailer or in the header.
type grpcUpstream struct {
	code     string
	inHeader bool
}

func (g grpcUpstream) Forward(w http.ResponseWriter, r *http.Request) error {
	res, err := ExchangeFrom(r.Context()).RoundTrip(r, &Via{Transport: g})
	if err == nil {
		_, err = io.Copy(w, res.Body)
		_ = res.Body.Close()
	}
	return err
}

func (g grpcUpstream) Send(*http.Request, TransportKey, *http1.Attempt) (*http.Response, error) {
	res := &http.Response{
		StatusCode: http.StatusOK, ProtoMajor: 2, Header: http.Header{"Content-Type": {"application/grpc+proto"}},
		Trailer: http.Header{},
		Body:    io.NopCloser(strings.NewReader("message")),
	}
	map[bool]http.Header{true: res.Header, false: res.Trailer}[g.inHeader].Set("Grpc-Status", g.code)
	return res, nil
}

func TestOutcomeOfGRPC(t *testing.T) {
	for code, want := range map[string]struct {
		outcome tail.Outcome
		status  uint16
		ejected bool
	}{
		"0": {tail.Success, 0, false}, "5": {tail.Client, 404, false}, "4": {tail.Upstream, 504, false},
		"12": {tail.Upstream, 501, false},
		"14": {tail.Upstream, 503, true}, "99": {tail.Upstream, 500, true},
	} {
		for _, inHeader := range []bool{false, true} {
			f, r, got := newFleet(
				withChecks(`"passive": {"fail_duration": "1s", "unhealthy_status": [5]}`), responds,
			), httptest.NewRequestWithContext(t.Context(), "POST", "/", nil), new(Attempts)
			err := f.pools.NewExchange(t.Context(), Request{Service: f.service, Attempts: got}).Forward(
				httptest.NewRecorder(), r, grpcUpstream{code, inHeader},
			)
			if err != nil {
				t.Errorf("forwarding gRPC status %s (in header: %t): %v", code, inHeader, err)
				continue
			}

			if got.Outcome != want.outcome || got.Status != want.status {
				t.Errorf(
					"gRPC status %s (in header: %t) was recorded as %+v, want outcome %v and status %d",
					code, inHeader, got, want.outcome, want.status,
				)
			}
			if ejected := f.logs.Len() > 0; ejected != want.ejected {
				t.Errorf("gRPC status %s (in header: %t): ejected = %t, want %t", code, inHeader, ejected, want.ejected)
			}
		}
	}
}

// Failures that may be excused once are not excused for ever.
func TestBrokenUpstreamIsNoticed(t *testing.T) {
	for _, tt := range []struct {
		mode, path string
		failures   int
	}{{stale, "/", maxFailureStreak + 1}, {responds, hurried, maxFailureStreak}} {
		synctest.Test(t, func(t *testing.T) {
			f, n := newFleet(resource.Service{}, tt.mode), 0
			for ; n < 10 && f.health(0).Healthy; n++ {
				time.Sleep(time.Millisecond)
				new(client{fleet: f}).upload(t.Context(), tt.path, false, nil, 0, 0, 0)
			}
			if n != tt.failures {
				t.Errorf("%+v: skipped after %d", tt, n)
			}
		})
	}
}

// The resend after a closed idle connection keeps a sticky session, but does not take the only retry.
func TestResendAfterStaleConnection(t *testing.T) {
	for retries, want := range []string{"0", "1", "0"} {
		c := &client{fleet: newFleet(resource.Service{Retries: retries}, stale, responds), home: new(0)}
		c.serve(
			httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody),
		)
		if c.from != want || len(c.visits) != 2 {
			t.Errorf("%d retries: %d after %v", retries, c.status, c.visits)
		}
	}
}

// An upstream that drops a reused connection may have run the request, so only another one gets it.
func TestUnsafeRequestLeavesStaleUpstream(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodDelete, http.MethodPut} {
		for upstreams, want := range map[int]int{1: http.StatusBadGateway, 2: http.StatusOK} {
			f := newFleet(resource.Service{Retries: 3}, slices.Repeat([]string{stale}, upstreams)...)
			status, from, visits := f.send(t.Context(), method, "")
			if status != want {
				t.Errorf("%s with %d upstreams = %d after %v, want %d", method, upstreams, status, visits, want)
			}
			if from == "0" {
				t.Errorf("%s with %d upstreams: upstream 0 responded, want no second attempt there", method, upstreams)
			}
			if len(visits) != upstreams {
				t.Errorf("%s with %d upstreams made the attempts %v, want one per upstream", method, upstreams, visits)
			}
		}
	}
}

// A canary with its own version of the service avoids what the baseline has ejected, while it has a choice.
func TestCanaryOfServiceFollowsBaseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(withChecks(`"passive": {"fail_duration": "1h", "unhealthy_status": [503]}`), responds, responds)
		live := f.service
		own, err := Compile(live.Resource, live)
		if err != nil {
			t.Fatal(err)
		}

		own.AssignToCandidate("c", nil)
		f.pools.Swap([]*Service{live, own}, func() {})
		for _, want := range []string{"1", "0"} {
			f.service = live
			f.get(t.Context(), missing)
			f.service = own
			c := &client{fleet: f, home: new(0), canary: "c"}
			c.serve(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
			if c.from != want {
				t.Errorf("%d from %q, want %s", c.status, c.from, want)
			}
		}
	})
}

// Retries do not let one request eject every upstream, whichever passive check it fails.
func TestOneRequestLeavesAnUpstream(t *testing.T) {
	for _, tt := range []struct {
		path      string
		upstreams int
	}{{report, 1}, {report, 3}, {missing, 2}, {missing, 3}} {
		synctest.Test(t, func(t *testing.T) {
			res := withChecks(
				`"passive": {"fail_duration": "1h", "unhealthy_latency": "2s", "unhealthy_status": [503]}`,
			)
			res.RetryOn = []int{503}
			f := newFleet(res, slices.Repeat([]string{responds}, tt.upstreams)...)
			f.get(t.Context(), tt.path)
			if c := f.get(t.Context(), "/"); c.status != http.StatusOK {
				t.Errorf("%+v: the next request got %d", tt, c.status)
			}
		})
	}
}

// response_header_timeout starts only when the request has been sent, so it must not turn requestTimeout off.
func TestRequestTimeoutBesideHeaderTimeout(t *testing.T) {
	for own, want := range map[string]time.Duration{"1s": 5 * time.Second, "9s": 9 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f, began := newFleet(resource.Service{
				RequestTimeout: resource.Duration(5 * time.Second),
				Proxy:          json.RawMessage(`{"transport": {"response_header_timeout": "` + own + `"}}`),
			}, hangs), time.Now()
			if status, _, _ := f.send(t.Context(), http.MethodPost, "body"); status != http.StatusGatewayTimeout ||
				time.Since(began) != want {
				t.Errorf("%s: got %d after %s, want 504 after %s", own, status, time.Since(began), want)
			}
		})
	}
}

// An upstream that has never passed a check gets no requests while another works, also after an edit resets the
// results.
func TestFirstActiveCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ready := newFleet(resource.Service{}, responds, responds, responds), time.Now().Add(time.Minute)
		defer f.pools.Close()
		f.checks = func(i int) int {
			if i == 0 && time.Now().Before(ready) {
				return http.StatusServiceUnavailable
			}
			return http.StatusOK
		}

		used := func() bool {
			c := &client{fleet: f, home: new(0)}
			c.serve(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
			return c.from == "0"
		}

		res, urls := withChecks(`"active": {"uri": "/health", "interval": "10s", "fails": 3}`), f.service.Resource.URLs
		for i := range urls {
			res.URLs = urls[:i+1]
			f.edit(res)
			time.Sleep(time.Second)
			if got := used(); got != (i == 0) {
				t.Errorf("with %d others, used: %t", i, got)
			}
		}

		time.Sleep(2 * time.Minute)
		if !used() {
			t.Error("it is not used after it has passed")
		}
	})
}

// Only a first check that is refused during startup is repeated instead of counted.
func TestActiveCheckDuringStartup(t *testing.T) {
	for name, c := range map[string]struct {
		startup       time.Duration
		during, after int     // the results of checks
		want          [2]bool // healthy just before and after the end of startup
	}{
		"own site":     {time.Second, 0, 200, [2]bool{true, true}},
		"dead":         {time.Second, 0, 0, [2]bool{true, false}},
		"failing":      {time.Second, 500, 200, [2]bool{false, false}},
		"slow startup": {checkInterval + time.Second, 0, 0, [2]bool{false, false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, started := newFleet(resource.Service{}, responds), make(chan struct{})
			defer f.pools.Close()
			options, end := *f.pools.options.Load(), time.Now().Add(c.startup)
			options.Started = started
			f.pools.Configure(options)

			f.checks = func(int) int {
				if time.Now().Before(end) {
					return c.during
				}
				return c.after
			}

			res := withChecks(`"active": {"uri": "/health"}`)
			res.URLs = f.service.Resource.URLs
			f.edit(res)
			time.Sleep(c.startup)
			before := f.health(0).Healthy
			close(started)
			synctest.Wait()
			if got := [2]bool{before, f.health(0).Healthy}; got != c.want {
				t.Errorf("%s: healthy before and after the end of startup: %v, want %v", name, got, c.want)
			}
		})
	}
}
