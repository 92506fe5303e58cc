package upstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// behaviour is what a client does. With working upstreams, its request has the given outcome.
type behaviour struct {
	name    string
	outcome tail.Outcome
	run     func(context.Context, *client)
}

func behaviours() (ordinary, others []behaviour) {
	request := func(method, path, body string) func(context.Context, *client) {
		return func(ctx context.Context, c *client) {
			r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
			if body == "" {
				r.Body = http.NoBody
			}
			c.serve(r)
		}
	}

	within := func(patience time.Duration, run func(context.Context, *client)) func(context.Context, *client) {
		return func(ctx context.Context, c *client) {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			run(ctx, c)
		}
	}

	reading := func(pause time.Duration) func(context.Context, *client) {
		return func(ctx context.Context, c *client) {
			c.pause = pause
			request("GET", download, "")(ctx, c)
		}
	}

	ordinary = []behaviour{
		{"GET", tail.Success, request("GET", "/", "")},
		{"POST", tail.Success, request("POST", "/", "xxx")},
		{"large POST", tail.Success, request("POST", "/", strings.Repeat("x", 5000))},
	}

	others = []behaviour{
		{"is throttled", tail.Client, request("GET", throttled, "")},
		{"sends an invalid request", tail.Gateway, request("GET", invalid, "")},
		{"leaves at once", tail.Client, within(100*time.Millisecond, request("GET", report, ""))},
		{"gives up", tail.Upstream, within(time.Second, request("POST", report, "xxx"))},
		{"leaves a download", tail.Client, within(150*time.Millisecond, reading(100*time.Millisecond))},
		{"reads slowly", tail.Upstream, reading(2 * time.Second)},
		{"is in a bad canary", tail.Upstream, func(ctx context.Context, c *client) {
			c.canary = "bad"
			request("GET", missing, "")(ctx, c)
		}},
		{"is too slow for the upstream", tail.Upstream, func(ctx context.Context, c *client) {
			c.upload(ctx, hurried, false, nil, append([]time.Duration{0, time.Second}, make([]time.Duration, 50)...)...)
		}},
	}

	for _, sized := range []bool{false, true} {
		upload := func(err error, pauses ...time.Duration) func(context.Context, *client) {
			return func(ctx context.Context, c *client) { c.upload(ctx, "/", sized, err, pauses...) }
		}
		others = append(others,
			behaviour{
				fmt.Sprint("uploads slowly, sized: ", sized),
				tail.Success,
				upload(nil, 3*time.Second, 3*time.Second, 3*time.Second),
			},
			behaviour{fmt.Sprint("stalls, sized: ", sized), tail.Client, upload(nil, 0, time.Hour, 0)},
			behaviour{
				fmt.Sprint("cancels an upload, sized: ", sized),
				tail.Client,
				within(2*time.Second, upload(nil, 0, time.Hour)),
			},
			behaviour{
				fmt.Sprint("garbles an upload, sized: ", sized),
				tail.Client,
				upload(errors.New("invalid chunk"), 0, time.Second),
			},
		)
	}

	return ordinary, others
}

// drawService returns a service that ends every wait within a few seconds.
func drawService(rt *rapid.T) resource.Service {
	seconds := func(name string, choices ...int) resource.Duration {
		return resource.Duration(time.Duration(rapid.SampledFrom(choices).Draw(rt, name)) * time.Second)
	}
	res := resource.Service{
		Retries: rapid.IntRange(0, 3).Draw(rt, "retries"), RetryTimeout: seconds("retryTimeout", 0, 1),
		RetryOn:        rapid.SampledFrom([][]int{nil, {429, 503}}).Draw(rt, "retryOn"),
		RequestTimeout: seconds("requestTimeout", 0, 4), TotalTimeout: seconds("totalTimeout", 0, 9),
	}
	if res.TotalTimeout == 0 {
		res.RequestTimeout = resource.Duration(4 * time.Second)
	}

	res.Proxy = json.RawMessage(`{"load_balancing": {"selection_policy": {"policy": "cookie"}` +
		rapid.SampledFrom([]string{
			``, ``, `, "retries": 0`, `, "retries": 2`, `, "try_duration": "2s"`,
		}).Draw(rt, "load_balancing") +
		`}, "health_checks": ` + rapid.SampledFrom([]string{
		`{}`,
		`{"passive": {"fail_duration": "30s", "unhealthy_status": [502, 503]}}`,
		`{"passive": {"fail_duration": "1h", "max_fails": 2, "unhealthy_status": [5], "unhealthy_latency": "2s"}, "active": {"uri": "/", "interval": "5s"}}`,
	}).Draw(rt, "health_checks") + `}`)

	return res
}

// action is a request, a fault or an edit, after a pause. Requests run concurrently.
type action struct {
	pause    time.Duration
	upstream int
	client   *behaviour
	ordinary bool
	times    int // that the client repeats its request
	mode     string
	edit     *resource.Service
}

func (e action) GoString() string {
	if e.client != nil {
		e.mode = "a client: " + e.client.name
	}
	return fmt.Sprintf("after %s at %d: %s (edit: %t)", e.pause, e.upstream, e.mode, e.edit != nil)
}

