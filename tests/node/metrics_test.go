package node

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestMetrics: what happens is counted under the names of resources, for as long as these exist,
// whatever configuration is loaded.
func TestMetrics(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	fixture.InBothForms(t, testMetrics)
}

func testMetrics(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Service("down", fields{"retries": 0}, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Service("own", fields{"proxy": fields{"flush_interval": -1}}, up.URL)
	g.Route("plain", "up", "", nil)
	g.Route("own", "own", "", nil)
	g.Route("broken", "down", "", nil)

	g.Route("script", "", `
		export const requestHandler = (ctx) => {
			if (ctx.request().query.get("fail")) throw new Error("planted")
			ctx.response().status(201).send("ok")
		}`, nil)

	for path, want := range map[string]int{
		"/plain": 200, "/plain/planted": 200, "/own": 200, "/broken": 502, "/script": 201, "/script?fail=1": 500,
		"/nowhere/planted": 404,
	} {
		if answer := g.Do(harness.Request{URL: path}); answer.Status != want {
			t.Fatalf("GET %s = %s, want status %d", path, answer, want)
		}
	}

	counted := []string{
		`dgate_requests_total{code="200",namespace="default",route="plain"} 2`,
		`dgate_requests_total{code="502",namespace="default",route="broken"} 1`,
		`dgate_requests_total{code="201",namespace="default",route="script"} 1`,
		`dgate_requests_total{code="500",namespace="default",route="script"} 1`,
		`dgate_requests_total{code="404",namespace="",route=""} 1`,
		`dgate_request_duration_seconds_count{namespace="default",route="plain"} 2`,
		`dgate_request_duration_seconds_bucket{namespace="default",route="plain",le="+Inf"} 2`,
		`dgate_upstream_duration_seconds_count{namespace="default",service="up"} 2`,
		`dgate_upstream_duration_seconds_count{namespace="default",service="own"} 1`,
		`dgate_upstream_failures_total{namespace="default",service="up"} 0`,
		`dgate_upstream_failures_total{namespace="default",service="down"} 1`,
		`dgate_hook_duration_seconds_count{hook="requestHandler",module="script",namespace="default"} 2`,
		`dgate_hook_failures_total{hook="requestHandler",module="script",namespace="default"} 1`,
		`dgate_table_last_build_successful 1`,
		`dgate_store_writable 1`,
		`dgate_usage_save_ok 1`,
		`dgate_store_snapshot_index 0`,
	}

	for _, page := range []string{"/metrics", "/dgate/metrics"} {
		g.Shows(t, page, counted...)
	}
	shown := g.Page(t, "/dgate/metrics")
	if strings.Contains(shown, "planted") {
		t.Errorf("/dgate/metrics contains the word planted, want no text from paths or errors:\n%s", shown)
	}
	if strings.Contains(shown, "caddy_") || strings.Contains(shown, "go_") {
		t.Errorf("/dgate/metrics has metrics of Caddy or Go, want only those of DGate:\n%s", shown)
	}

	for _, name := range []string{
		"store_applied_index", "store_size_bytes", "store_last_index", "table_index",
		"store_proposal_duration_seconds_count", "store_apply_duration_seconds_count",
		`store_proposals_total{result="ok"}`, "script_vms", "table_build_duration_seconds_count",
	} {
		if !regexp.MustCompile(`(?m)^dgate_` + regexp.QuoteMeta(name) + ` [1-9]`).MatchString(shown) {
			t.Errorf("dgate_%s is missing or 0, want a positive value:\n%s", name, shown)
		}
	}

	t.Run("counting goes on after a reload", func(t *testing.T) {
		if err := g.Write(harness.Replace(fixture.Caddyfile, "2s", "3s")); err != nil {
			t.Fatal(err)
		}
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}
		g.Shows(t, "/metrics", counted...)
	})

	t.Run("and after a change", func(t *testing.T) {
		g.Route("plain", "up", "", fields{"tags": []string{"other"}})
		g.Module("script", `export const requestHandler = (ctx) => ctx.response().send("changed")`)
		g.Shows(t, "/metrics", counted...)
	})

	t.Run("what is gone is not shown", func(t *testing.T) {
		for _, key := range []string{
			"route/default/plain",
			"route/default/script",
			"route/default/broken",
			"service/default/up",
			"service/default/down",
		} {
			answer := g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/api/v1/" + key})
			if answer.Status != http.StatusNoContent {
				t.Fatalf("DELETE %s = %s, want 204", key, answer)
			}
		}

		shown := g.Page(t, "/metrics")
		for _, gone := range []string{`"plain"`, `"script"`, `"broken"`, `"up"`, `"down"`} {
			if strings.Contains(shown, gone) {
				t.Errorf("the metrics show %s after its deletion, want it gone:\n%s", gone, fixture.OwnMetrics(shown))
			}
		}
	})
}

// TestSiteMetrics: modules of a site count like those of routes, also when it is loaded again.
func TestSiteMetrics(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.StartSite(t, "\tdgate_js hi.js\n", map[string]string{
		"hi.js": `export const requestHandler = (ctx) => ctx.response().send("hi")`,
	})

	counted := func(n int) string {
		return fmt.Sprintf(
			`dgate_hook_duration_seconds_count{hook="requestHandler",module="hi.js",namespace="default"} %d`, n,
		)
	}

	g.Do(harness.Request{URL: "/"})
	g.Shows(t, "/dgate/metrics", counted(1))
	err := g.Write(harness.Replace(fixture.SiteOptions, "grace_period 5s", "grace_period 6s") + "\tdgate_js hi.js\n}\n")
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}

	g.Do(harness.Request{URL: "/"})
	g.Shows(t, "/dgate/metrics", counted(2))
}
