package node

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// noticeCaddyfile returns a Caddyfile with an access log and a value for the option memory.
func noticeCaddyfile(memory string) string {
	text := harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 5m\n\t\t\tmemory "+memory)
	return harness.Replace(text, "\tdgate\n", "\tlog\n\tdgate\n")
}

func TestMemoryOptionFollowsReloads(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, noticeCaddyfile("1000MB"))
	g.Shows(t, "/dgate/metrics", "dgate_memory_limit_bytes 9e+08", "dgate_memory_short_seconds_total 0")

	if err := g.LoadConfig(noticeCaddyfile("off")); err != nil {
		t.Fatal(err)
	}
	if got := g.Page(t, "/dgate/metrics"); strings.Contains(got, "dgate_memory_") {
		t.Errorf("with memory off, the metrics are:\n%s\nwant none about memory", got)
	}

	if err := g.LoadConfig(noticeCaddyfile("2000MB")); err != nil {
		t.Fatal(err)
	}
	g.Shows(t, "/dgate/metrics", "dgate_memory_limit_bytes 1.8e+09")
}

func TestShortageNamesTheModuleThatKeptMemory(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, noticeCaddyfile("128MiB"))
	g.Route("hoard", "", `const kept = [];
		export const requestHandler = () => {
			kept.push(new Uint8Array(8 * 1024 * 1024));
			return new Response("ok");
		};`, nil)

	g.Eventually(func() error {
		g.Expect("200 GET /hoard")
		got := fixture.QueryStats[traffic.Events](g, "/events").Events
		if !fixture.HasEvent(got, "memory", event.Warning) {
			return fmt.Errorf("the events are %v, want a warning about memory", got)
		}
		return nil
	})
	g.AwaitEvent("memory", event.Failing)
	g.AwaitEvent("memory", event.Recovered)

	for _, line := range []string{
		`the node is short of memory.*"used": ?"\d+ MiB", ?"limit": ?"115 MiB", ?"largest":.*"remedy"`,
		`freed much memory.*"of": ?"module default/hoard", ?"freed": ?"\d+ MiB"`,
		`the node has enough memory again`,
	} {
		if err := g.AwaitLog(line); err != nil {
			t.Error(err)
		}
	}

	if got := fixture.QueryStats[traffic.Events](g, "/events").Failing; len(got) > 0 {
		t.Errorf("failing after the shortage: %v, want nothing", got)
	}
	g.WantText("the events", g.CLI("stats", "events"), "were replaced: module default/hoard")

	if got := g.MemoryMetric("short_seconds_total"); got <= 0 {
		t.Errorf("dgate_memory_short_seconds_total = %v, want a positive value", got)
	}
}