// Whatever other clients do, and whatever happens to other upstreams and to the service, a client gets its response
// from its own working upstream. No request is repeated beyond its bound, and each attempt has one verdict.
func TestClientsAreIndependent(t *testing.T) {
	ordinary, others := behaviours()
	seedtest.Check(t, mark.Sample(t, 80, 250), func(rt *rapid.T) {
		res, n := drawService(rt), rapid.IntRange(1, 3).Draw(rt, "upstreams")
		working := rapid.IntRange(0, n).Draw(rt, "working") // the first ones never fail
		events := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) action {
			e := action{
				pause: rapid.SampledFrom([]time.Duration{
					0, 0, 300 * time.Millisecond, 2 * time.Second, 40 * time.Second,
				}).Draw(rt, "pause"),
				upstream: rapid.IntRange(0, n-1).Draw(rt, "upstream"),
			}

			switch kind := rapid.IntRange(0, 9).Draw(rt, "kind"); {
			case kind < 4:
				e.client, e.times = &others[rapid.IntRange(0, len(others)-1).Draw(rt, "behaviour")], rapid.SampledFrom(
					[]int{0, maxFailureStreak},
				).Draw(rt, "times")

			case kind < 7:
				e.client, e.ordinary = &ordinary[rapid.IntRange(0, len(ordinary)-1).Draw(rt, "request")], true
			case kind == 7:
				e.edit = new(drawService(rt))
			case e.upstream < working:
				e.mode = rapid.SampledFrom([]string{responds, goesAway}).Draw(rt, "mode")
			default:
				e.mode = rapid.SampledFrom([]string{
					responds, busy, refuses, switchOff, hangsUp, hangs, breaksOff, stale,
				}).Draw(rt, "mode")
			}

			return e
		}), 5, 60).Draw(rt, "events")

		var problems []string
		synctest.Test(t, func(t *testing.T) { problems = playActions(t.Context(), res, n, working, events) })
		if problems != nil {
			rt.Fatal(strings.Join(problems, "\n"))
		}
	})
}

func playActions(ctx context.Context, res resource.Service, n, working int, events []action) (problems []string) {
	var mu sync.Mutex
	complain := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		problems = append(problems, fmt.Sprintf(format, args...))
	}

	f := newFleet(resource.Service{}, slices.Repeat([]string{responds}, n)...)
	f.pools.Traffic = traffic.NewRecorder()
	defer f.pools.Close()
	f.checks, res.URLs = func(int) int { return http.StatusOK }, f.service.Resource.URLs
	f.edit(res)
	var clients sync.WaitGroup
	var attempts atomic.Int64

	for i, e := range events {
		time.Sleep(e.pause)
		switch {
		case e.edit != nil:
			e.edit.URLs = res.URLs
			f.edit(*e.edit)
		case e.client == nil:
			f.set(e.upstream, e.mode)

		default:
			clients.Go(func() {
				for range 1 + e.times {
					if e.ordinary && f.health(e.upstream).Error == hungProblem {
						return
					}

					c := &client{fleet: f, home: &e.upstream}
					e.client.run(ctx, c)
					if c.violation(e, working, n) != "" {
						complain(
							"event %d: %s: %d from %q, %s, after %v", i, c.violation(e, working, n), c.status, c.from,
							c.Outcome, c.visits,
						)
					}
					attempts.Add(int64(len(c.visits)))
				}
			})
		}

		synctest.Wait()
	}

	clients.Wait()
	time.Sleep(2 * time.Hour) // pending reads of uploads end

	// An upstream that gets only requests which outlast their clients, for a whole minute, looks like a hung one.
	mayLookHung := slices.ContainsFunc(events, func(e action) bool {
		return e.client != nil && e.client.name == "gives up"
	})
	for _, entry := range f.logs.FilterLevelExact(1).All() {
		fields := entry.ContextMap()
		if mayLookHung && fields["error"] == hungProblem {
			continue
		}
		if fields["canary"] == nil && fields["address"].(string) < fmt.Sprint("192.0.2.", working) {
			complain("a working upstream was taken out: %s %v", entry.Message, fields)
		}
	}

	reporter := traffic.Reporter{Recorder: f.pools.Traffic, Cluster: singleNode{}}
	var verdicts int64
	for _, row := range reporter.Ranking(context.Background(), traffic.Query{
		Kind: traffic.Service, To: time.Now().Add(time.Hour), Limit: 1,
	}).Rows {
		verdicts += int64(row.Requests)
	}
	if verdicts != attempts.Load() {
		complain("%d attempts have %d verdicts", attempts.Load(), verdicts)
	}
	if f.pools.buffered.Load() != 0 ||
		slices.ContainsFunc(f.service.Health().Upstreams, func(up TargetHealth) bool { return up.Requests != 0 }) {
		complain("not released: %d bytes, %+v", f.pools.buffered.Load(), f.service.Health())
	}

	return problems
}

// violation returns the invariant that the request of an action has broken, or "".
func (c *client) violation(e action, working, n int) string {
	s, seen, declined := c.used, 0, 0
	for _, v := range c.visits {
		switch {
		case v.whole && strings.Trim(v.body, "x") != "",
			v.whole && e.client.name == "large POST" && len(v.body) != 5000:
			return "an upstream got another body"
		case v.whole && e.client.outcome == tail.Client && v.body != "":
			return "an upstream took a broken upload for complete"
		case v.seen() && s.Resource.RetryOn != nil && (v.mode == busy || v.mode == responds || v.mode == breaksOff):
			declined++ // unless it is the last
		case v.seen():
			seen++
		}
	}

	most := 1
	if !slices.ContainsFunc(c.visits, func(v visit) bool { return v.body != "" }) {
		most += max(1, (&Exchange{Service: s}).maxResends())
	}
	switch {
	case seen > most || declined > n:
		return "the request was sent too often"
	case e.ordinary && e.upstream < working && (c.status != http.StatusOK || c.from != fmt.Sprint(e.upstream)):
		return "an ordinary client did not get the response of its upstream"
	case working == n && c.Outcome != e.client.outcome:
		return "the outcome is wrong"
	}

	return ""
}

type singleNode struct{ traffic.Cluster }

func (singleNode) Self() string     { return "self" }
func (singleNode) Others() []string { return nil }
