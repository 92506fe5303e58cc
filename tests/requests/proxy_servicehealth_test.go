package requests

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Health, metrics, status and the log name an upstream that is down, also when only another node has noticed.
func TestUnhealthyUpstreamIsReported(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	nodes := fixture.FormCluster(
		t,
		harness.Replace(fixture.CertificateNode, "expect 3", "expect 3\nnode_name n{$SITE_PORT}")+
			"http://:{$SITE_PORT} {\ndgate\n}\n",
	)

	a, b := &fixture.Gateway{Caddy: nodes[0], T: t}, &fixture.Gateway{Caddy: nodes[1], T: t}
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	address := strings.TrimPrefix(dead.URL, "http://")
	a.Eventually(func() error {
		return a.TryPut("service", "s", fields{"urls": []string{up.URL, dead.URL + "/v1?key=hidden"}})
	})

	a.Eventually(func() error {
		return a.TryPut("route", "r", fields{"paths": []string{"/r"}, "methods": []string{"GET"}, "service": "s"})
	})
	for range 10 {
		a.Echo(harness.Request{URL: "/r"})
	}

	health := serviceHealth(a, "s")
	switch {
	case !health.Upstreams[0].Healthy:
		t.Errorf("health after 10 requests = %+v, want the working upstream healthy", health)
	case health.Upstreams[1].Healthy:
		t.Errorf("health after 10 requests = %+v, want the dead upstream unhealthy", health)
	case health.Upstreams[1].Fails == 0:
		t.Errorf("health after 10 requests = %+v, want failures counted for the dead upstream", health)
	}
	b.Eventually(func() error {
		var h adminext.ServiceHealth
		out := b.CLI("service", "health", "s", "-o", "json")
		if err := json.Unmarshal([]byte(out), &h); err != nil {
			return fmt.Errorf("decoding the health on another node: %w\n%s", err, out)
		}

		switch {
		case len(h.Missing) > 0:
			return fmt.Errorf("health on another node: want no missing node, got %s", out)
		case len(h.Problems) != 1:
			return fmt.Errorf("health on another node: want one problem, got %s", out)
		case h.Problems[0].Node != "n"+a.Env()["SITE_PORT"]:
			return fmt.Errorf("health on another node: want a problem on node n%s, got %s", a.Env()["SITE_PORT"], out)
		case h.Problems[0].Address != address:
			return fmt.Errorf("health on another node: want a problem with %s, got %s", address, out)
		case !strings.Contains(h.Problems[0].Error, "refused"):
			return fmt.Errorf("health on another node: want a refused connection as the cause, got %s", out)
		}
		return nil
	})

	if out := a.CLI("cluster", "status"); !strings.Contains(
		out, "service default/s: upstream "+address+" is unhealthy",
	) {
		t.Errorf("cluster status does not report %s as unhealthy:\n%s", address, out)
	}
	if log := a.Log(); strings.Count(log, "upstream is unhealthy") != 1 || strings.Contains(log, "hidden") {
		t.Errorf("want the unhealthy upstream logged once, and the key in its URL never, got:\n%s", log)
	}

	waiting, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.Site+"/r?events=2", nil)
	if err != nil {
		t.Fatal(err)
	}

	stream, err := harness.Client.Do(waiting)
	if err != nil {
		t.Fatal(err)
	}
	labels := func(address, url string) string {
		return fmt.Sprintf(`{address=%q,namespace="default",service="s",url=%q}`, address, url)
	}

	ok := labels(strings.TrimPrefix(up.URL, "http://"), up.URL)
	inFlight := func(n int) error {
		page := a.Page(t, "/metrics")
		if !strings.Contains(page, fmt.Sprintf("dgate_upstream_requests_in_flight%s %d\n", ok, n)) ||
			!strings.Contains(
				page, fmt.Sprintf("dgate_requests_in_flight{namespace=\"default\",route=\"r\"} %d\n", n),
			) {
			return fmt.Errorf("want %d in flight:\n%s", n, fixture.OwnMetrics(page))
		}
		return nil
	}

	a.Eventually(func() error { return inFlight(1) })
	a.Shows(
		t, "/metrics", "dgate_upstream_healthy"+ok+" 1", "dgate_upstream_healthy"+labels(address, dead.URL+"/v1")+" 0",
	)
	_ = stream.Body.Close()
	a.Eventually(func() error { return inFlight(0) })

	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	a.Eventually(func() error {
		if h := serviceHealth(a, "s"); len(h.Missing) != 1 {
			return fmt.Errorf("health with one node killed = %+v, want one missing node", h)
		}
		return nil
	})
}

