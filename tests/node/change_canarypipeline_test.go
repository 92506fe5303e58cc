package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// startPriceProject serves the module r of a project. Its files then have a new version, which fails for /r/bad.
func startPriceProject(t *testing.T) *fixture.Gateway {
	t.Helper()
	g := fixture.Start(t, fixture.CanarySite)
	const old = `export const requestHandler = () => new Response("old")`
	g.Route("r", "", old, nil)
	fixture.WriteFile(t, g.Caddy, "old.ts", old)
	fixture.WriteFile(t, g.Caddy, "new.ts", `export const requestHandler = (ctx) =>
		new Response("new", { status: ctx.request().path.endsWith("bad") ? 500 : 200 })`)
	for _, name := range []string{"old", "new"} {
		fixture.WriteFile(t, g.Caddy, name+".yaml", "project: shop\nmodules: [{name: r, payloadFile: "+name+".ts}]")
	}

	g.WantText("the first release", g.CLI("apply", "-f", "old.yaml"), "applied")
	return g
}

// deployJob applies new.yaml in the background. wait returns its output and exit code.
func deployJob(g *fixture.Gateway, flags string) (_ *os.Process, wait func() string) {
	g.T.Helper()
	ctx, cancel := context.WithTimeout(g.T.Context(), harness.Patience)
	g.T.Cleanup(cancel)

	var out strings.Builder
	cmd := g.Command(ctx, "dgate-cli", strings.Fields("apply -f new.yaml "+flags)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		g.T.Fatal(err)
	}
	return cmd.Process, func() string {
		_ = cmd.Wait()
		return fmt.Sprint(&out, "exit ", cmd.ProcessState.ExitCode())
	}
}

func awaitRunningCandidate(g *fixture.Gateway) {
	g.T.Helper()
	g.AwaitReport("", func(r *candidate.Report) bool { return r.State == candidate.Running && len(r.Nodes) > 0 })
}

// Chance explains one failure.
func TestCanaryInDoubt(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := startPriceProject(t)
	_, wait := deployJob(g, "--canary 100% --canary-by request --step 1s --max-latency 1h --wait --strict")
	awaitRunningCandidate(g)

	g.AsClient(0, "/r/bad")
	for range 19 {
		g.AsClient(0, "/r")
	}
	g.WantText("the output", wait(), "canary promoted", "exit 0", " 1 failed", "without them")
	wantBody(g, "after the promotion", "/r", "new")
}

// A retried job stores the same canary again, which changes nothing.
func TestRepeatedJobReturns(t *testing.T) {
	t.Parallel()
	g := startPriceProject(t)

	for _, run := range []string{"the first run", "the second run"} {
		_, wait := deployJob(g, "--canary 100%")
		g.WantText(run, wait(), "are served by these changes", "exit 0")
		wantBody(g, run, "/r", "new")
	}
}

func TestCanceledJobEndsCandidate(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := startPriceProject(t)
	_, wait := deployJob(g, "--canary 100% --wait --deadline 1s")
	g.WantText("the deadline", wait(), "inconclusive: the deadline has passed", "exit 4")
	wantBody(g, "after the deadline", "/r", "old")

	for _, tt := range [][2]string{
		{"--rehearse 1h", "no candidates"},
		{"--canary 100% --wait --deadline 1h", "no candidates"},
		{"--canary 100% --wait", "running"},
	} {
		job, wait := deployJob(g, tt[0])
		awaitRunningCandidate(g)
		if err := job.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		g.WantText(tt[0], wait(), "exit 1")
		g.WantText(tt[0], g.CLI("candidate", "list"), tt[1])
	}
}

