package tests

import (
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

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

// startPriceProject serves the module r of a project. Its files then have a new version, which fails for /r/bad.
func startPriceProject(t *testing.T) *gateway {
	t.Helper()
	g := startGateway(t, canarySite)
	const old = `export const requestHandler = () => new Response("old")`
	g.route("r", "", old, nil)
	writeFile(t, g.Caddy, "old.ts", old)
	writeFile(t, g.Caddy, "new.ts", `export const requestHandler = (ctx) =>
		new Response("new", { status: ctx.request().path.endsWith("bad") ? 500 : 200 })`)
	for _, name := range []string{"old", "new"} {
		writeFile(t, g.Caddy, name+".yaml", "project: shop\nmodules: [{name: r, payloadFile: "+name+".ts}]")
	}
	g.wantText("the first release", g.cli("apply", "-f", "old.yaml"), "applied")
	return g
}

// deployJob applies new.yaml in the background. wait returns its output and exit code.
func (g *gateway) deployJob(flags string) (_ *os.Process, wait func() string) {
	g.t.Helper()
	var out strings.Builder
	cmd := g.Command(g.t.Context(), "dgate-cli", strings.Fields("apply -f new.yaml "+flags)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		g.t.Fatal(err)
	}
	return cmd.Process, func() string {
		_ = cmd.Wait()
		return fmt.Sprint(&out, "exit ", cmd.ProcessState.ExitCode())
	}
}

func (g *gateway) awaitRunningCandidate() {
	g.t.Helper()
	g.awaitReport("", func(r *candidate.Report) bool { return r.State == candidate.Running && len(r.Nodes) > 0 })
}

func TestCanaryInDoubt(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string][]string{
		"--conclusive": {"old", "canary aborted: inconclusive: 1 of 20 requests have failed", "exit 4"},
		"":             {"new", "promoted although 1 of 20 requests have failed", "exit 0"},
	} {
		g := startPriceProject(t)
		_, wait := g.deployJob("--canary 100% --canary-by request --step 1s --wait --strict=all " + flag)
		g.awaitRunningCandidate()
		g.asClient(0, "/r/bad")
		for range 19 {
			g.asClient(0, "/r")
		}
		g.wantText(flag, wait(), want[1], want[2], "20 requests  1 failed", "without them")
		g.wantBody(flag, "/r", want[0])
	}
}

func TestCanceledJobEndsCandidate(t *testing.T) {
	t.Parallel()
	g := startPriceProject(t)
	_, wait := g.deployJob("--canary 100% --wait --deadline 1s")
	g.wantText("the deadline", wait(), "inconclusive: the deadline has passed", "exit 4")
	g.wantBody("after the deadline", "/r", "old")
	for _, tt := range [][2]string{
		{"--rehearse 1h", "no candidates"},
		{"--canary 100% --wait --deadline 1h", "no candidates"},
		{"--canary 100% --wait", "running"},
	} {
		job, wait := g.deployJob(tt[0])
		g.awaitRunningCandidate()
		if err := job.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		g.wantText(tt[0], wait(), "exit 1")
		g.wantText(tt[0], g.cli("candidate", "list"), tt[1])
	}
}

func TestReplaceCandidate(t *testing.T) {
	t.Parallel()
	g := startPriceProject(t)
	deploy := func(file string) string { return g.cli("apply", "-f", file, "--canary", "100%", "--replace") }
	writeFile(t, g.Caddy, "other.yaml", "project: other\nconsumers: [{name: ada}]")
	writeFile(t, g.Caddy, "none.yaml", "consumers: [{name: ada}]")
	deploy("new.yaml")
	g.wantText("a rerun", deploy("new.yaml"), "aborted the earlier canary", "are served by these changes")
	g.wantText("another project", deploy("other.yaml"), "another candidate is active")
	g.wantText("no project", deploy("none.yaml"), "--replace needs files that declare a project")
	g.wantBody("after both", "/r", "new")
	g.wantText("a Git revert", deploy("old.yaml"), "aborted the earlier canary", "nothing to change")
	g.wantBody("after it", "/r", "old")
}

func TestAcceptedResponsesMustBeTested(t *testing.T) {
	t.Parallel()
	g := startPriceProject(t)
	g.route("rare", "", `export const requestHandler = () => new Response("rare")`, nil)
	g.asClient(0, "/rare")
	writeFile(t, g.Caddy, "new.yaml",
		"project: shop\nmodules: [{name: r, payloadFile: new.ts}, {name: rare, payloadFile: new.ts}]")
	for flag, want := range map[string]string{"": "exit 4", "--accept-untested module/rare": "exit 0"} {
		var out string
		g.eventually(func() error { // on a busy machine, no request may get through in time
			_, wait := g.deployJob("--rehearse 1s --accept response --max-undecided 100% " + flag)
			ended := make(chan string, 1)
			go func() { ended <- wait() }()
			for len(ended) == 0 {
				g.asClient(0, "/r")
			}
			if out = <-ended; !strings.Contains(out, "verdict: changed") {
				return errors.New(out)
			}
			return nil
		})
		g.wantText(flag, out, want)
	}
}

func TestCanaryLatencyOmitsCacheHits(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "page") }))
	t.Cleanup(up.Close)
	g := startGateway(t, canarySite)
	g.put("service", "s", fields{"urls": []string{up.URL}})
	g.route("r", "s", "", fields{"use": []fields{{"cache": fields{"ttl": "1h"}}}})
	g.asClient(0, "/r")
	timeout := operation{Kind: "service", Put: fields{"name": "s", "urls": []string{up.URL}, "requestTimeout": "1m"}}
	r := g.awaitReport(g.try("canary=50&canaryBy=request", timeout).ID, func(r *candidate.Report) bool {
		g.asClient(0, "/r")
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
	g := startGateway(t, canarySite)
	g.put("service", "s", fields{"urls": []string{up.URL}})
	g.route("r", "s", "", fields{"use": []fields{{"cache": fields{"ttl": "1h"}}}})
	for range 5 { // the route's earlier median is then that of a hit
		g.asClient(0, "/r")
	}
	moved := operation{Kind: "service", Put: fields{"name": "s", "urls": []string{up.URL + "/new"}}}
	id := g.try("canary=50&canaryBy=request&maxLatency=1ms", moved).ID
	g.awaitReport(id, func(r *candidate.Report) bool {
		g.asClient(0, "/r")
		judged := slices.ContainsFunc(r.Timeline.Points, func(p candidate.Point) bool { return p.Canary.Requests > 0 })
		return judged && r.State == candidate.Running && len(r.Doubts) == 0
	})
}
