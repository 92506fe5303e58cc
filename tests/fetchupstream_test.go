package tests

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// pickUpstream chooses what the header X-To names: a URL, a service, or nothing.
const pickUpstream = `import { service } from "dgate";
export const fetchUpstream = (ctx) => {
	const to = ctx.request().headers.get("X-To");
	if (to) return to.includes("/") ? to : service(to);
};`

// startTenants has the services own, a and b, each with an upstream of its name.
func startTenants(t *testing.T) (*gateway, map[string]*harness.Upstream) {
	t.Helper()
	g, ups := startGateway(t, canarySite), map[string]*harness.Upstream{}
	for _, name := range []string{"own", "a", "b"} {
		ups[name] = harness.NewUpstream(t, name, harness.HTTP)
		g.service(name, nil, ups[name].URL)
	}
	return g, ups
}

func sentTo(to, path string, headers ...string) harness.Request {
	req := harness.Request{URL: path, Header: http.Header{"X-To": {to}}}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Set(name, value)
	}
	return req
}

func TestFetchUpstreamChooses(t *testing.T) {
	t.Parallel()
	inBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		g.route("r", "own", pickUpstream, nil)
		g.route("bare", "", pickUpstream, nil)
		for _, tt := range []struct{ to, path, want string }{
			{"", "/r/x", "own /x own"},
			{"own", "/r/x", "own /x own"},
			{"a", "/r/x", "a /x a"},
			{ups["b"].URL + "/base", "/r/x", "b /base/x own"},
			{"a", "/bare/x", "a /x a"},
			{ups["b"].URL, "/bare/x", "b /x "},
		} {
			e := g.echo(sentTo(tt.to, tt.path))
			if got := e.Upstream + " " + e.Path + " " + e.Headers["X-Dgate-Service"]; got != tt.want {
				t.Errorf("%s to %q: got %q, want %q", tt.path, tt.to, got, tt.want)
			}
		}
		if got := g.do(sentTo("", "/bare")); got.Status != http.StatusNotImplemented {
			t.Errorf("without a service or a choice: %s", got)
		}
		if got := g.do(sentTo("c", "/r")); got.Status != http.StatusServiceUnavailable {
			t.Errorf("with an unknown service: %s", got)
		}
		if err := g.AwaitLog(`there is no service \\"c\\" in the namespace default`); err != nil {
			t.Error(err)
		}
		g.wantText(
			"explain",
			g.cli("explain", "GET", "/bare/x"),
			"fetchUpstream of the module bare chooses the upstream",
		)

		g.route(
			"streams",
			"own",
			`import { service } from "dgate"; export const fetchUpstream = () => service("a")`,
			nil,
		)
		if got, err := harness.Talk(g.Site+"/streams", "hello"); err != nil || got[0] != "hello" {
			t.Errorf("a WebSocket: %v, %v", got, err)
		}
		stream := g.openStream(g.Site+"/streams?events=3", "text/event-stream")
		if n, err := harness.Events(harness.Client, stream, func(string) {}); n != 3 || err != nil {
			t.Errorf("%d events: %v", n, err)
		}
	})
}