func TestReplaceCandidate(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := startPriceProject(t)
	deploy := func(file string) string { return g.CLI("apply", "-f", file, "--canary", "100%", "--replace") }
	fixture.WriteFile(t, g.Caddy, "other.yaml", "project: other\nconsumers: [{name: ada}]")
	fixture.WriteFile(t, g.Caddy, "none.yaml", "consumers: [{name: ada}]")
	deploy("new.yaml")
	g.WantText("a rerun", deploy("new.yaml"), "aborted the earlier canary", "are served by these changes")
	g.WantText("another project", deploy("other.yaml"), "another candidate is active")
	g.WantText("no project", deploy("none.yaml"), "--replace needs files that declare a project")
	wantBody(g, "after both", "/r", "new")
	g.WantText("a Git revert", deploy("old.yaml"), "aborted the earlier canary", "nothing to change")
	wantBody(g, "after it", "/r", "old")
}

func TestAcceptedResponsesMustBeTested(t *testing.T) {
	t.Parallel()
	g := startPriceProject(t)
	g.Route("rare", "", `export const requestHandler = () => new Response("rare")`, nil)
	g.AsClient(0, "/rare")
	fixture.WriteFile(t, g.Caddy, "new.yaml",
		"project: shop\nmodules: [{name: r, payloadFile: new.ts}, {name: rare, payloadFile: new.ts}]")

	for flag, want := range map[string]string{"": "exit 4", "--accept-untested module/rare": "exit 0"} {
		var out string
		g.Eventually(func() error { // on a busy machine, no request may get through in time
			_, wait := deployJob(g, "--rehearse 1s --accept response --max-undecided 100% "+flag)
			ended := make(chan string, 1)
			go func() { ended <- wait() }()
			for len(ended) == 0 {
				g.AsClient(0, "/r")
			}
			out = <-ended
			if !strings.Contains(out, "verdict: changed") {
				return errors.New(out)
			}
			return nil
		})

		g.WantText(flag, out, want)
	}
}

func TestCanaryLatencyOmitsCacheHits(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "page") }))
	t.Cleanup(up.Close)
	g := fixture.Start(t, fixture.CanarySite)
	g.Put("service", "s", fields{"urls": []string{up.URL}})
	g.Route("r", "s", "", fields{"use": []fields{{"cache": fields{"ttl": "1h"}}}})
	g.AsClient(0, "/r")

	timeout := fixture.Operation{
		Kind: "service",
		Put:  fields{"name": "s", "urls": []string{up.URL}, "requestTimeout": "1m"},
	}
	r := g.AwaitReport(g.Try("canary=50&canaryBy=request", timeout).ID, func(r *candidate.Report) bool {
		g.AsClient(0, "/r")
		return r.Live.Requests > 0 && r.Canary.Requests > 0
	})
	if r.Latency.Live.P50 != 0 || r.Latency.Canary.P50 == 0 {
		t.Errorf("only the canary has missed the cache, but the latencies are %+v", r.Latency)
	}
}

// A baseline that only hits its cache still shows how long a miss may take.
func TestWarmCacheLeavesNoDoubt(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/new") {
			time.Sleep(2 * time.Second) //nolint:forbidigo // the upstream is slow; the test waits for nothing
		} else {
			time.Sleep(20 * time.Millisecond)           //nolint:forbidigo // as above
			w.Header().Set("Cache-Control", "no-store") // so that later misses can outweigh a delayed one
		}
		fmt.Fprint(w, "page")
	}))
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.CanarySite)
	g.Put("service", "s", fields{"urls": []string{up.URL}})
	g.Route("r", "s", "", fields{"use": []fields{{"cache": fields{"ttl": "1h"}}}})
	for range 5 { // the route's earlier median is then that of a hit
		g.AsClient(0, "/r")
	}

	moved := fixture.Operation{Kind: "service", Put: fields{"name": "s", "urls": []string{up.URL + "/new"}}}
	id := g.Try("canary=50&canaryBy=request&maxLatency=1ms", moved).ID
	g.AwaitReport(id, func(r *candidate.Report) bool {
		g.AsClient(0, "/r")
		judged := slices.ContainsFunc(r.Timeline.Points, func(p candidate.Point) bool { return p.Canary.Requests > 0 })
		return judged && r.State == candidate.Running && len(r.Doubts) == 0
	})
}
