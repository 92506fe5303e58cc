package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A rehearsal compares all that a module does, from the state in which the live request began.
func TestRehearsalOfState(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	const code = `import { addDocument, getDocument } from "dgate/state";
		import { getCache, setCache } from "dgate/storage";
		import { take } from "dgate/limit";
		export const requestHandler = async (ctx) => {
			const id = ctx.request().path, collection = "users";
			if (await getDocument(id, collection) || getCache(id)) return new Response("taken", { status: 409 });
			take(id, 100, "1m");
			setCache(id, "seen", { ttl: 3600 });
			await addDocument({ id, collection, data: { plan: "free", at: Date.now(), token: crypto.randomUUID() } }, { ifVersion: 0 });
			ctx.waitUntil(addDocument({ id: "log" + id, collection, data: "signed up" }));
			return Response.json({ user: { id: crypto.randomUUID(), role: "member" } }, {
				headers: { "Set-Cookie": "s=" + Math.random() + ctx.id + performance.now() + "; HttpOnly" },
			});
		};`

	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Put("collection", "users", fields{})
	for i, tt := range []struct{ before, after, want string }{
		{`"free"`, `"fr" + "ee"`, candidate.Unchanged},
		{`"free"`, `ctx.misspelled()`, "200 → 500, route r1, error at r1.ts:"},
		{`"free"`, `"gold"`, "route r2, differs in document writes"},
		{`"signed up"`, `"left"`, "route r3, differs in document writes"},
		{`"seen"`, `"other"`, "route r4, differs in dgate/storage writes"},
		{`3600`, `60`, "route r5, differs in dgate/storage writes"},
		{`100, "1m"`, `50, "1m"`, "route r6, differs in dgate/limit calls"},
		{`"member"`, `"admin"`, "route r7, differs in response body"},
		{`; HttpOnly`, ``, "route r8, differs in response header Set-Cookie"},
		{`id: crypto.randomUUID()`, `id: "undefined"`, "route r9, differs in response body"},
	} {
		name := fmt.Sprint("r", i)
		g.Route(name, "", code, fields{"stripPath": false})
		r := g.Rehearsed(
			fixture.Operation{
				Kind: "module",
				Put:  fields{"name": name, "payload": []byte(strings.Replace(code, tt.before, tt.after, 1))},
			},
			name,
		)
		if got := fixture.OutcomeOf(r); !strings.HasPrefix(got, tt.want) || len(r.Untested) > 0 {
			t.Errorf("%s for %s: %s, untested %v; want %s", tt.after, tt.before, got, r.Untested, tt.want)
		}
	}

	g.Put("collection", "others", fields{})
	stricter := fixture.Operation{Kind: "collection", Put: fields{"name": "others", "schema": fields{"type": "object"}}}
	g.Route("typed", "", `import { getCollection } from "dgate/state";
		export const requestHandler = async () => Response.json((await getCollection("others")).schema ?? null);`, nil)
	if got := fixture.OutcomeOf(g.Rehearsed(stricter, "typed")); got != "route typed, differs in response body" {
		t.Errorf("a changed collection: %s", got)
	}
}