// A chosen service gets the same request, and gives the same response, as on a route that names it.
func TestChosenServiceIsLikeNamed(t *testing.T) {
	t.Parallel()
	inBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		key := "Authorization: Bearer " + g.consumer("ada")
		g.put("secret", "token", fields{"data": "s3cret"})
		g.module("marks", `export const responseModifier = (ctx, up) => { up.headers.set("X-A", ctx.service().name) }`)
		g.service("a", fields{
			"credential": fields{"secret": "token", "header": "X-Token"}, "identityHeaders": fields{"X-User": "sub"},
			"retries": 1, "preserveHost": true,
			"use": []fields{
				{"key-auth": fields{"headers": fields{"X-Plan": "plan"}}, "when": "path('/*/private/*')"},
				{"module": "marks"},
			},
		}, harness.NewUpstream(t, "down", harness.Dead).URL, ups["a"].URL)
		g.route("named", "a", "", nil)
		g.route("chosen", "own", pickUpstream, nil)
		forged := []string{"X-User: root", "X-Plan: best", "X-Forwarded-Prefix: /x"}
		for _, tt := range []struct {
			path    string
			headers []string
			status  int
		}{
			{"/open", forged, 200},
			{"/private/1", forged, 401},
			{"/private/1", append(forged, key), 200},
			{"/x/..%2Fprivate/1", nil, 400},
		} {
			got := map[string]string{}
			for _, route := range []string{"named", "chosen"} {
				a := g.do(sentTo("a", "/"+route+tt.path, tt.headers...))
				a.Header.Del("Content-Length")
				got[route] = strings.ReplaceAll(a.String(), route, "ROUTE")
				if a.Status != tt.status {
					t.Errorf("%s, %s: %s", route, tt.path, a)
				}
			}
			if got["named"] != got["chosen"] {
				t.Errorf("%s: named:\n%s\nchosen:\n%s", tt.path, got["named"], got["chosen"])
			}
		}
		e := g.echo(sentTo("a", "/chosen/private/1", append(forged, key)...))
		if h := e.Headers; h["X-User"] != "ada" || h["X-Plan"] != "gold" || !strings.Contains(h["X-Token"], "s3cret") {
			t.Errorf("the upstream got %v", h)
		}

		// What the route has verified stays, and a change of the service takes effect.
		g.service("b", use(with("rate-limit", fields{"limit": 1, "window": "1h"})), ups["b"].URL)
		g.route("verified", "own", pickUpstream, use(with("key-auth", fields{"headers": fields{"X-Plan": "plan"}})))
		if e := g.echo(sentTo("b", "/verified", "X-Plan: best", key)); e.Headers["X-Plan"] != "gold" {
			t.Errorf("the upstream got %v", e.Headers)
		}
		if got := g.do(sentTo("b", "/verified", key)); got.Status != http.StatusTooManyRequests {
			t.Errorf("beyond the service's limit: %s", got)
		}
		g.service("b", nil, ups["a"].URL)
		if e := g.echo(sentTo("b", "/verified", key)); e.Upstream != "a" {
			t.Errorf("after a change of the service, %s responds", e.Upstream)
		}
	})
}

