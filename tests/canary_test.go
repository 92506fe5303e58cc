package tests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// canarySite takes client addresses from X-Forwarded-For, logs requests, and has the admin API for tokens.
const canarySite = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	servers {
		trusted_proxies static 127.0.0.1
	}
	dgate {
		storage memory
		limits {
			cpu 10s
		}
	}
}

http://:{$SITE_PORT} {
	log
	handle /dgate/* {
		dgate_admin {
			require_token
		}
	}
	handle {
		dgate
	}
}
`

// try starts a candidate.
func (g *gateway) try(query string, changes ...operation) *candidate.Report {
	g.t.Helper()
	data, err := json.Marshal(fields{"operations": changes})
	if err != nil {
		g.t.Fatal(err)
	}
	got := g.do(harness.Request{
		Method: http.MethodPut, URL: g.Admin + "/dgate/candidate?" + query, Body: strings.NewReader(string(data)),
	})
	var response struct{ Data *candidate.Report }
	if json.Unmarshal([]byte(got.Body), &response) != nil || response.Data == nil {
		g.t.Fatalf("%s: %s", query, got)
	}
	return response.Data
}

// awaitReport returns the first report of a candidate that is wanted.
func (g *gateway) awaitReport(id string, wanted func(*candidate.Report) bool) (report *candidate.Report) {
	g.t.Helper()
	g.eventually(func() error {
		var response struct{ Data *candidate.Report }
		got := g.do(harness.Request{URL: g.Admin + "/dgate/candidate?id=" + id})
		if json.Unmarshal([]byte(got.Body), &response) != nil || response.Data == nil || !wanted(response.Data) {
			return errors.New("the report is " + got.Body)
		}
		report = response.Data
		return nil
	})
	return report
}

func responder(name, text string, status int) operation {
	code := fmt.Sprintf("export const requestHandler = () => new Response(%q, { status: %d })", text, status)
	return operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
}

// asClient returns the body that the client with a number gets.
func (g *gateway) asClient(i int, path string) string {
	return g.do(harness.Request{
		URL: g.Site + path, Header: http.Header{"X-Forwarded-For": {fmt.Sprint("10.0.0.", i)}},
	}).Body
}

func (g *gateway) wantText(what, got string, want ...string) {
	g.t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			g.t.Errorf("%s does not have %q:\n%s", what, text, got)
		}
	}
}

// Clients that give up, before the header or within the body, count as failures. Those that leave a stream do not.
func TestCanaryTimeouts(t *testing.T) {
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
	g := startGateway(t, canarySite)
	g.service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.route("r", "up", "", nil)
	for path, failures := range map[string]uint64{"/header": 20, "/body": 20, "/stream": 0} {
		id := g.try("canary=100", operation{Kind: "service", Put: fields{"name": "up", "urls": []string{slow.URL}}}).ID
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
		r := g.awaitReport(id, func(r *candidate.Report) bool {
			return r.Canary.Requests == 20 && (r.Canary.Failures < 20 || r.State == candidate.Aborted)
		})
		if r.Canary.Failures != failures {
			t.Errorf("%s: %+v, want %d failures", path, r.Canary, failures)
		}
		g.cli("candidate", "abort")
	}
}

// A wider share keeps the clients of the narrower one, also after an abort, and operators can see all of it.
func TestCanaryWidened(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	change := []operation{
		responder("r", "new", http.StatusOK), {Kind: "secret", Put: fields{"name": "s", "data": "planted"}},
	}
	var id string
	had := map[int]bool{}
	for _, share := range []string{"30", "60", "90"} {
		if share == "90" {
			g.cli("candidate", "abort")
		}
		r, before := g.try("canary="+share, change...), len(had)
		if same := r.ID == id; same != (share == "60") {
			t.Errorf("at %s%%, it is the same canary: %t", share, same)
		}
		id = r.ID
		for i := range 100 {
			if g.asClient(i, "/r") == "new" {
				had[i] = true
			} else if had[i] {
				t.Errorf("at %s%%, client %d is back on the old version", share, i)
			}
		}
		if len(had) <= before {
			t.Errorf("at %s%%, the canary has no more than %d clients", share, before)
		}
	}
	metrics := func() string { return g.do(harness.Request{URL: g.Admin + "/dgate/metrics"}).Body }
	g.wantText("status", g.cli("status", "-o", "table"), "canary in namespace default: running for 90% of the clients")
	g.wantText(
		"explain",
		g.cli("explain", "GET", "/r"),
		"a canary serves 90% of the clients; the change affects this request, which passes route r, step r",
	)
	g.wantText(
		"the metrics", metrics(), `dgate_canary_share{namespace="default"} 0.9`,
		`dgate_canary_requests_total{group="canary",namespace="default"}`,
	)
	if err := g.AwaitLog(`"canary":"` + id + `"`); err != nil {
		t.Error(err)
	}
	g.cli("candidate", "promote")
	history := g.cli("history")
	g.wantText(
		"history", history, "canary started in default: 30% of the clients",
		"canary adjusted in default: 60% of the clients",
		"canary aborted in default: on request, at 60% of the clients", "canary promoted: ~ module r, + secret s",
	)
	g.wantText("status", g.cli("status", "-o", "table"), "canary promoted in default: after 90% of the clients")
	started := strings.Fields(strings.Split(history, "\n")[2])[0]
	g.wantText(
		"revert", g.cli("revert", started, "--yes"), "records that a canary was started, and changed no resource",
	)
	g.eventually(func() error {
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
	t.Parallel()
	g := startGateway(t, canarySite)
	g.route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	writeFile(t, g.Caddy, "r.yaml", "modules: [{name: r, payloadFile: r.ts}]")
	for _, tt := range []struct {
		status, code int
		want, serves string
	}{
		{http.StatusInternalServerError, 2, "canary aborted: ", "old"},
		{http.StatusOK, 0, "canary promoted, at index ", "new"},
	} {
		writeFile(t, g.Caddy, "r.ts", string(responder("r", "new", tt.status).Put["payload"].([]byte)))
		cmd := g.Command(
			t.Context(), "dgate-cli", "apply", "-f", "r.yaml", "--canary", "10%,50%,100%", "--step", "1s", "--wait",
		)
		ended := make(chan []byte, 1)
		go func() {
			out, _ := cmd.CombinedOutput()
			ended <- out
		}()
		g.eventually(func() error { // without requests, it widens but is not promoted
			if out := g.cli("candidate", "status"); !strings.Contains(
				out, "next: promotion; waiting for requests that exercise the changes: 0 of 20",
			) {
				return errors.New(out)
			}
			return nil
		})
		for i := range 20 {
			g.asClient(i, "/r")
		}
		if out := string(<-ended); cmd.ProcessState.ExitCode() != tt.code || !strings.Contains(out, tt.want) {
			t.Errorf("status %d: exit code %d\n%s", tt.status, cmd.ProcessState.ExitCode(), out)
		}
		if got := g.asClient(0, "/r"); got != tt.serves {
			t.Errorf("status %d: clients get %q afterwards", tt.status, got)
		}
	}
	g.wantText(
		"history", g.cli("history"), "canary adjusted in default: 50% of the clients",
		"canary aborted in default: 20 of 20 requests have failed",
	)

	id := g.try("canary=50", responder("r", "newer", http.StatusOK)).ID
	g.module("r", `export const requestHandler = () => new Response("edited meanwhile")`)
	g.awaitReport(id, func(r *candidate.Report) bool { return r.State == candidate.Broken })
	g.eventually(func() error {
		if out := g.cli("history"); !strings.Contains(out, "canary aborted in default: module default/r has changed") {
			return errors.New(out)
		}
		return nil
	})
}

// Teams test their namespaces at the same time, and see nothing of each other's candidates.
func TestCandidatesOfTeams(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	teams := []string{"blog", "shop"}
	file := func(name, text, more string) {
		writeFile(t, g.Caddy, name+".ts", string(responder("r", text, http.StatusOK).Put["payload"].([]byte)))
		writeFile(t, g.Caddy, name+".yaml", fmt.Sprintf(`namespaces: [{name: %[1]s}]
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
		return g.do(harness.Request{URL: g.Site + "/r", Header: http.Header{"Host": {team + ".test"}}}).Body
	}
	for _, team := range teams {
		file(team, "old", "")
		g.wantText("apply", g.cli("apply", "-f", team+".yaml", "-n", team), "applied")
		g.cli("token", "create", team, "role=write", "namespaces="+team, "value=the-token-of-the-team-"+team)
		file(team, "new", "collections: [{name: open, visibility: public}]")
		g.wantText(
			"a public collection", as(team, "apply", "-f", team+".yaml", "-n", team, "--canary", "100%"),
			"would cover all namespaces", "needs a token for all namespaces",
		)
		file(team, "new", "")
		g.wantText(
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
	g.wantText("another team's abort", as("blog", "candidate", "abort", "-n", "shop"), "403")
	g.wantText(
		"an ambiguous promotion",
		g.cli("candidate", "promote"),
		"there are candidates in namespace blog, namespace shop",
	)
	writeFile(t, g.Caddy, "all.yaml", "domains: [{name: more, patterns: [more.test]}]")
	g.wantText(
		"a candidate for all",
		g.cli("apply", "-f", "all.yaml", "--canary", "5%"),
		"another candidate is active by token/blog in namespace blog",
	)

	g.wantText("promote", as("blog", "candidate", "promote"), "done, at index")
	g.wantText("abort", g.cli("candidate", "abort", "-n", "shop"), "aborted")
	if serves("blog") != "new" || serves("shop") != "old" {
		t.Errorf("blog serves %s, and shop %s", serves("blog"), serves("shop"))
	}
}
