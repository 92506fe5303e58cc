package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func hasEnded(r *candidate.Report) bool { return r.State != candidate.Running }

// A route is judged by itself, 4xx only on request, and a canary without a baseline by the traffic before it.
func TestCanaryIsJudgedByRouteAndBaseline(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	const flaky = `export const requestHandler = (ctx) => new Response("", { status: ctx.request().path.includes("fail") ? 500 : 200 })`
	for _, name := range []string{"busy", "quiet", "flaky"} {
		g.Route(name, "", flaky, nil)
	}

	send := func(n int, path string) {
		for i := range n {
			g.AsClient(i, path)
		}
	}

	id := g.Try(
		"canary=100&maxErrors=20", responder("busy", "", http.StatusOK), responder("quiet", "", http.StatusBadGateway),
	).ID
	send(120, "/busy")
	send(20, "/quiet")

	g.WantText(
		"the reason",
		g.AwaitReport(id, hasEnded).Reason,
		"20 of 20 requests have failed with the changes, on route default/quiet",
	)

	fixture.WriteFile(
		t, g.Caddy, "guard.yaml",
		"routes: [{name: busy, paths: [/busy], methods: [GET], modules: [busy], use: [{key-auth: {}}]}]",
	)

	g.WantText(
		"an empty limit",
		g.CLI("apply", "-f", "guard.yaml", "--canary", "100%", "--max-4xx="),
		"max4xx must be a percentage",
	)

	for _, tt := range [][2]string{{"--max-errors=1%", candidate.Aborted}, {"--max-4xx=100%", candidate.Promoted}} {
		g.CLI("apply", "-f", "guard.yaml", "--canary", "100%", "--step", "1s", tt[0])
		id = g.AwaitReport("", func(r *candidate.Report) bool { return !hasEnded(r) }).ID
		send(20, "/busy")
		if r := g.AwaitReport(id, hasEnded); r.State != tt[1] {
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
	id = g.Try("canary=100&step=1s&minRequests=200", fixture.Operation{
		Kind: "module", Put: fields{"name": "flaky", "payload": []byte(flaky + ";")},
	}).ID
	background()
	if r := g.AwaitReport(id, hasEnded); r.State != candidate.Promoted {
		t.Errorf("with as many errors as before: %s", r.Summary())
	}
}

// The changes of a rehearsal, secrets included, become a canary without being sent again.
func TestRehearsalContinuesAsCanary(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	const code = `import { getSecret } from "dgate/secret"; export const requestHandler = async () => new Response(await getSecret("s"))`
	g.Try("rehearse=1h", fixture.Operation{Kind: "module", Put: fields{"name": "r", "payload": []byte(code)}},
		fixture.Operation{Kind: "secret", Put: fields{"name": "s", "data": "planted"}},
		fixture.Operation{Kind: "namespace", Put: fields{"name": "default"}})

	diff := g.Do(harness.Request{URL: g.Admin + "/dgate/candidate/diff"}).Body
	g.WantText("the diff", diff, "+import", `{"field":"data"}`)
	if strings.Contains(diff, "planted") {
		t.Errorf("the diff has the secret: %s", diff)
	}

	proceed := func(query string) string {
		return g.Do(harness.Request{Method: http.MethodPost, URL: g.Admin + "/dgate/candidate/canary?" + query}).Body
	}
	g.WantText("the start", proceed("canary=50"), `"share":0.5`)
	g.WantText("the adjustment", proceed("canary=100&max4xx=0"), `"share":1`, `"max4xx":0`)
	g.WantText("the response", g.AsClient(1, "/r"), "planted")
	g.WantText("history", g.CLI("history"), "canary started in default: 50%", "canary adjusted in default: 100%")
	g.Module("r", `export const requestHandler = () => new Response("edited meanwhile")`)
	g.WantText("an outdated canary", proceed("canary=100"), "the candidate has ended")
}

// Whatever a module keeps in a variable stays in its group, and all requests that may use it are judged.
func TestCandidateValueInVariable(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Put("collection", "c", fields{})
	g.Route("other", "", `export const requestHandler = () => new Response("other")`, nil)

	for kind, tt := range map[string]struct {
		read string
		with func(value string) fields
	}{
		"secret": {
			`getSecret(["api", "key"].join("-"))`,
			func(v string) fields { return fields{"name": "api-key", "data": v} },
		},
		"document": {
			`(await getDocument("d", "c")).data`,
			func(v string) fields { return fields{"id": "d", "collection": "c", "data": v} },
		},
		"route": {`ctx.route().tags[0]`, func(v string) fields {
			return fields{
				"name": "route", "paths": []string{"/route"}, "modules": []string{"route"}, "tags": []string{v},
			}
		}},
	} {
		g.Route(kind, "", `import { getSecret } from "dgate/secret"; import { getDocument } from "dgate/state";
			let kept; export const requestHandler = async (ctx) => new Response(kept ??= `+tt.read+`)`, nil)
		g.Try("canary=100", fixture.Operation{Kind: kind, Put: tt.with("old")})
		g.CLI("candidate", "promote")

		for _, round := range [][3]string{
			{"canary=100", "first", "first"}, {"canary=100", "second", "second"}, {"rehearse=1h", "third", "old"},
		} {
			id := g.Try(round[0], fixture.Operation{Kind: kind, Put: tt.with(round[1])}).ID
			for i := range 3 {
				g.AsClient(i, "/other")
				g.WantText(kind+", "+round[0], g.AsClient(i, "/"+kind), round[2])
			}

			r := g.AwaitReport(id, func(r *candidate.Report) bool {
				return t.Failed() || r.Canary.Requests+r.Counts.Changed >= 3
			})
			if r.Touched != 3 || len(r.Routes) > 1 {
				t.Errorf("report on the %s with %s = %+v, want 3 requests touched, at most 1 route", kind, round[0], r)
			}

			g.CLI("candidate", "abort")
			g.WantText(kind+" after the abort", g.AsClient(1, "/"+kind), "old")
		}
	}

	g.Try("canary=100", fixture.Operation{Kind: "secret", Put: fields{"name": "api-key", "data": "last"}})
	g.AsClient(1, "/secret")
	g.CLI("candidate", "promote")
	g.WantText("after the promotion", g.AsClient(1, "/secret"), "last")
}

// The requests that read a broken secret are not diluted by the other requests of their module.
func TestCanaryOfRarelyReadSecret(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Put("secret", "status", fields{"data": "200"})
	g.Route("r", "", `import { getSecret } from "dgate/secret";
		export const requestHandler = (ctx) => new Response("", { status: ctx.request().path.endsWith("pay") ? +getSecret("status") : 200 })`, nil)

	id := g.Try(
		"canary=100&maxErrors=30",
		fixture.Operation{Kind: "secret", Put: fields{"name": "status", "data": "500"}},
	).ID
	for i := range 60 {
		for _, path := range []string{"/r/a", "/r/b", "/r/c", "/r/d", "/r/pay"} {
			g.AsClient(i, path)
		}
	}

	g.WantText("the reason", g.AwaitReport(id, hasEnded).Reason, "on route default/r")
}

// No parameter is silently dropped: not by a wider share, and not by an endpoint that does not support it.
func TestCanaryParameters(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	const batch = `{"operations": [{"kind": "service", "put": {"name": "s", "urls": ["http://up.test"]}}]}`
	const awaiting = "PUT /candidate?canary=5&step=1h&await=service/default/s"

	for _, tt := range [][2]string{
		{awaiting + "&awaitUrl=service/default/other:0", "awaitUrl must be a service of await"},
		{awaiting + "&awaitUrl=service/default/s:1", "has no urls[1]"},
		{"PUT /candidate?canary=5&dryRun=true", "does not support dryRun"},
		{"PUT /candidate?rehearse=1h&maxErrors=5&strict=true", "strict mode rejects"},
		{"PUT /candidate?rehearse=1h&maxErrors=5", "maxErrors has no effect without canary"},
		{"POST /candidate/canary?canary=5&max4XX=5", "unknown query parameter"},
		{"PUT /candidate?canary=5", `"maxErrors":0.01,"max4xx":0.05,"maxLatency":200000000`},
		{"PUT /candidate?canary=10&maxErrors=20&max4xx=7&maxLatency=1s", `"maxErrors":0.2,"max4xx":0.07`},
		{"PUT /candidate?canary=25", `"share":0.25,"maxErrors":0.2,"max4xx":0.07,"maxLatency":1000000000`},
		{"POST /candidate/canary?canary=50&maxErrors=1", `"maxErrors":0.01,"max4xx":0.07`},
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
		g.WantText(tt[0], g.Do(req).Body, tt[1])
	}
}