func TestChoiceReplacesGuardsOfService(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	key, keyAuth := "Authorization: Bearer "+g.consumer("ada"), with("key-auth", fields{})
	g.service("own", use(keyAuth), ups["own"].URL)
	g.service("b", use(keyAuth), ups["b"].URL)
	g.route("r", "own", pickUpstream, nil)
	expect := func(want int, to, path string, headers ...string) {
		t.Helper()
		if got := g.do(sentTo(to, path, headers...)); got.Status != want {
			t.Errorf("%s to %q with %v: want %d, got %s", path, to, headers, want, got)
		}
	}
	expect(401, "", "/r")
	expect(401, ups["a"].URL, "/r")
	expect(200, "a", "/r")
	g.wantText("warning", g.cli("route", "set", "r", "tags=a"), "[avoidable-guard]")
	g.wantText("audit", g.cli("audit"), "conditional")
	g.wantText("explain", g.cli("explain", "GET", "/r"), "another service has its own steps")

	// A service that chooses keeps its own steps, and services that choose each other come to an end.
	g.service("front", use(fields{"module": "r"}, keyAuth), ups["own"].URL)
	g.route("front", "front", "", nil)
	expect(401, "a", "/front")
	if e := g.echo(sentTo("a", "/front", key)); e.Upstream != "a" {
		t.Errorf("%s responds", e.Upstream)
	}
	g.module("swap", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => service(ctx.service().name == "x" ? "y" : "x")`)
	g.service("x", use(fields{"module": "swap"}), ups["a"].URL)
	g.service("y", use(fields{"module": "swap"}), ups["a"].URL)
	expect(http.StatusLoopDetected, "x", "/r")

	g.put("route", "front", fields{"paths": []string{"/front"}, "service": "own"})
	g.setNamespace(`"denyByDefault": true`)
	expect(403, "a", "/r", key)
	expect(200, "b", "/r", key)
}

// No cache shares a response between two targets, wherever it stands.
func TestCacheKeepsTargetsApart(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	cache := with("cache", fields{})
	for _, name := range []string{"a", "b"} {
		g.service(name+"-cached", use(cache), ups[name].URL)
	}
	g.module("chooser", pickUpstream)
	g.module("host", `export const requestModifier = (ctx) => {
		if (ctx.request().headers.get("X-To")) ctx.request().host += "";
	}`)
	step := fields{"module": "chooser"}
	const query = "?header=Cache-Control:public,max-age=3600"
	urls, cached := []string{ups["a"].URL, ups["b"].URL}, []string{"a-cached", "b-cached"}
	for name, tt := range map[string]struct {
		route   fields
		targets []string
		fetches int // of each target, for two requests
	}{
		"after":        {use(step, cache), []string{"a", "b"}, 1},
		"urls":         {use(step, cache), urls, 1},
		"of-service":   {use(step), cached, 1},
		"before":       {use(cache, step), []string{"a", "b"}, 2},
		"last":         {fields{"use": []fields{cache}, "modules": []string{"chooser"}}, []string{"a", "b"}, 2},
		"last-service": {fields{"modules": []string{"chooser"}}, cached, 1},
	} {
		g.route(name, "own", "", tt.route)
		before := ups["a"].Requests()
		for round := range 2 {
			for i, to := range tt.targets {
				if e := g.echo(sentTo(to, "/"+name+query)); e.Upstream != []string{"a", "b"}[i] {
					t.Errorf("%s: the response for %s comes from %s", name, to, e.Upstream)
				}
			}
			g.route(fmt.Sprint("bystander", round), "own", "", fields{"tags": []string{name}}) // it empties no cache
		}
		if got := ups["a"].Requests() - before; got != tt.fetches {
			t.Errorf("%s: %d requests have reached the upstream, want %d", name, got, tt.fetches)
		}
	}
	g.route("host", "own", "", use(fields{"module": "host"}, cache))
	if a, b := g.echo(sentTo("", "/host"+query)), g.echo(sentTo("x", "/host"+query)); a.Host == b.Host {
		t.Errorf("two requests share the response for the host %s", a.Host)
	}
}

func TestRehearsalOfChoice(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.module("chooser", pickUpstream)
	g.module("marks", `export const responseModifier = (ctx, up) => { up.headers.set("X-A", "1") }`)
	g.service("a", use(fields{"module": "marks"}), ups["a"].URL)
	g.route("r", "own", "", fields{"modules": []string{"chooser"}})
	module := func(name, code string) operation {
		return operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
	}
	rehearse := func(change operation, wantImpact, want string) {
		t.Helper()
		id := g.try("rehearse=1h", change).ID
		defer g.do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/candidate"})
		g.do(sentTo("a", "/r"))
		r := g.awaitReport(id, func(r *candidate.Report) bool { return r.Decided+undecided(r) == 1 })
		if got := outcomeOf(r); r.Decided != 1 || r.Impact != wantImpact || !strings.Contains(got, want) {
			t.Errorf("%s: impact %q: %s", change.Put["name"], r.Impact, got)
		}
	}
	converted := fields{
		"name": "r", "paths": []string{"/r", "/r/*"}, "stripPath": true, "service": "own",
		"use": []fields{{"module": "chooser"}},
	}
	rehearse(operation{Kind: "route", Put: converted}, "", "")
	g.put("route", "r", converted)
	rehearse(
		module("chooser", strings.Replace(pickUpstream, "service(to)", `service("b")`, 1)),
		seenByClient,
		ups["b"].URL,
	)
	rehearse(
		module("marks", `export const responseModifier = (ctx, up) => { up.statusCode = 201 }`),
		seenByClient,
		"201",
	)
	rehearse(operation{Kind: "service", Put: fields{
		"name": "a", "urls": []string{ups["a"].URL}, "use": []fields{with("key-auth", fields{})},
	}}, seenByClient, "401")
}

func TestWorkerInFrontOfChosenUpstream(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.module("chooser", pickUpstream)
	g.route("r", "own", `export default { fetch: (request) => fetch(request) }`, use(fields{"module": "chooser"}))
	for to, want := range map[string]string{"": "own", "a": "a", ups["b"].URL: "b"} {
		if e := g.echo(sentTo(to, "/r")); e.Upstream != want {
			t.Errorf("to %q: %s responds", to, e.Upstream)
		}
	}

	g.module("marks", headerModule(`ctx.setHeader("X-A", "hook")`, ""))
	g.route("marked", "own", `export default { fetch: (request) => fetch(request) }`, use(fields{"module": "marks"}))
	if got := gist(g.do(harness.Request{URL: "/marked?header=X-A:up"}), "X-A"); got != "200 | hook" {
		t.Errorf("with the header of an earlier hook: %s", got)
	}
	g.route("moved", "own", `export default { fetch: (request) => fetch(new URL("/r", request.url)) }`, nil)
	g.do(harness.Request{URL: "/moved"})
	if err := g.AwaitLog("goes to the gateway again"); err != nil {
		t.Error(err)
	}
}

func TestChoiceByPathParameter(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.service("a", use(with("cors", fields{"origins": []string{"https://a.test"}})), ups["a"].URL)
	g.route("r", "own", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => service(ctx.pathParam("tenant"));
		export const requestModifier = (ctx) => { ctx.setHeader("X-A", ctx.service().name) };
		export const responseModifier = (ctx, up) => { up.headers.add("X-A", ctx.service().name) };`,
		fields{"paths": []string{"/{tenant}/users"}, "methods": []string{"GET", "PUT"}})
	if got := gist(g.do(harness.Request{URL: "/a/users"}), "X-A"); got != "200 | a,a" {
		t.Errorf("the hooks see the services %s", got)
	}
	preflight := sentTo("", "/a/users", "Origin: https://a.test", "Access-Control-Request-Method: PUT")
	preflight.Method = http.MethodOptions
	if got := gist(g.do(preflight), "Access-Control-Allow-Origin"); got != "204 | https://a.test" {
		t.Errorf("a preflight gets %s", got)
	}
}

