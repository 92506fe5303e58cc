package tests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func hasEnded(r *candidate.Report) bool { return r.State != candidate.Running }

// A route is judged by itself, 4xx only on request, and a canary without a baseline by the traffic before it.
func TestJudgedSignals(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	const flaky = `export const requestHandler = (ctx) => new Response("", { status: ctx.request().path.includes("fail") ? 500 : 200 })`
	for _, name := range []string{"busy", "quiet", "flaky"} {
		g.route(name, "", flaky, nil)
	}
	send := func(n int, path string) {
		for i := range n {
			g.asClient(i, path)
		}
	}

	id := g.try("canary=100&maxErrors=20", responder("busy", "", http.StatusOK), responder("quiet", "", http.StatusBadGateway)).ID
	send(120, "/busy")
	send(20, "/quiet")
	g.wantText("the reason", g.awaitReport(id, hasEnded).Reason, "20 of 20 requests have failed with the changes, on route default/quiet")

	writeFile(t, g.Caddy, "guard.yaml", "routes: [{name: busy, paths: [/busy], methods: [GET], modules: [busy], use: [{key-auth: {}}]}]")
	g.wantText("an empty limit", g.cli("apply", "-f", "guard.yaml", "--canary", "100%", "--max-4xx="), "max4xx must be a percentage")
	for _, tt := range [][2]string{{"--max-4xx=5%", candidate.Aborted}, {"--max-errors=1%", candidate.Promoted}} {
		g.cli("apply", "-f", "guard.yaml", "--canary", "100%", "--step", "1s", tt[0])
		id = g.awaitReport("", func(r *candidate.Report) bool { return !hasEnded(r) }).ID
		send(20, "/busy")
		if r := g.awaitReport(id, hasEnded); r.State != tt[1] {
			t.Errorf("a new guard with %s: %s", tt[0], r.Summary())
		}
	}

	background := func() {
		for range 20 {
			send(9, "/flaky")
			send(1, "/flaky/fail")
		}
	}
	background()
	id = g.try("canary=100&step=1s&minRequests=200", operation{Kind: "module", Put: fields{"name": "flaky", "payload": []byte(flaky + ";")}}).ID
	background()
	if r := g.awaitReport(id, hasEnded); r.State != candidate.Promoted {
		t.Errorf("with as many errors as before: %s", r.Summary())
	}
}

// The changes of a rehearsal, secrets included, become a canary without being sent again.
func TestRehearsalContinues(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	const code = `import { getSecret } from "dgate/secret"; export const requestHandler = async () => new Response(await getSecret("s"))`
	g.try("rehearse=1h", operation{Kind: "module", Put: fields{"name": "r", "payload": []byte(code)}},
		operation{Kind: "secret", Put: fields{"name": "s", "data": "planted"}}, operation{Kind: "namespace", Put: fields{"name": "default"}})
	diff := g.do(harness.Request{URL: g.Admin + "/dgate/candidate/diff"}).Body
	if g.wantText("the diff", diff, "+import", `{"field":"data"}`); strings.Contains(diff, "planted") {
		t.Errorf("the diff has the secret: %s", diff)
	}
	proceed := func(query string) string {
		return g.do(harness.Request{Method: http.MethodPost, URL: g.Admin + "/dgate/candidate/canary?" + query}).Body
	}
	g.wantText("the start", proceed("canary=50"), `"share":0.5`)
	g.wantText("the adjustment", proceed("canary=100&max4xx=0"), `"share":1`, `"max4xx":0`)
	g.wantText("the response", g.asClient(1, "/r"), "planted")
	g.wantText("history", g.cli("history"), "canary started in default: 50%", "canary adjusted in default: 100%")
	g.module("r", `export const requestHandler = () => new Response("edited meanwhile")`)
	g.wantText("an outdated canary", proceed("canary=100"), "the candidate has ended")
}

// A secret that a module keeps in a variable stays in its group, whichever group reads it first.
func TestCanarySecretInVariable(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.put("secret", "api-key", fields{"data": "old"})
	g.route("r", "", `import { getSecret } from "dgate/secret"; let key; export const requestHandler = () => new Response(key ??= getSecret("api-key"))`, nil)
	for _, value := range []string{"first", "second"} {
		id := g.try("canary=100", operation{Kind: "secret", Put: fields{"name": "api-key", "data": value}}).ID
		for i := range 3 {
			g.wantText("the canary", g.asClient(i, "/r"), value)
		}
		g.awaitReport(id, func(r *candidate.Report) bool { return t.Failed() || r.Canary.Requests == 3 })
		g.cli("candidate", "abort")
		g.wantText("after the abort", g.asClient(1, "/r"), "old")
	}
}

// No parameter is silently dropped: not by a wider share, and not by an endpoint that does not support it.
func TestCanaryParameters(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	const batch = `{"operations": [{"kind": "service", "put": {"name": "s", "urls": ["http://up.test"]}}]}`
	for _, tt := range [][2]string{
		{"PUT /candidate?canary=5&dryRun=true", "does not support dryRun"},
		{"PUT /candidate?rehearse=1h&maxErrors=5&strict=true", "strict mode rejects"},
		{"PUT /candidate?rehearse=1h&maxErrors=5", "maxErrors has no effect without canary"},
		{"POST /candidate/canary?canary=5&max4XX=5", "unknown query parameter"},
		{"PUT /candidate?canary=10&maxErrors=20&max4xx=5", `"maxErrors":0.2,"max4xx":0.05`},
		{"PUT /candidate?canary=25", `"share":0.25,"maxErrors":0.2,"max4xx":0.05`},
		{"POST /candidate/canary?canary=50&maxErrors=1", `"maxErrors":0.01,"max4xx":0.05`},
		{"POST /candidate/promote?dryRun=true", "does not support dryRun"},
		{"POST /candidate/promote", `"created"`},
		{"DELETE /api/v1/service/default/s?dryRun=true", "does not support dryRun"},
		{"GET /api/v1/service/default/s", "up.test"},
	} {
		method, path, _ := strings.Cut(tt[0], " ")
		req := harness.Request{Method: method, URL: g.Admin + "/dgate" + path}
		if method == http.MethodPut {
			req.Body = strings.NewReader(batch)
		}
		g.wantText(tt[0], g.do(req).Body, tt[1])
	}
}
