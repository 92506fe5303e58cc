package upstream

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// step is a request, after a pause and a change of what the upstreams do.
type step struct {
	pause        time.Duration
	modes        []string
	method, body string
}

// Whatever upstreams do and have done, a request is neither lost nor repeated without permission.
func TestFailoverInvariants(t *testing.T) {
	seedtest.Check(t, 100, func(rt *rapid.T) {
		res := resource.Service{
			Retries: rapid.IntRange(0, 3).Draw(rt, "retries"), RequestTimeout: resource.Duration(4 * time.Second),
			RetryTimeout: resource.Duration(
				rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(rt, "retryTimeout"),
			),
			TotalTimeout: resource.Duration(
				rapid.SampledFrom([]time.Duration{0, 0, 4500 * time.Millisecond}).Draw(rt, "totalTimeout"),
			),
			RetryOn: rapid.SampledFrom([][]int{nil, {503}}).Draw(rt, "retryOn"),
		}

		n := rapid.IntRange(1, 4).Draw(rt, "upstreams")
		steps := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) step {
			return step{
				pause: rapid.SampledFrom([]time.Duration{0, 0, time.Second, time.Minute}).Draw(rt, "pause"),
				modes: rapid.SliceOfN(
					rapid.SampledFrom([]string{responds, busy, refuses, switchOff, hangsUp, hangs}), n, n,
				).Draw(rt, "modes"),
				method: rapid.SampledFrom([]string{"GET", "POST"}).Draw(rt, "method"),
				body:   rapid.SampledFrom([]string{"", "small", "larger than the limit"}).Draw(rt, "body"),
			}
		}), 1, 20).Draw(rt, "steps")

		var problem string
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(res, make([]string, n)...)
			for i, s := range steps {
				time.Sleep(s.pause)
				f.modes = s.modes
				began := time.Now()
				status, from, attempts := f.send(t.Context(), s.method, s.body)
				if wrong := f.violation(s, status, from, attempts, time.Since(began)); wrong != "" {
					problem = fmt.Sprintf("step %d: %s: status %d from %q after %v", i, wrong, status, from, attempts)
					return
				}
			}
		})
		if problem != "" {
			rt.Fatalf("a request broke a rule of failover at %s", problem)
		}
	})
}

// violation returns the invariant that a request has broken, or "".
func (f *fleet) violation(s step, status int, from string, attempts []visit, took time.Duration) string {
	res, last := f.service.Resource, attempts[len(attempts)-1]
	movesOn := res.RetryOn != nil && len(s.body) <= 10
	safe := s.method == "GET" && s.body == ""
	lastBusy, seen := -1, map[int]bool{}

	for i, v := range attempts {
		reached, followed := v.mode != refuses && v.mode != switchOff, i < len(attempts)-1
		switch {
		case reached && v.body != s.body:
			return "an upstream got another body"
		case followed &&
			(v.mode == responds || (v.mode == busy && !movesOn) || ((v.mode == hangs || v.mode == hangsUp) && !safe)):
			return "the request was repeated without permission"
		case seen[v.upstream]:
			return "an upstream was tried again"
		case v.mode == busy:
			lastBusy = v.upstream
		}

		seen[v.upstream] = true
	}

	late := res.TotalTimeout > 0 && took >= time.Duration(res.TotalTimeout)
	passable := func(mode string) bool { return mode == refuses || mode == switchOff || (mode == busy && movesOn) }
	switch {
	case late && (status != http.StatusGatewayTimeout || took > time.Duration(res.TotalTimeout)):
		return "totalTimeout did not end the request with 504"
	case late:
	case last.mode == responds && (status != http.StatusOK || from != fmt.Sprint(last.upstream)):
		return "the response was lost"
	case passable(last.mode) && len(seen) < len(s.modes):
		return "an upstream was never tried"
	case last.mode != responds && lastBusy >= 0 && (s.method == "GET" || (last.mode != hangs && last.mode != hangsUp)):
		if status != http.StatusServiceUnavailable || from != fmt.Sprint(lastBusy) {
			return "the client did not get the last response"
		}

	case last.mode != responds && from != "":
		return "the client got a response that hides a possible effect"
	}

	running := func(up TargetHealth) bool { return up.Requests != 0 }
	if f.pools.buffered.Load() != 0 || slices.ContainsFunc(f.service.Health().Upstreams, running) {
		return "something was not released"
	}
	return ""
}

