package requests

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// pickUpstream chooses what the header X-To names: a URL, a service, or nothing.
const pickUpstream = `import { service } from "dgate";
export const fetchUpstream = (ctx) => {
	const to = ctx.request().headers.get("X-To");
	if (to) return to.includes("/") ? to : service(to);
};`

// startTenants has the services own, a and b, each with an upstream of its name.
func startTenants(t *testing.T) (*fixture.Gateway, map[string]*harness.Upstream) {
	t.Helper()
	g, ups := fixture.Start(t, fixture.CanarySite), map[string]*harness.Upstream{}
	for _, name := range []string{"own", "a", "b"} {
		ups[name] = harness.NewUpstream(t, name, harness.HTTP)
		g.Service(name, nil, ups[name].URL)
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
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		g.Route("r", "own", pickUpstream, nil)
		g.Module("bare", pickUpstream)
		g.Route("bare", "", "", fields{"use": []fields{{"module": "bare"}}}) // modules needs a service

		for _, tt := range []struct{ to, path, want string }{
			{"own", "/r/x", "own /x own"},
			{"a", "/r/x", "a /x a"},
			{ups["b"].URL + "/base", "/r/x", "b /base/x own"},
			{"a", "/bare/x", "a /x a"},
			{ups["b"].URL, "/bare/x", "b /x "},
		} {
			e := g.Echo(sentTo(tt.to, tt.path))
			if got := e.Upstream + " " + e.Path + " " + e.Headers["X-Dgate-Service"]; got != tt.want {
				t.Errorf("%s to %q: got %q, want %q", tt.path, tt.to, got, tt.want)
			}
		}

		if got := g.Do(sentTo("", "/bare")); got.Status != http.StatusNotImplemented {
			t.Errorf("without a service or a choice: %s", got)
		}
		if got := g.Do(sentTo("c", "/r")); got.Status != http.StatusServiceUnavailable {
			t.Errorf("with an unknown service: %s", got)
		}
		if err := g.AwaitLog(`there is no service \\"c\\" in the namespace default`); err != nil {
			t.Error(err)
		}

		g.WantText(
			"explain",
			g.CLI("explain", "GET", "/bare/x"),
			"fetchUpstream of the module bare chooses the upstream",
		)

		g.Route(
			"streams",
			"own",
			`import { service } from "dgate"; export const fetchUpstream = () => service("a")`,
			nil,
		)

		if got, err := harness.Talk(g.Site+"/streams", "hello"); err != nil || got[0] != "hello" {
			t.Errorf("a WebSocket: %v, %v", got, err)
		}
		stream := g.OpenStream(g.Site+"/streams?events=3", "text/event-stream")
		if n, err := harness.Events(harness.Client, stream, func(string) {}); n != 3 || err != nil {
			t.Errorf("%d events: %v", n, err)
		}
	})
}

