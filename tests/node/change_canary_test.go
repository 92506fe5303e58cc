package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func responder(name, text string, status int) fixture.Operation {
	code := fmt.Sprintf("export const requestHandler = () => new Response(%q, { status: %d })", text, status)
	return fixture.Operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
}

// Clients that give up, before the header or within the body, count as failures. Those that leave a stream do not.
func TestCanaryTimeouts(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	arrived := make(chan struct{}, 1)
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/body":
			w.Header().Set("Content-Length", "1000000")
			_, _ = w.Write(make([]byte, 100_000))
		case "/stream":
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, "data: 1\n\n")
		default:
			arrived <- struct{}{}
			<-r.Context().Done()
			return
		}

		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(slow.Close)

	g := fixture.Start(t, fixture.CanarySite)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("r", "up", "", nil)
	for path, failures := range map[string]uint64{"/header": 20, "/body": 20, "/stream": 0} {
		id := g.Try(
			"canary=100",
			fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{slow.URL}}},
		).ID

		for range 20 {
			ctx, giveUp := context.WithCancel(t.Context())
			if path == "/header" {
				go func() { <-arrived; giveUp() }()
			}
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, g.Site+"/r"+path, nil)
			if res, err := harness.Client.Do(req); err == nil {
				_ = res.Body.Close()
			}
			giveUp()
		}

		r := g.AwaitReport(id, func(r *candidate.Report) bool {
			return r.Canary.Requests == 20 && (r.Canary.Failures < 20 || r.State == candidate.Aborted)
		})
		if r.Canary.Failures != failures {
			t.Errorf("%s: %+v, want %d failures", path, r.Canary, failures)
		}

		g.CLI("candidate", "abort")
	}
}