// Requests compile the variants of a route while the table changes, and none gets past the guard or fails.
func TestChoiceUnderLoad(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	key := "Authorization: Bearer " + g.consumer("ada")
	change := func(i int) {
		g.module("marks", fmt.Sprintf(`export const responseModifier = (ctx, up) => { up.headers.set("X-A", %d) }`, i))
		for _, name := range []string{"a", "b"} {
			steps := []fields{with("key-auth", fields{}), {"module": "marks"}}
			g.service(name, fields{"use": steps, "retries": i % 2}, ups[name].URL)
		}
	}
	change(0)
	g.route("r", "own", pickUpstream, nil)
	var clients sync.WaitGroup
	var done atomic.Bool
	defer clients.Wait()
	defer done.Store(true)
	for _, to := range []string{"a", "b"} {
		for want, headers := range map[int][]string{http.StatusOK: {key}, http.StatusUnauthorized: nil} {
			clients.Go(func() {
				for !done.Load() {
					got, err := harness.Do(t.Context(), sentTo(to, g.Site+"/r", headers...))
					if err != nil || got.Status != want {
						t.Errorf("to %s: want %d, got %v, %v", to, want, got, err)
						return
					}
				}
			})
		}
	}
	for i := 1; i <= 20; i++ {
		change(i)
		if got := g.do(sentTo("a", "/r", key)).Header.Get("X-A"); got != fmt.Sprint(i) {
			t.Errorf("after change %d, the service's module has version %s", i, got)
		}
	}
}