// A chosen service gets the same request, and gives the same response, as on a route that names it.
func TestChosenServiceIsLikeNamed(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		key := "Authorization: Bearer " + g.Consumer("ada")
		g.Put("secret", "token", fields{"data": "s3cret"})
		g.Module("marks", `export const responseModifier = (ctx, up) => { up.headers.set("X-A", ctx.service().name) }`)

		g.Service("a", fields{
			"credential": fields{"secret": "token", "header": "X-Token"}, "identityHeaders": fields{"X-User": "sub"},
			"retries": 1, "preserveHost": true,
			"use": []fields{
				{"key-auth": fields{"headers": fields{"X-Plan": "plan"}}, "when": "path('/*/private/*')"},
				{"module": "marks"},
			},
		}, harness.NewUpstream(t, "down", harness.Dead).URL, ups["a"].URL)

		g.Route("named", "a", "", nil)
		g.Route("chosen", "own", pickUpstream, nil)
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
				a := g.Do(sentTo("a", "/"+route+tt.path, tt.headers...))
				a.Header.Del("Content-Length")
				a.Header.Del("X-Request-Id")
				got[route] = strings.ReplaceAll(a.String(), route, "ROUTE")
				if a.Status != tt.status {
					t.Errorf("GET /%s%s = %s, want status %d", route, tt.path, a, tt.status)
				}
			}
			if got["named"] != got["chosen"] {
				t.Errorf(
					"GET %s of the chosen service:\n%s\nwant as if named:\n%s",
					tt.path,
					got["chosen"],
					got["named"],
				)
			}
		}

		e := g.Echo(sentTo("a", "/chosen/private/1", append(forged, key)...))
		if e.Headers["X-User"] != "ada" {
			t.Errorf("the chosen upstream got %v, want the forged X-User replaced by ada", e.Headers)
		}
		if e.Headers["X-Plan"] != "gold" {
			t.Errorf("the chosen upstream got %v, want the forged X-Plan replaced by gold", e.Headers)
		}
		if !strings.Contains(e.Headers["X-Token"], "s3cret") {
			t.Errorf("the chosen upstream got %v, want its service's credential in X-Token", e.Headers)
		}

		// What the route has verified stays, and a change of the service takes effect.
		g.Service("b", fixture.Use(fixture.With("rate-limit", fields{"limit": 1, "window": "1h"})), ups["b"].URL)
		g.Route(
			"verified",
			"own",
			pickUpstream,
			fixture.Use(fixture.With("key-auth", fields{"headers": fields{"X-Plan": "plan"}})),
		)

		if e := g.Echo(sentTo("b", "/verified", "X-Plan: best", key)); e.Headers["X-Plan"] != "gold" {
			t.Errorf("the chosen upstream got %v, want the X-Plan gold that the route verified", e.Headers)
		}
		if got := g.Do(sentTo("b", "/verified", key)); got.Status != http.StatusTooManyRequests {
			t.Errorf("GET beyond the chosen service's limit = %s, want 429", got)
		}

		g.Service("b", nil, ups["a"].URL)
		if e := g.Echo(sentTo("b", "/verified", key)); e.Upstream != "a" {
			t.Errorf("after a change of the service, upstream %s responds, want a", e.Upstream)
		}
	})
}

