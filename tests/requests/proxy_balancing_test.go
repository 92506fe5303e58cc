package requests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// withSelectionPolicy returns an object `proxy` with only a selection policy.
func withSelectionPolicy(policy fields) fields {
	return fields{"proxy": fields{"load_balancing": fields{"selection_policy": policy}}}
}

// Policies of Caddy choose among the upstreams of a service.
func TestSelectionPolicies(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	dead := harness.NewUpstream(t, "dead", harness.Dead)

	names := func(route string, n int, req harness.Request) (all []string) {
		t.Helper()
		req.URL = "/" + route
		for range n {
			all = append(all, g.Echo(req).Upstream)
		}
		return all
	}

	t.Run("header", func(t *testing.T) {
		g.Service("header", withSelectionPolicy(fields{"policy": "header", "field": "X-User"}), a.URL, b.URL)
		g.Route("header", "header", "", nil)
		both := map[string]bool{}
		for user := range 20 {
			got := names("header", 3, harness.Request{Header: http.Header{"X-User": {fmt.Sprint("user", user)}}})
			if got[0] != got[1] || got[1] != got[2] {
				t.Fatalf("user %d is sent to %v, want the same upstream each time", user, got)
			}
			both[got[0]] = true
		}
		if len(both) != 2 {
			t.Errorf("all users are sent to %v, want both upstreams used", both)
		}
	})

	t.Run("cookie", func(t *testing.T) {
		g.Service("cookie", withSelectionPolicy(fields{"policy": "cookie", "name": "lb"}), a.URL, b.URL)
		g.Route("cookie", "cookie", "", nil)
		first := g.Do(harness.Request{URL: "/cookie?header=X:1"})
		cookie, _, _ := strings.Cut(first.Header.Get("Set-Cookie"), ";")
		var e harness.Echo
		if err := json.Unmarshal([]byte(first.Body), &e); err != nil {
			t.Fatalf("decoding the echo of the first request: %v\n%s", err, first)
		}
		if !strings.HasPrefix(cookie, "lb=") {
			t.Fatalf("the first response sets the cookie %q, want one named lb:\n%s", cookie, first)
		}

		for _, name := range names("cookie", 6, harness.Request{Header: http.Header{"Cookie": {cookie}}}) {
			if name != e.Upstream {
				t.Errorf("the cookie of %s leads to %s", e.Upstream, name)
			}
		}
	})

	t.Run("least_conn", func(t *testing.T) {
		g.Service("least", withSelectionPolicy(fields{"policy": "least_conn"}), a.URL, b.URL)
		g.Route("least", "least", "", nil)
		before := a.Requests() + b.Requests()
		conn := fixture.SocketFlight(g, "/least")
		if err := <-conn.Begun; err != nil {
			t.Fatal(err)
		}
		if a.Requests()+b.Requests() != before+1 {
			t.Fatalf("opening a WebSocket made %d upstream requests, want 1", a.Requests()+b.Requests()-before)
		}

		free := names("least", 1, harness.Request{})[0]
		for _, name := range names("least", 6, harness.Request{}) {
			if name != free {
				t.Errorf("a request went to %s, want %s, which has fewer connections", name, free)
			}
		}

		close(conn.Land)
		if err := <-conn.Landed; err != nil {
			t.Fatal(err)
		}
	})

	t.Run("least_conn counts what a script has chosen", func(t *testing.T) {
		c, d := harness.NewUpstream(t, "c", harness.HTTP), harness.NewUpstream(t, "d", harness.HTTP)
		g.Service("counted", withSelectionPolicy(fields{"policy": "least_conn"}), c.URL, d.URL)
		g.Route("counted", "counted", "", nil)
		g.Route("chosen", "counted", fmt.Sprintf("export const fetchUpstream = () => %q", c.URL), nil)
		conn := fixture.SocketFlight(g, "/chosen")
		if err := <-conn.Begun; err != nil {
			t.Fatal(err)
		}

		for _, name := range names("counted", 6, harness.Request{}) {
			if name != "d" {
				t.Errorf("a request went to %s, want d, which has fewer connections", name)
			}
		}

		close(conn.Land)
		if err := <-conn.Landed; err != nil {
			t.Fatal(err)
		}
	})

	t.Run("round robin is the default, and a dead upstream is passed over", func(t *testing.T) {
		g.Service("robin", fields{"proxy": fields{"flush_interval": -1}}, a.URL, dead.URL, b.URL)
		g.Route("robin", "robin", "", nil)
		counts := map[string]int{}
		for _, name := range names("robin", 9, harness.Request{Method: http.MethodPost, Body: nil}) {
			counts[name]++
		}
		if counts["a"] < 3 || counts["b"] < 3 {
			t.Errorf("9 requests are sent to %v, want at least 3 each for a and b", counts)
		}
	})

	t.Run("weights", func(t *testing.T) {
		g.Service(
			"weights",
			withSelectionPolicy(fields{"policy": "weighted_round_robin", "weights": []int{3, 1}}),
			a.URL,
			b.URL,
		)
		g.Route("weights", "weights", "", nil)
		counts := map[string]int{}
		for _, name := range names("weights", 8, harness.Request{}) {
			counts[name]++
		}
		if diff := cmp.Diff(map[string]int{"a": 6, "b": 2}, counts); diff != "" {
			t.Errorf("requests by upstream with the weights 3 and 1 (-want +got):\n%s", diff)
		}
	})

	t.Run("a script has the last word", func(t *testing.T) {
		g.Service("scripted", withSelectionPolicy(fields{"policy": "first"}), a.URL, b.URL)
		g.Route("scripted", "scripted", fmt.Sprintf("export const fetchUpstream = () => %q", b.URL), nil)
		if got := names("scripted", 1, harness.Request{}); got[0] != "b" {
			t.Errorf("the request went to %v, want b, which the script chose", got)
		}
	})
}