// The results of Caddy's health checks are logged once for each change.
func TestHealthChecksAreLogged(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	for _, step := range [][2]string{
		{"/?status=500", "upstream fails its health checks"}, {"/", "upstream passes its health checks again"},
	} {
		g.Service(
			"s",
			fields{
				"proxy": fields{
					"health_checks": fields{"active": fields{"uri": step[0], "interval": "100ms", "timeout": "1m"}},
				},
			},
			up.URL,
		)

		if err := g.AwaitLog(step[1]); err != nil {
			t.Fatal(err)
		}
	}

	if n := strings.Count(g.Log(), "its health checks"); n != 2 ||
		!strings.Contains(g.Log(), `"last_active_check":"status 500"`) {
		t.Errorf("%d lines:\n%s", n, g.Log())
	}
}

// A skipped upstream leaves the weights of the others in their places.
func TestSkippingKeepsWeights(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	dead, drained, up := harness.NewUpstream(t, "dead", harness.Dead), harness.NewUpstream(
		t, "drained", harness.HTTP,
	), harness.NewUpstream(t, "up", harness.HTTP)

	policy := fields{"policy": "weighted_round_robin", "weights": []int{1, 0, 1}}
	g.Service(
		"s", fields{"proxy": fields{"load_balancing": fields{"selection_policy": policy}}}, dead.URL, drained.URL,
		up.URL,
	)

	g.Route("r", "s", "", nil)
	for range 10 {
		if e := g.Echo(harness.Request{URL: "/r"}); e.Upstream != "up" {
			t.Fatalf("%s has responded", e.Upstream)
		}
	}
}

// An edit that does not concern the health checks keeps a failing upstream out of rotation.
func TestEditKeepsHealth(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	proxy := fields{"health_checks": fields{"passive": fields{"fail_duration": "1h", "unhealthy_status": []int{500}}}}
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("s", fields{"proxy": proxy}, up.URL)
	g.Route("r", "s", "", nil)
	g.Do(harness.Request{URL: "/r?status=500"})
	g.Service("s", fields{"proxy": proxy, "tags": []string{"a"}, "requestTimeout": "1m"}, up.URL)
	if h := serviceHealth(g, "s"); len(h.Problems) != 1 ||
		h.Problems[0].Error != "fails its health checks; recent passive failures: 1" {
		t.Errorf("health after an unrelated edit = %+v, want one problem, with the one passive failure from before", h)
	}
}

// Clients whose uploads stall cannot take upstreams out of rotation.
func TestStalledUploadsAreNoUpstreamFailures(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	ended := make(chan struct{}, 2)
	up := listen(t, func(conn net.Conn) {
		_, _ = io.Copy(io.Discard, conn)
		ended <- struct{}{}
	})

	passive := fields{"health_checks": fields{"passive": fields{"fail_duration": "1h", "unhealthy_status": []int{5}}}}
	g.Service("s", fields{"proxy": passive, "requestTimeout": "3s", "connectTimeout": "1m"}, "http://"+up)
	g.Route("r", "s", "", nil)
	for framing, body := range map[string]string{
		"Content-Length: 10000": strings.Repeat("x", 10000), "Transfer-Encoding: chunked": "1\r\nx\r\n0\r\n\r\n",
	} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(g.Site, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close() //nolint:errcheck // it is only read from
		fmt.Fprintf(conn, "POST /r HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n", framing)
		<-ended

		// an HTTP/1.1 server responds only after its pending read
		_, _ = io.WriteString(conn, body)
		res, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // with the connection
		if err != nil {
			t.Fatalf("reading the response to a stalled upload with %s: %v", framing, err)
		}
		if res.StatusCode != http.StatusGatewayTimeout {
			t.Fatalf("a stalled upload with %s: want 504, got %v", framing, res)
		}
		if h := serviceHealth(g, "s"); !h.Upstreams[0].Healthy || h.Upstreams[0].Fails != 0 {
			t.Errorf("health after a stalled upload with %s = %+v, want healthy with no failures", framing, h)
		}
	}
}

// A site of the same Caddy passes its first active check. Caddy starts its apps in random order, hence the repetition.
func TestActiveCheckOfOwnSite(t *testing.T) {
	t.Parallel()
	text := strings.NewReplacer(
		"storage memory", "resources own.yaml", "\tdgate\n", "\tlog\n\trespond ok\n",
	).Replace(fixture.Caddyfile)

	g := &fixture.Gateway{Caddy: harness.New(t, text), T: t}
	resources := `services: [{name: s, urls: ["` + g.Site +
		`"], proxy: {health_checks: {active: {uri: /own, interval: 1h, timeout: 1m}}}}]`
	if err := os.WriteFile(filepath.Join(g.Dir, "own.yaml"), []byte(resources), 0o600); err != nil {
		t.Fatal(err)
	}

	for i := range 8 {
		if err := g.Start(); err != nil {
			t.Fatal(err)
		}
		if err := g.AwaitLog(fmt.Sprintf(`(?s)("uri":"/own".*){%d}|fails its health checks`, i+1)); err != nil {
			t.Fatal(err)
		}
		if h := serviceHealth(g, "s"); len(h.Problems) > 0 {
			t.Fatalf("start %d: %+v", i+1, h.Problems)
		}
		if err := g.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}