// What a rehearsal cannot see makes it inconclusive.
func TestRehearsalInconclusive(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Service("up", nil, up.URL)
	hook := func(value string) string {
		return `export const responseModifier = (ctx) => ctx.upstream().headers.set("X-Hook", "` + value + `")`
	}

	module := func(name, code string) fixture.Operation {
		return fixture.Operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
	}
	counter := func(prefix string) string {
		return `let n = 0; export const requestHandler = () => new Response("` + prefix + `" + n++)`
	}

	limit := func(name string) fields {
		return fixture.With("rate-limit", fields{"limit": 100_000, "window": "1h", "name": name})
	}
	stamp := fixture.With("caddy", `request_header X-Stamp "{http.request.uuid} {time.now.unix_ms}"`)
	g.Route("plain", "up", "", fixture.Use(limit("plain"), stamp))
	g.Route("cached", "up", hook("a"), fields{
		"use": []fields{fixture.With("cache", fields{"ttl": "1h"})}, "modules": []string{"cached"},
	})

	g.Route("random", "", counter("a"), nil)
	route := func(f fields) fixture.Operation {
		f["name"], f["paths"], f["methods"], f["stripPath"] = "plain", []string{
			"/plain", "/plain/*",
		}, []string{"*"}, true
		return fixture.Operation{Kind: "route", Put: f}
	}

	g.Module("empty", `export const requestHandler = () => new Response("")`)
	g.Rehearsed(module("unused", hook("c")), "cached") // fills the cache
	for _, tt := range []struct {
		change      fixture.Operation
		route, want string
	}{
		{module("cached", hook("b")), "plain", "no decided request exercised the changes"},
		{module("cached", hook("b")), "cached", "undecided: the live request did not reach the upstream"},
		{
			module("random", counter("b")),
			"random",
			"undecided: route random: identical requests differ in response body",
		},
		{
			route(fields{"service": "up", "use": []any{limit("renamed"), stamp}}),
			"plain",
			"route plain, differs in response header Ratelimit, the counter of a rate limit",
		},
		{
			route(fields{"service": "up", "use": []any{limit("plain"), stamp, fixture.With("cache", fields{"ttl": "1h"})}}),
			"plain",
			"undecided: the change alters the policy cache",
		},
		{route(fields{"modules": []string{"empty"}}), "plain", "route plain, upstream " + up.URL + " → (none)"},
		{
			fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL}, "requestTimeout": "1h"}},
			"plain",
			"route plain, differs in service requestTimeout",
		},
		{
			route(fields{"service": "up", "tags": []string{"new"}, "use": []any{limit("plain"), stamp}}),
			"plain",
			candidate.Unchanged,
		},
	} {
		if got := fixture.OutcomeOf(g.Rehearsed(tt.change, tt.route)); !strings.HasPrefix(got, tt.want) {
			t.Errorf(
				"%s %s, requests for %s: %s\nwant %s", tt.change.Kind, tt.change.Put["name"], tt.route, got, tt.want,
			)
		}
	}

	fixture.WriteFile(t, g.Caddy, "new.yaml", "consumers: [{name: ada}]")
	cmd := g.Command(t.Context(), "dgate-cli", "apply", "-f", "new.yaml", "--rehearse", "1s")
	out, _ := cmd.CombinedOutput()
	const want = "not exercised by any request: consumer default/ada\nverdict: inconclusive: no decided request exercised the changes\n"
	if cmd.ProcessState.ExitCode() != 4 || !strings.HasSuffix(string(out), want) {
		t.Errorf("without requests, exit code %d:\n%s", cmd.ProcessState.ExitCode(), out)
	}
}