// startSwitchableUpstream starts an upstream that goes down and up. It says its name.
func startSwitchableUpstream(t *testing.T, name string) (url string, down *atomic.Bool) {
	t.Helper()
	down = new(atomic.Bool)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, name)
	}))
	t.Cleanup(srv.Close)
	return srv.URL, down
}

// Active checks take an upstream out that is down, and in again when it is up.
func TestActiveHealth(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	urlA, downA := startSwitchableUpstream(t, "a")
	urlB, downB := startSwitchableUpstream(t, "b")
	g.Service(
		"up", fields{"proxy": fields{"health_checks": fields{"active": fields{"uri": "/health", "interval": "100ms"}}}},
		urlA, urlB,
	)

	g.Route("up", "up", "", nil)

	// settled waits until n requests in a row are answered as wanted.
	settled := func(want map[string]bool) {
		t.Helper()
		if err := harness.Await(func() error {
			got := map[string]bool{}
			for range 4 {
				answer := g.Do(harness.Request{URL: "/up"})
				got[fmt.Sprint(answer.Status, answer.Body)] = true
			}
			if diff := cmp.Diff(want, got); diff != "" {
				return fmt.Errorf("%s", diff)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	type upstream struct {
		URL     string
		Healthy bool
	}
	type found struct {
		Checks    []string
		Upstreams []upstream
	}

	health := func(service string) (h found) {
		t.Helper()
		out, err := g.Command(t.Context(), "dgate-cli", "service", "health", service).Output()
		if err == nil {
			err = json.Unmarshal(out, &h)
		}
		if err != nil {
			t.Fatalf("reading the output of service health %s: %v\n%s", service, err, out)
		}
		return h
	}

	settled(map[string]bool{"200a": true, "200b": true})
	downA.Store(true)
	settled(map[string]bool{"200b": true})

	report := health("up")
	switch {
	case report.Upstreams[0].URL != urlA:
		t.Errorf("service health = %+v, want %s listed first", report, urlA)
	case report.Upstreams[0].Healthy:
		t.Errorf("service health while a is down = %+v, want a unhealthy", report)
	case !report.Upstreams[1].Healthy:
		t.Errorf("service health while only a is down = %+v, want b healthy", report)
	case report.Checks[0] != "active":
		t.Errorf("service health lists the checks %q, want active first", report.Checks)
	}

	downB.Store(true)
	settled(map[string]bool{"503": true})
	downA.Store(false)
	settled(map[string]bool{"200a": true})

	// Another change elsewhere does not make it forget.
	g.Service("other", nil, urlB)
	if h := health("other"); len(h.Checks) != 0 || len(h.Upstreams) != 1 {
		t.Errorf("health of a service without checks = %+v, want no checks and one upstream", h)
	}

	for range 4 {
		if answer := g.Do(harness.Request{URL: "/up"}); answer.Body != "a" {
			t.Errorf("GET /up after a change of another service: want the body a, as b is still down, got %s", answer)
		}
	}

	downB.Store(false)
	settled(map[string]bool{"200a": true, "200b": true})
}

// Passive checks count what requests come across, and not what scripts do wrong.
func TestPassiveHealth(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	passive := fields{"proxy": fields{
		"load_balancing": fields{"selection_policy": fields{"policy": "first"}},
		"health_checks":  fields{"passive": fields{"fail_duration": "1h", "unhealthy_status": []int{503}}},
	}}

	g.Service("up", passive, a.URL, b.URL)
	g.Route("up", "up", "", nil)
	g.Route("script", "up", `export const responseModifier = () => { throw new Error("ours") }`, nil)
	for range 3 {
		if answer := g.Do(harness.Request{URL: "/script"}); answer.Status != http.StatusInternalServerError {
			t.Fatalf("GET with a responseModifier that throws: want 500, got %s", answer)
		}
	}

	if e := g.Echo(harness.Request{URL: "/up"}); e.Upstream != "a" {
		t.Errorf("the failure of a script counts as one of the upstream")
	}

	// A script that chooses an upstream of the service has it checked, too.
	g.Route("chosen", "up", fmt.Sprintf("export const fetchUpstream = () => %q", a.URL), nil)
	if answer := g.Do(harness.Request{URL: "/chosen?status=503"}); answer.Status != http.StatusServiceUnavailable {
		t.Fatalf("GET from the upstream that a script chose: want its 503, got %s", answer)
	}
	if e := g.Echo(harness.Request{URL: "/up"}); e.Upstream != "b" {
		t.Errorf("a failing upstream is still used")
	}

	before := a.Requests()
	if answer := g.Do(harness.Request{URL: "/chosen"}); answer.Status != http.StatusServiceUnavailable ||
		a.Requests() != before {
		t.Errorf("a script chose the unhealthy upstream: want 503 and no request to it, got %s", answer)
	}
	if answer := g.Do(harness.Request{URL: "/up?status=503"}); answer.Status != http.StatusServiceUnavailable {
		t.Fatalf("GET from the last healthy upstream: want its 503, got %s", answer)
	}
	if answer := g.Do(harness.Request{URL: "/up"}); answer.Status != http.StatusServiceUnavailable {
		t.Errorf("GET with no healthy upstream left: want 503, got %s", answer)
	}
}

// Caddy's metric of healthy upstreams keeps what others say while services come and go, and has nothing
// of a service that is gone.
func TestHealthMetric(t *testing.T) {
	t.Parallel()
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	g := fixture.Start(
		t,
		harness.Replace(fixture.Caddyfile, "dgate\n}", "reverse_proxy /own "+up.URL+"\n\tdgate\n}"),
	)

	has := func(u *harness.Upstream) bool {
		return strings.Contains(g.Do(harness.Request{URL: g.Admin + "/metrics"}).Body,
			fmt.Sprintf("caddy_reverse_proxy_upstreams_healthy{upstream=%q} ", strings.TrimPrefix(u.URL, "http://")))
	}
	await := func(u *harness.Upstream, want bool) {
		t.Helper()
		if err := harness.Await(func() error {
			if has(u) != want {
				return fmt.Errorf("%s is there: %t", u.Name, !want)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	await(up, true)
	checked := fields{"proxy": fields{"health_checks": fields{"active": fields{"uri": "/"}}}}
	for _, urls := range [][]string{{dead.URL}, {dead.URL, up.URL}} { // stored, changed
		g.Service("checked", checked, urls...)
		if !has(up) {
			t.Error("a change of a service has taken another upstream away")
		}
		await(dead, true)
	}

	if got := g.Do(harness.Request{
		Method: http.MethodDelete, URL: g.Admin + "/dgate/api/v1/service/default/checked",
	}); got.Status >= 300 {
		t.Fatalf("deleting the service: want success, got %s", got)
	}
	if !has(up) {
		t.Error("the end of a service has taken another upstream away")
	}

	await(dead, false)
}