func TestRefusalsForMemoryHaveTheirOwnReason(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, noticeCaddyfile("64MiB"))
	g.ExhaustMemory()

	const readRequest = `export const requestModifier = async (ctx) => { await ctx.request().json(); };`
	const rescue = `export const errorHandler = () => new Response("sorry", { status: 429 });`
	g.Route("request", "app", readRequest, nil)
	g.Route("response", "app", `export const responseModifier = async (ctx, up) => { await up.json(); };`, nil)
	g.Route("llm", "app", "", fixture.Use(fixture.With("llm", fields{})))
	g.Route("rescued", "app", readRequest+rescue, nil)

	tests := []struct {
		route      string
		request    harness.Request
		wantStatus int
		wantBody   string
	}{
		{"validate", fixture.PostLargeJSON("/validate"), http.StatusServiceUnavailable, ""},
		{"llm", fixture.PostLargeJSON("/llm/v1/chat/completions"), http.StatusServiceUnavailable, "server_error"},
		{"request", fixture.PostLargeJSON("/request"), http.StatusServiceUnavailable, ""},
		{"response", harness.Request{URL: "/response"}, http.StatusServiceUnavailable, ""},
		{"rescued", fixture.PostLargeJSON("/rescued"), http.StatusTooManyRequests, "sorry"},
	}

	// Each request waits for seconds before it is refused, so they are sent at once.
	answers := make([]*harness.Answer, len(tests))
	errs := make([]error, len(tests))
	var wg sync.WaitGroup
	for i, tt := range tests {
		tt.request.URL = g.Site + tt.request.URL
		wg.Go(func() { answers[i], errs[i] = harness.Do(t.Context(), tt.request) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}

	const reason = "the node is short of memory"
	for i, tt := range tests {
		got := answers[i]
		if got.Status != tt.wantStatus || !strings.Contains(got.Body, tt.wantBody) {
			t.Fatalf("route %s responded with %s, want %d with %q", tt.route, got, tt.wantStatus, tt.wantBody)
		}
		if wait := got.Header.Get("Retry-After"); got.Status == http.StatusServiceUnavailable && wait != "1" {
			t.Errorf("Retry-After of route %s = %q, want 1", tt.route, wait)
		}

		failure := g.AwaitFailures("route="+tt.route, 1)[0]
		if failure.Outcome != "gateway" || failure.Reason != reason || failure.FailedUpstream != "" {
			t.Errorf("the failure is %+v, want the outcome gateway, %q and no failed upstream", failure, reason)
		}
		if err := g.AwaitLog(`handled request.*"route": ?"` + tt.route + `".*"reason": ?"` + reason + `"`); err != nil {
			t.Error(err)
		}
	}

	blamed := regexp.MustCompile(`(?m)^dgate_(hook|upstream)_failures_total.* [1-9].*`)
	if got := blamed.FindAllString(g.Page(t, "/dgate/metrics"), -1); got != nil {
		t.Errorf("the metrics have %q, want no failure of a hook or an upstream", got)
	}
	g.AwaitCounts("/services", "default/app 1 0 0") // the response that was too large for now
}

func TestShortageIsInTheStatusButLeavesTheNodeReady(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, noticeCaddyfile("64MiB"))
	g.ExhaustMemory()

	for _, args := range [][]string{{"status"}, {"cluster", "ready"}} {
		if out, err := g.Command(t.Context(), "dgate-cli", args...).CombinedOutput(); err != nil {
			t.Errorf("dgate-cli %q failed with %v, want success:\n%s", args, err, out)
		}
	}

	_, failing, _ := strings.Cut(g.CLI("status", "-o", "table"), "Failing:")
	g.WantText("what is failing", failing, "memory failing: the node is short of memory")
}

func TestShortageReachesJobsAndScriptsOfSites(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	text := harness.Replace(noticeCaddyfile("64MiB"), "\tlog\n", "\tlog\n\tdgate_js /site size.js\n")
	g := &fixture.Gateway{Caddy: harness.New(t, text), T: t}
	fixture.WriteFile(t, g.Caddy, "size.js", `export const requestHandler = async (ctx) => {
		return new Response(String((await ctx.request().text()).length));
	};`)
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}
	g.ExhaustMemory()

	g.Put("module", "large", fields{"schedule": "@every 1s", "payload": []byte(`import { service } from "dgate";
		export const scheduled = async () => { await (await service("app").fetch("/")).text(); };`)})
	g.Put("module", "small", fields{"schedule": "@every 1s", "payload": []byte(`export const scheduled = () => {};`)})

	if got := g.Do(fixture.PostLargeJSON(g.Site + "/site")); got.Status != http.StatusServiceUnavailable {
		t.Errorf("dgate_js responded to a large body with %s, want 503", got)
	}

	// Above the limit, a single call can be stopped for what others have allocated while it ran.
	g.Eventually(func() error {
		small := harness.Request{Method: http.MethodPost, URL: g.Site + "/site", Body: strings.NewReader("abc")}
		if got := g.Do(small); got.Status != http.StatusOK || got.Body != "3" {
			return fmt.Errorf("dgate_js responded to a small body with %s, want 200 and its length", got)
		}
		return nil
	})

	lastRun := func(module string) (run event.Run) {
		g.Eventually(func() error {
			runs := fixture.QueryStats[traffic.Runs](g, "/runs?module="+module).Runs
			if len(runs) == 0 {
				return fmt.Errorf("the job %s has not run", module)
			}
			run = runs[0]
			return nil
		})
		return run
	}
	g.WantText("the error of the job with a large body", lastRun("large").Error, "the node is short of memory")
	g.Eventually(func() error {
		if got := lastRun("small").Error; got != "" {
			return fmt.Errorf("the job without a body failed with %q, want success", got)
		}
		return nil
	})
}