// A wider share keeps the clients of the narrower one, also after an abort, and operators can see all of it.
func TestCanaryWidened(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	change := []fixture.Operation{
		responder("r", "new", http.StatusOK), {Kind: "secret", Put: fields{"name": "s", "data": "planted"}},
	}

	var id string
	had := map[int]bool{}
	for _, share := range []string{"30", "60", "90"} {
		if share == "90" {
			g.CLI("candidate", "abort")
		}
		r, before := g.Try("canary="+share, change...), len(had)
		if same := r.ID == id; same != (share == "60") {
			t.Errorf("at %s%%, it is the same canary: %t", share, same)
		}

		id = r.ID
		for i := range 100 {
			if g.AsClient(i, "/r") == "new" {
				had[i] = true
			} else if had[i] {
				t.Errorf("at %s%%, client %d is back on the old version", share, i)
			}
		}
		if len(had) <= before {
			t.Errorf("at %s%%, the canary has no more than %d clients", share, before)
		}
	}

	metrics := func() string { return g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"}).Body }
	g.WantText("status", g.CLI("status", "-o", "table"), "canary in namespace default: running for 90% of the clients")
	g.WantText(
		"explain",
		g.CLI("explain", "GET", "/r"),
		"a canary serves 90% of the clients; the change affects this request, which passes route r, step r",
	)

	g.WantText(
		"the metrics", metrics(), `dgate_canary_share{namespace="default"} 0.9`,
		`dgate_canary_requests_total{group="canary",namespace="default"}`,
	)
	if err := g.AwaitLog(`"canary":"` + id + `"`); err != nil {
		t.Error(err)
	}

	g.CLI("candidate", "promote")
	history := g.CLI("history")
	g.WantText(
		"history", history, "canary started in default: 30% of the clients",
		"canary adjusted in default: 60% of the clients",
		"canary aborted in default: on request, at 60% of the clients", "canary promoted: ~ module r, + secret s",
	)

	g.WantText("status", g.CLI("status", "-o", "table"), "canary promoted in default: after 90% of the clients")
	started := strings.Fields(strings.Split(history, "\n")[2])[0]
	g.WantText(
		"revert", g.CLI("revert", started, "--yes"), "records that a canary was started, and changed no resource",
	)

	g.Eventually(func() error {
		if text := metrics(); !strings.Contains(
			text, `dgate_canary_ended_total{namespace="default",outcome="promoted"} 1`,
		) {
			return errors.New(text)
		}
		return nil
	})
}

// A canary with steps promotes itself after enough requests, or aborts itself. The waiting command says which.
func TestCanarySteps(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	fixture.WriteFile(t, g.Caddy, "r.yaml", "modules: [{name: r, payloadFile: r.ts}]")

	for _, tt := range []struct {
		status, code int
		want, serves string
	}{
		{http.StatusInternalServerError, 2, "canary aborted: ", "old"},
		{http.StatusOK, 0, "canary promoted, at index ", "new"},
	} {
		fixture.WriteFile(t, g.Caddy, "r.ts", string(responder("r", "new", tt.status).Put["payload"].([]byte)))
		cmd := g.Command(
			t.Context(), "dgate-cli", "apply", "-f", "r.yaml", "--canary", "10%,50%,100%", "--step", "1s", "--wait",
		)

		ended := make(chan []byte, 1)
		go func() {
			out, _ := cmd.CombinedOutput()
			ended <- out
		}()

		g.Eventually(func() error { // without requests, it widens but is not promoted
			if out := g.CLI("candidate", "status"); !strings.Contains(
				out, "next: promotion; waiting for requests that exercise the changes: 0 of 20",
			) {
				return errors.New(out)
			}
			return nil
		})

		for i := range 20 {
			g.AsClient(i, "/r")
		}
		if out := string(<-ended); cmd.ProcessState.ExitCode() != tt.code || !strings.Contains(out, tt.want) {
			t.Errorf("status %d: exit code %d\n%s", tt.status, cmd.ProcessState.ExitCode(), out)
		}
		if got := g.AsClient(0, "/r"); got != tt.serves {
			t.Errorf("status %d: clients get %q afterwards", tt.status, got)
		}
	}

	g.WantText(
		"history", g.CLI("history"), "canary adjusted in default: 50% of the clients",
		"canary aborted in default: ", "requests have failed with the changes",
	)

	id := g.Try("canary=50", responder("r", "newer", http.StatusOK)).ID
	g.Module("r", `export const requestHandler = () => new Response("edited meanwhile")`)
	g.AwaitReport(id, func(r *candidate.Report) bool { return r.State == candidate.Broken })
	g.Eventually(func() error {
		if out := g.CLI("history"); !strings.Contains(out, "canary aborted in default: module default/r has changed") {
			return errors.New(out)
		}
		return nil
	})
}

// Teams test their namespaces at the same time, and see nothing of each other's candidates.
func TestCandidatesOfTeams(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	teams := []string{"blog", "shop"}

	file := func(name, text, more string) {
		fixture.WriteFile(t, g.Caddy, name+".ts", string(responder("r", text, http.StatusOK).Put["payload"].([]byte)))
		fixture.WriteFile(t, g.Caddy, name+".yaml", fmt.Sprintf(`namespaces: [{name: %[1]s}]
domains: [{name: %[1]s, patterns: [%[1]s.test]}]
modules: [{name: r, payloadFile: %[1]s.ts}]
routes: [{name: r, paths: [/r], methods: [GET], modules: [r]}]
`, name)+more)
	}

	as := func(team string, args ...string) string {
		cmd := g.Command(t.Context(), "dgate-cli", append(args, "--admin", g.Site+"/dgate")...)
		cmd.Env = append(cmd.Env, "DGATE_ADMIN_TOKEN=the-token-of-the-team-"+team)
		out, _ := cmd.CombinedOutput()
		return string(out)
	}

	serves := func(team string) string {
		return g.Do(harness.Request{URL: g.Site + "/r", Header: http.Header{"Host": {team + ".test"}}}).Body
	}
	for _, team := range teams {
		file(team, "old", "")
		g.WantText("apply", g.CLI("apply", "-f", team+".yaml", "-n", team), "applied")
		g.CLI("token", "create", team, "role=write", "namespaces="+team, "value=the-token-of-the-team-"+team)
		file(team, "new", "collections: [{name: open, visibility: public}]")
		g.WantText(
			"a public collection", as(team, "apply", "-f", team+".yaml", "-n", team, "--canary", "100%"),
			"would cover all namespaces", "needs a token for all namespaces",
		)

		file(team, "new", "")
		g.WantText(
			"a canary of "+team,
			as(team, "apply", "-f", team+".yaml", "-n", team, "--canary", "100%"),
			"100% of the clients are served",
		)
	}
	if serves("blog") != "new" || serves("shop") != "new" {
		t.Error("the canaries do not both serve")
	}

	for _, args := range [][]string{
		{"candidate", "list"}, {"candidate", "status", "-o", "json"}, {"history", "-o", "json"},
	} {
		if out := as("blog", args...); !strings.Contains(out, "canary") || strings.Contains(out, "shop") {
			t.Errorf("%v shows blog: %s", args, out)
		}
	}

	g.WantText("another team's abort", as("blog", "candidate", "abort", "-n", "shop"), "403")
	g.WantText(
		"an ambiguous promotion",
		g.CLI("candidate", "promote"),
		"there are candidates in namespace blog, namespace shop",
	)

	fixture.WriteFile(t, g.Caddy, "all.yaml", "domains: [{name: more, patterns: [more.test]}]")
	g.WantText(
		"a candidate for all",
		g.CLI("apply", "-f", "all.yaml", "--canary", "5%"),
		"another candidate is active by token/blog in namespace blog",
	)

	g.WantText("promote", as("blog", "candidate", "promote"), "done, at index")
	g.WantText("abort", g.CLI("candidate", "abort", "-n", "shop"), "aborted")
	if serves("blog") != "new" || serves("shop") != "old" {
		t.Errorf("blog serves %s, and shop %s", serves("blog"), serves("shop"))
	}
}