// A failing upstream is probed at growing intervals, also across edits, and the others share its requests evenly.
func TestFailingUpstreamIsSkipped(t *testing.T) {
	for mode, atFirst := range map[string]int{refuses: 1, busy: maxFailureStreak, hangsUp: maxFailureStreak} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(resource.Service{Retries: 3, RetryOn: []int{503}}, responds, mode, responds)
			began, served := time.Now(), map[string]int{}
			var tried []time.Duration
			run := func(seconds int) {
				for range seconds {
					for range 30 {
						_, from, attempts := f.send(t.Context(), "GET", "")
						served[from]++
						if attempts[0].upstream == 1 && attempts[0].mode == mode {
							tried = append(tried, time.Since(began)/time.Second)
						}
					}
					f.edit(*f.service.Resource)
					time.Sleep(time.Second)
				}
			}

			run(100)
			if want := append(make([]time.Duration, atFirst), 1, 3, 7, 15, 31, 61, 91); !slices.Equal(tried, want) {
				t.Errorf("%s: tried in the seconds %d, want %d", mode, tried, want)
			}
			if a, b := served["0"], served["2"]; a+b != 3000 || min(a, b) < 1480 {
				t.Errorf("%s: responses by upstream = %v, want 3000 from 0 and 2, at least 1480 each", mode, served)
			}

			up := f.health(1)
			if up.Healthy || up.Error == "" {
				t.Errorf("%s: the failing upstream is %+v, want it unhealthy with an error", mode, up)
			}
			if up.Fails != len(tried) {
				t.Errorf("%s: the failing upstream has %d fails, want %d, one per attempt", mode, up.Fails, len(tried))
			}

			f.set(1, responds)
			run(30)
			var lines []string
			for _, entry := range f.logs.All() {
				lines = append(lines, fmt.Sprint(entry.Message, " ", entry.ContextMap()["address"]))
			}

			if want := []string{
				"upstream is unhealthy 192.0.2.1:80", "upstream is healthy again 192.0.2.1:80",
			}; !slices.Equal(lines, want) {
				t.Errorf("%s: log after the recovery = %q, want %q", mode, lines, want)
			}
			if served["1"] < 80 {
				t.Errorf("%s: the recovered upstream served %d requests, want at least 80", mode, served["1"])
			}
		})
	}
}

// Of many requests, only one waits for an upstream that is switched off. That holds for impatient clients, too.
func TestOneProbeAtATime(t *testing.T) {
	for _, patience := range []time.Duration{time.Minute, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(resource.Service{}, responds, switchOff)
			waited := func() (n int) {
				var mu sync.Mutex
				var wg sync.WaitGroup
				for range 20 {
					wg.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), patience)
						defer cancel()
						_, _, attempts := f.send(ctx, "GET", "")
						mu.Lock()
						defer mu.Unlock()
						n += attempts[0].upstream
					})
				}

				wg.Wait()
				return n
			}

			first, skipped := waited(), waited()
			if first != 10 {
				t.Errorf("patience %s: %d requests waited for the upstream at first, want 10", patience, first)
			}
			if skipped != 0 {
				t.Errorf("patience %s: %d requests waited for the skipped upstream, want 0", patience, skipped)
			}

			time.Sleep(initialSkip)
			if probes := waited(); probes != 1 {
				t.Errorf("patience %s: %d requests probed the upstream after the pause, want 1", patience, probes)
			}
		})
	}
}

// Timeouts apply to each pause of an upload and to the wait after it, and only the latter counts against the upstream.
// It does not matter whether the body is streamed or buffered.
func TestTimeoutsOfUploads(t *testing.T) {
	const limit = resource.Duration(4 * time.Second)
	steady := slices.Repeat([]time.Duration{3 * time.Second}, 9)
	for _, res := range []resource.Service{
		{RequestTimeout: limit}, {TotalTimeout: limit}, {TotalTimeout: limit, RetryOn: []int{503}},
	} {
		for _, tc := range []struct {
			mode          string
			pauses        []time.Duration
			status, fails int
			took          time.Duration
		}{
			{responds, steady, http.StatusOK, 0, 27 * time.Second},
			{hangs, steady, http.StatusGatewayTimeout, 1, 31 * time.Second},
			{responds, []time.Duration{time.Second, time.Hour}, http.StatusGatewayTimeout, 0, 5 * time.Second},
		} {
			for _, sized := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					c, began := &client{fleet: newFleet(res, tc.mode, tc.mode)}, time.Now()
					c.upload(t.Context(), "/", sized, nil, tc.pauses...)

					what := fmt.Sprintf("upload with pauses %v (sized: %t, upstream: %s)", tc.pauses, sized, tc.mode)
					if c.status != tc.status {
						t.Errorf("%s: status %d, want %d", what, c.status, tc.status)
					}
					if fails := c.health(0).Fails; fails != tc.fails {
						t.Errorf("%s: the upstream has %d fails, want %d", what, fails, tc.fails)
					}
					if took := time.Since(began); took != tc.took {
						t.Errorf("%s took %s, want %s", what, took, tc.took)
					}
				})
			}
		}
	}
}

func TestLabelOfScriptedTarget(t *testing.T) {
	s := &Service{Resource: new(resource.Service)}
	targets, err := s.targetsForScriptURL(
		&url.URL{Scheme: "https", User: url.User("s3cret"), Host: "a.test", Path: "/s3cret", RawQuery: "s3cret"},
		new(pool),
	)
	if err != nil {
		t.Fatalf("resolving the script's URL: %v", err)
	}
	if got := targets[0].label(); got != "https://a.test:443" {
		t.Errorf("label of a URL with user, path and query = %q, want https://a.test:443", got)
	}
}