func TestChoiceReplacesGuardsOfService(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	key, keyAuth := "Authorization: Bearer "+g.Consumer("ada"), fixture.With("key-auth", fields{})
	g.Service("own", fixture.Use(keyAuth), ups["own"].URL)
	g.Service("b", fixture.Use(keyAuth), ups["b"].URL)
	g.Route("r", "own", pickUpstream, nil)

	expect := func(want int, to, path string, headers ...string) {
		t.Helper()
		if got := g.Do(sentTo(to, path, headers...)); got.Status != want {
			t.Errorf("%s to %q with %v: want %d, got %s", path, to, headers, want, got)
		}
	}

	// The module waits for the login of the route's service, so its choice avoids nothing.
	expect(401, "a", "/r")
	if e := g.Echo(sentTo("a", "/r", key)); e.Upstream != "a" {
		t.Errorf("after the login, upstream %s responds, want a", e.Upstream)
	}

	// A public module chooses before that login.
	g.Route("r", "own", "", fixture.Use(fields{"module": "r", "public": true}))
	expect(401, "", "/r")
	expect(401, ups["a"].URL, "/r")
	expect(200, "a", "/r")
	g.WantText("warning", g.CLI("route", "set", "r", "tags=a"), "[avoidable-guard]")
	g.WantText("audit", g.CLI("audit"), "conditional")
	g.WantText("explain", g.CLI("explain", "GET", "/r"), "another service has its own steps")

	// A service that chooses keeps its own steps, and services that choose each other come to an end.
	g.Service("front", fixture.Use(fields{"module": "r"}, keyAuth), ups["own"].URL)
	g.Route("front", "front", "", nil)
	expect(401, "a", "/front")
	if e := g.Echo(sentTo("a", "/front", key)); e.Upstream != "a" {
		t.Errorf("%s responds", e.Upstream)
	}

	g.Module("swap", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => service(ctx.service().name == "x" ? "y" : "x")`)
	g.Service("x", fixture.Use(fields{"module": "swap"}), ups["a"].URL)
	g.Service("y", fixture.Use(fields{"module": "swap"}), ups["a"].URL)
	expect(http.StatusLoopDetected, "x", "/r")

	g.Put("route", "front", fields{"paths": []string{"/front"}, "service": "own"})
	g.SetNamespace(`"denyByDefault": true`)
	expect(403, "a", "/r", key)
	expect(200, "b", "/r", key)
}

// No cache shares a response between two targets, wherever it stands.
func TestCacheKeepsTargetsApart(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	cache := fixture.With("cache", fields{})
	for _, name := range []string{"a", "b"} {
		g.Service(name+"-cached", fixture.Use(cache), ups[name].URL)
	}

	g.Module("chooser", pickUpstream)
	g.Module("host", `export const requestModifier = (ctx) => {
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
		"after":        {fixture.Use(step, cache), []string{"a", "b"}, 1},
		"urls":         {fixture.Use(step, cache), urls, 1},
		"of-service":   {fixture.Use(step), cached, 1},
		"before":       {fixture.Use(cache, step), []string{"a", "b"}, 2},
		"last":         {fields{"use": []fields{cache}, "modules": []string{"chooser"}}, []string{"a", "b"}, 2},
		"last-service": {fields{"modules": []string{"chooser"}}, cached, 1},
	} {
		g.Route(name, "own", "", tt.route)
		before := ups["a"].Requests()
		for round := range 2 {
			for i, to := range tt.targets {
				if e := g.Echo(sentTo(to, "/"+name+query)); e.Upstream != []string{"a", "b"}[i] {
					t.Errorf("%s: the response for %s comes from %s", name, to, e.Upstream)
				}
			}
			g.Route(fmt.Sprint("bystander", round), "own", "", fields{"tags": []string{name}}) // it empties no cache
		}

		if got := ups["a"].Requests() - before; got != tt.fetches {
			t.Errorf("%s: %d requests have reached the upstream, want %d", name, got, tt.fetches)
		}
	}

	g.Route("host", "own", "", fixture.Use(fields{"module": "host"}, cache))
	if a, b := g.Echo(sentTo("", "/host"+query)), g.Echo(sentTo("x", "/host"+query)); a.Host == b.Host {
		t.Errorf("two requests share the response for the host %s", a.Host)
	}
}

func TestRehearsalFollowsChosenService(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.Module("chooser", pickUpstream)
	g.Module("marks", `export const responseModifier = (ctx, up) => { up.headers.set("X-A", "1") }`)
	g.Service("a", fixture.Use(fields{"module": "marks"}), ups["a"].URL)
	g.Route("r", "own", "", fields{"modules": []string{"chooser"}})

	module := func(name, code string) fixture.Operation {
		return fixture.Operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
	}
	rehearse := func(change fixture.Operation, wantImpact, want string) {
		t.Helper()
		id := g.Try("rehearse=1h", change).ID
		defer g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/candidate"})
		g.Do(sentTo("a", "/r"))
		r := g.AwaitReport(id, func(r *candidate.Report) bool { return r.Decided+fixture.Undecided(r) == 1 })

		name, got := change.Put["name"], fixture.OutcomeOf(r)
		if r.Decided != 1 {
			t.Errorf("rehearsal of %s decided %d requests, want 1: %s", name, r.Decided, got)
		}
		if r.Impact != wantImpact {
			t.Errorf("rehearsal of %s has the impact %q, want %q: %s", name, r.Impact, wantImpact, got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("rehearsal of %s found %q, want %q in it", name, got, want)
		}
	}

	converted := fields{
		"name": "r", "paths": []string{"/r", "/r/*"}, "stripPath": true, "service": "own",
		"use": []fields{{"module": "chooser"}},
	}
	rehearse(fixture.Operation{Kind: "route", Put: converted}, "", "")
	g.Put("route", "r", converted)

	rehearse(
		module("chooser", strings.Replace(pickUpstream, "service(to)", `service("b")`, 1)),
		fixture.SeenByClient,
		ups["b"].URL,
	)

	rehearse(
		module("marks", `export const responseModifier = (ctx, up) => { up.statusCode = 201 }`),
		fixture.SeenByClient,
		"201",
	)

	rehearse(fixture.Operation{Kind: "service", Put: fields{
		"name": "a", "urls": []string{ups["a"].URL}, "use": []fields{fixture.With("key-auth", fields{})},
	}}, fixture.SeenByClient, "401")
}

func TestWorkerInFrontOfChosenUpstream(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.Module("chooser", pickUpstream)
	g.Route(
		"r",
		"own",
		`export default { fetch: (request) => fetch(request) }`,
		fixture.Use(fields{"module": "chooser"}),
	)

	for to, want := range map[string]string{"": "own", "a": "a", ups["b"].URL: "b"} {
		if e := g.Echo(sentTo(to, "/r")); e.Upstream != want {
			t.Errorf("to %q: %s responds", to, e.Upstream)
		}
	}

	g.Module("marks", headerModule(`ctx.setHeader("X-A", "hook")`, ""))
	g.Route(
		"marked",
		"own",
		`export default { fetch: (request) => fetch(request) }`,
		fixture.Use(fields{"module": "marks"}),
	)

	if got := summarize(g.Do(harness.Request{URL: "/marked?header=X-A:up"}), "X-A"); got != "200 | hook" {
		t.Errorf("with the header of an earlier hook: %s", got)
	}
	g.Route("moved", "own", `export default { fetch: (request) => fetch(new URL("/r", request.url)) }`, nil)
	g.Do(harness.Request{URL: "/moved"})
	if err := g.AwaitLog("goes to the gateway again"); err != nil {
		t.Error(err)
	}
}

func TestChoiceByPathParameter(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.Service("a", fixture.Use(fixture.With("cors", fields{"origins": []string{"https://a.test"}})), ups["a"].URL)
	g.Route("r", "own", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => service(ctx.pathParam("tenant"));
		export const requestModifier = (ctx) => { ctx.setHeader("X-A", ctx.service().name) };
		export const responseModifier = (ctx, up) => { up.headers.add("X-A", ctx.service().name) };`,
		fields{"paths": []string{"/{tenant}/users"}, "methods": []string{"GET", "PUT"}})

	if got := summarize(g.Do(harness.Request{URL: "/a/users"}), "X-A"); got != "200 | a,a" {
		t.Errorf("the hooks see the services %s", got)
	}
	preflight := sentTo("", "/a/users", "Origin: https://a.test", "Access-Control-Request-Method: PUT")
	preflight.Method = http.MethodOptions
	if got := summarize(g.Do(preflight), "Access-Control-Allow-Origin"); got != "204 | https://a.test" {
		t.Errorf("a preflight gets %s", got)
	}
}

// Requests compile the variants of a route while the table changes, and none gets past the guard or fails.
func TestChosenServiceStaysGuardedUnderLoad(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g, ups := startTenants(t)
	key := "Authorization: Bearer " + g.Consumer("ada")

	change := func(i int) {
		g.Module("marks", fmt.Sprintf(`export const responseModifier = (ctx, up) => { up.headers.set("X-A", %d) }`, i))
		for _, name := range []string{"a", "b"} {
			steps := []fields{fixture.With("key-auth", fields{}), {"module": "marks"}}
			g.Service(name, fields{"use": steps, "retries": i % 2}, ups[name].URL)
		}
	}

	change(0)
	g.Route("r", "own", pickUpstream, nil)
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
		if got := g.Do(sentTo("a", "/r", key)).Header.Get("X-A"); got != fmt.Sprint(i) {
			t.Errorf("after change %d, the service's module has version %s", i, got)
		}
	}
}