// Secrets, consumers and keys of a change take part in rehearsals and canaries, and never reach other clients.
func TestCandidateCredentials(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	const key, newKey = "the-key-of-ada-0123456789", "the-new-key-of-ada-0123456"
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Put("secret", "token", fields{"data": "old"})
	g.Put("consumer", "ada", fields{"plan": "gold"})
	g.Put("key", "k", fields{"consumer": "ada", "value": key})
	g.Service("up", nil, up.URL)
	g.Service("signed", fields{"credential": fields{"secret": "token"}}, up.URL)
	g.Route("gold", "up", "", fixture.Use(fixture.With("key-auth", fields{"plans": "gold"})))
	g.Route("signed", "signed", "", nil)

	g.Route(
		"script",
		"",
		`import { getSecret } from "dgate/secret"; export const requestHandler = () => new Response("Bearer " + getSecret("token"))`,
		nil,
	)

	status := func(key string) func() string {
		return func() string {
			return fmt.Sprint(
				g.Do(harness.Request{URL: g.Site + "/gold", Header: http.Header{"X-Api-Key": {key}}}).Status,
			)
		}
	}

	secret := fixture.Operation{Kind: "secret", Put: fields{"name": "token", "data": "new"}}
	rotated := fixture.Operation{Kind: "key", Put: fields{"name": "k", "consumer": "ada", "value": newKey}}
	for name, tt := range map[string]struct {
		change                 fixture.Operation
		ask                    func() string
		before, after, finding string
	}{
		"plan": {
			fixture.Operation{Kind: "consumer", Put: fields{"name": "ada", "plan": "free"}},
			status(key),
			"200",
			"403",
			"200 → 403",
		},
		"old key": {rotated, status(key), "200", "401", "200 → 401"},
		"new key": {rotated, status(newKey), "401", "200", "route gold, upstream (none) → "},
		"credential": {secret, func() string {
			return g.Echo(harness.Request{URL: g.Site + "/signed"}).Headers["Authorization"]
		}, "Bearer old", "Bearer new", "route signed, differs in service secret"},
		"script": {
			secret,
			func() string { return g.Do(harness.Request{URL: g.Site + "/script"}).Body },
			"Bearer old",
			"Bearer new",
			"route script, differs in response body",
		},
	} {
		for _, mode := range [][2]string{
			{"rehearse=1h", tt.before}, {"canary=0.0000001", tt.before}, {"canary=100", tt.after},
		} {
			id := g.Try(mode[0], tt.change).ID
			if got := tt.ask(); got != mode[1] {
				t.Errorf("%s, %s: got %s, want %s", name, mode[0], got, mode[1])
			}
			r := g.AwaitReport(id, func(r *candidate.Report) bool {
				return r.Decided+r.Canary.Requests+r.Live.Requests+fixture.Undecided(r) == 1
			})
			if r.Touched != 1 {
				t.Errorf("%s, %s: report = %+v, want 1 request touched", name, mode[0], r)
			}
			if r.Mode == candidate.Rehearsal && !strings.HasPrefix(fixture.OutcomeOf(r), tt.finding) {
				t.Errorf("%s, %s: report = %+v, want a finding that begins with %q", name, mode[0], r, tt.finding)
			}
			g.CLI("candidate", "abort")
		}

		if got := tt.ask(); got != tt.before {
			t.Errorf("%s, after the abort: got %s, want %s", name, got, tt.before)
		}
	}

	g.Put("secret", "spare", fields{"data": "spare"})
	g.Try("canary=5", fixture.Operation{
		Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL}, "credential": fields{"secret": "spare"}},
	})

	if out := g.CLI("secret", "delete", "spare"); !strings.Contains(out, "service up of the running canary needs it") {
		t.Errorf("secret delete printed %q, want it to say that the canary's service up needs the secret", out)
	}
}

// A request that outlasts a rehearsal is undecided, and one that hangs keeps a canary from advancing.
func TestOpenRequestsKeepCandidatesUndecided(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{}, 1)
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(hanging.Close)

	g := fixture.Start(t, "")
	g.Service("up", nil, hanging.URL)
	g.Route("r", "up", "", nil)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	hang := func() {
		go harness.Do(ctx, harness.Request{URL: g.Site + "/r"}) //nolint:errcheck // it ends with the test
		<-arrived
	}

	change := fixture.Operation{
		Kind: "service", Put: fields{"name": "up", "urls": []string{hanging.URL}, "tags": []string{"new"}},
	}

	g.Try("canary=100", change)
	hang()
	id := g.Try("canary=100&step=1s&minRequests=0", change).ID
	if r := g.AwaitReport(id, func(r *candidate.Report) bool {
		return r.Waiting != ""
	}); r.Waiting != "waiting for the responses to 1 requests" {
		t.Errorf("report of a canary with an open request = %+v, want it waiting for that 1 response", r)
	}

	g.CLI("candidate", "abort")

	g.Eventually(func() error { // on a starved machine, the request may come too late
		id := g.Try("rehearse=2s", change).ID
		hang()
		r := g.AwaitReport(id, func(r *candidate.Report) bool {
			return r.State == candidate.Over && len(r.Missing) == 0
		})
		if !strings.HasPrefix(fixture.OutcomeOf(r), "undecided: the request was still open") ||
			r.Verdict != candidate.Inconclusive {
			return fmt.Errorf("report of the rehearsal = %+v, want inconclusive because the request was still open", r)
		}
		return nil
	})

	g.Put("consumer", "later", fields{})
	g.WantText("promote", g.CLI("candidate", "promote"), "changed consumer default/later after the rehearsal began")
}
