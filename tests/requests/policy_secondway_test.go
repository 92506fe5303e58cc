package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// An open route to the same application meets the guards of a more specific route, and gets their own rejection.
func TestOpenRouteMeetsGuardsOfApplication(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	app := harness.NewUpstream(t, "app", harness.HTTP).URL
	g.Service("up", fields{}, app)
	g.Service("alias", fields{}, strings.Replace(app, "127.0.0.1", "localhost", 1))
	g.Service("based", fields{}, app+"/internal")
	g.Service("blog", fields{}, harness.NewUpstream(t, "blog", harness.HTTP).URL)
	g.Module("check", `export const requestModifier = (ctx) => { if (ctx.request().query.has("bad")) throw 1 }`)
	g.Module("serve", `export const requestHandler = () => new Response("secret")`)
	g.Module("tag", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Tag", "1") }`)

	keyAuth := fixture.With("key-auth", fields{"headers": fields{"X-User": "id"}})
	g.On("/admin/*", fixture.Use(keyAuth))
	g.On("/admin/login", fields{})
	g.On("/ops/*", fields{"service": "based", "stripPath": true, "use": []any{keyAuth}})
	g.On("/wiki/*", fixture.KeyAuthWhen("!method('GET') || path('/wiki/private/*')"))
	g.On("/hidden/*", fixture.Use(fixture.With("caddy", "respond 403")))
	g.On("/module/*", fixture.Use(fields{"module": "check"}))
	g.On("/opaque/*", fixture.Use(fields{"module": "serve", "guard": true}))
	g.On("/tagged/*", fixture.Use(fields{"module": "tag"}))
	g.On("/secure/*", fixture.Use(fixture.With("redirect", fields{"scheme": "https"})))
	g.On("/moved/*", fixture.Use(fixture.With("caddy", "redir * /new")))
	g.On("/limited/*", fixture.Use(fixture.With("rate-limit", fields{"limit": 1, "window": "1h"}), keyAuth))

	g.On("/files/*", fields{"stripPath": true, "use": []any{fixture.With("cache", fields{"ttl": "1h"})}})
	g.On("/alias/*", fields{"stripPath": true, "service": "alias"})
	g.On("/blog/*", fields{"stripPath": true, "service": "blog"})
	g.On("/health", fields{"rewrite": "/admin/health"})
	g.Put("route", "split", fields{
		"paths": []string{"/split/*"}, "stripPath": true,
		"split": []fields{{"service": "blog", "weight": 1}, {"service": "up", "weight": 1}},
	})

	g.Expect(`
		200 GET /files/about
		200 GET /files/admin/users key
		401 GET /files/admin/users
		401 GET /files/Admin
		401 GET /files/admin%2Fusers
		200 GET /files/admin/login
		401 GET /alias/admin/users
		200 GET /blog/admin/users
		401 GET /split/admin/users
		401 GET /split/admin/users
		200 GET /health
		401 GET /files/internal/x
		200 GET /files/internal/x key
		200 GET /files/wiki/page
		401 PUT /files/wiki/page
		401 GET /files/wiki/private/page
		401 GET /files/wiki/PRIVATE/page
		401 GET /files/wiki//private/page
		403 GET /files/hidden/x
		200 GET /files/module/x?bad
		403 GET /files/opaque/x
		200 GET /files/tagged/x
		200 GET /files/secure/x
		200 GET /files/moved/x
		401 GET /files/limited/x
		429 GET /files/limited/x`)

	got := g.Send("GET /alias/admin/users key X-User=mallory")
	if !strings.Contains(got.Body, `"X-User": "ada"`) || !strings.Contains(got.Body, `"/admin/users"`) {
		t.Errorf("the application must get its own path, and the verified user:\n%s", got)
	}

	for path, want := range map[string]string{
		"/files/internal/x": "key-auth of route ops, which guards this path of the application as /ops/x",
		"/files/opaque/x":   "module serve of route opaque",
	} {
		if _, body := g.Explained(http.MethodGet, "localhost", path, nil); !strings.Contains(body, want) {
			t.Errorf("%s is explained as %s, want %q", path, body, want)
		}
	}
	_, body := g.Explained(http.MethodGet, "localhost", "/files/wiki/page", nil)
	if strings.Contains(body, "first pass") {
		t.Errorf("the explanation is %s, want no guard whose condition does not hold", body)
	}
}

// The guards of a namespace or a service do not hide that an open route lacks the further guard of another.
func TestSharedGuardLeavesRouteOpen(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fixture.Use(fixture.With("key-auth", fields{})), harness.NewUpstream(t, "app", harness.HTTP).URL)
	g.On("/admin/*", fixture.Use(fixture.With("ip", fields{"allow": []string{"192.0.2.0/24"}})))
	g.On("/*", fields{"hosts": []string{"localhost", "127.0.0.1"}})
	g.Expect(`
		200 GET /about key
		403 GET /admin/users key`)

	g.On("/* /admin/*", fields{"hosts": []string{"localhost", "127.0.0.1"}})
	g.Expect(`
		200 GET /admin/users key
		401 GET /admin/users`)
}

// Of a caddy step that is no guard, only a refusal reaches the clients of another route.
func TestOnlyRefusalsHoldForOtherRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{}, harness.NewUpstream(t, "app", harness.HTTP).URL)
	g.On("/files/*", fields{"stripPath": true})
	g.On("/robots.txt", fixture.Use(fixture.With("caddy", `respond "Disallow: /"`)))
	g.On("/shop/*", fixture.Use(fixture.With("caddy", `respond "moved" 410`)))
	g.On("/closed/*", fixture.Use(fixture.With("caddy", "error 403")))

	mixed := fixture.With("caddy", `header X-Mixed 1
		request_header X-Mixed 1
		redir /mixed/old /new
		error /mixed/down 503
		respond /mixed/text "Disallow: /"
		respond /mixed/private "keep out" 403`)
	g.On("/mixed/*", fixture.Use(mixed, fields{"key-auth": fields{}, "when": "query({'edit': '*'})"}))

	g.Expect(`
		403 GET /files/closed/x
		401 GET /files/mixed/text?edit=1`)
	if got := g.Send("GET /files/mixed/private"); got.Status != http.StatusForbidden || got.Body != "keep out" {
		t.Errorf("got %s, want the step's own 403", got)
	}

	for _, path := range []string{"/robots.txt", "/shop/x", "/mixed/old", "/mixed/down", "/mixed/text", "/mixed/x"} {
		got := g.Send("GET /files" + path)
		hasEdits := got.Header.Get("X-Mixed") != "" || strings.Contains(got.Body, "X-Mixed")
		if !strings.Contains(got.Body, `"`+path+`"`) || hasEdits {
			t.Errorf("%s: got %s, want the application's unchanged response", path, got)
		}
	}
}

// A module with guard: true judges the requests of another route, and its headers replace those of the client.
func TestGuardModuleChecksOtherRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{}, harness.NewUpstream(t, "app", harness.HTTP).URL)
	g.Module("login", `
		export const requestModifier = (ctx) => {
			const headers = ctx.request().headers
			if (headers.get("X-Pass") !== "sesame") return new Response("who?", { status: 401 })
			headers.delete("X-Pass")
			headers.set("X-User", "ada")
		}
		export const responseModifier = () => new Response("replaced")`)
	g.On("/admin/*", fixture.Use(fields{"module": "login", "guard": true}))
	g.On("/files/*", fields{"stripPath": true})

	if got := g.Send("GET /files/admin/x"); got.Status != http.StatusUnauthorized || got.Body != "who?" {
		t.Errorf("got %s, want the module's own 401", got)
	}
	got := g.Send("GET /files/admin/x X-Pass=sesame X-User=mallory")
	if !strings.Contains(got.Body, `"X-User": "ada"`) || strings.Contains(got.Body, "sesame") {
		t.Errorf("got %s, want the application to get the user ada, and no password", got)
	}
}

// Of a module without guard: true, a 401 or 403 holds for other routes, and nothing else that it does.
func TestUndeclaredGuardChecksOtherRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{}, harness.NewUpstream(t, "app", harness.HTTP).URL)
	g.Module("login", `export const requestModifier = (ctx) => {
		if (ctx.request().headers.get("X-Pass") !== "sesame") return new Response("who?", { status: 401 })
	}`)
	g.Module("staff", `export const requestModifier = (ctx) => {
		if (ctx.consumer.name !== ctx.options.name) return new Response("staff only", { status: 403 })
	}`)
	g.Module("session", `export const requestModifier = (ctx) => {
		if (!ctx.request().headers.has("X-Session")) return new Response("who?", { status: 401 })
	}`)
	g.Module("token", `
		export const requestModifier = (ctx) => {
			if (ctx.request().query.has("fail")) throw new Error("no token")
			if (ctx.request().query.has("moved")) return new Response("moved", { status: 410 })
			ctx.request().headers.set("Authorization", "Bearer of-the-gateway")
		}
		export const responseModifier = (ctx, res) => { if (res.status === 401) console.log("renew it") }`)

	keyAuth := fixture.With("key-auth", fields{})
	limit := fixture.With("rate-limit", fields{"limit": 1, "window": "1h"})
	g.On("/step/*", fixture.Use(fields{"module": "login"}))
	g.On("/final/*", fields{"modules": []string{"login"}})
	g.On("/ada/*", fixture.Use(keyAuth, fields{"module": "staff", "options": fields{"name": "ada"}}))
	g.On("/bob/*", fixture.Use(keyAuth, fields{"module": "staff", "options": fields{"name": "bob"}}))
	g.On("/never/*", fixture.Use(fields{"module": "login", "guard": "never"}))
	g.On("/stock/*", fixture.Use(limit, fields{"module": "token"}))
	g.On("/files/*", fields{"stripPath": true})
	g.On("/users/*", fields{"stripPath": true, "modules": []string{"session"}})

	g.Expect(`
		401 GET /files/step/x
		200 GET /files/step/x X-Pass=sesame
		401 GET /files/final/x
		200 GET /files/final/x X-Pass=sesame
		401 GET /files/ada/x
		200 GET /files/ada/x key
		403 GET /files/bob/x key
		200 GET /files/never/x
		200 GET /files/stock/x?fail
		200 GET /files/stock/x?moved
		200 GET /users/step/x X-Session=1
		401 GET /users/ada/x X-Session=1`)

	if got := g.Send("GET /files/stock/x"); got.Status != http.StatusOK || strings.Contains(got.Body, "Bearer") {
		t.Errorf("got %s, want the application's response to a request without the gateway's token", got)
	}
	for _, path := range []string{"/files/step/x", "/files/final/x"} {
		if _, body := g.Explained(http.MethodGet, "localhost", path, nil); !strings.Contains(body, "module login") {
			t.Errorf("%s is explained as %s, want the module login", path, body)
		}
	}
}

// Through another route, a key stays in the gateway, and a browser gets the response to its preflight.
func TestKeysAndPreflightsOnOtherRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{}, harness.NewUpstream(t, "app", harness.HTTP).URL)
	cors := fixture.With("cors", fields{"origins": []string{"https://app.test"}})
	g.On("/admin/*", fixture.Use(cors, fixture.With("key-auth", fields{})))
	g.On("/query/*", fixture.Use(fixture.With("key-auth", fields{"key_query": "key"})))
	g.On("/forward/*", fixture.Use(fixture.With("key-auth", fields{"forward": true})))
	g.On("/files/*", fields{"stripPath": true})
	g.On("/partly/*", fields{"stripPath": true, "use": []any{fields{"key-auth": fields{}, "when": "method('PUT')"}}})

	for request, isForwarded := range map[string]bool{
		"GET /files/admin/x key":                       false,
		"GET /files/query/x?a=1&key=" + fixture.AdaKey: false,
		"GET /partly/admin/x key":                      false,
		"PUT /partly/admin/x key":                      false,
		"GET /files/forward/x key":                     true,
	} {
		got := g.Send(request)
		if got.Status != http.StatusOK || strings.Contains(got.Body, fixture.AdaKey) != isForwarded {
			t.Errorf("%s: got %s, want 200, and the key forwarded: %t", request, got, isForwarded)
		}
	}

	got := g.Send("OPTIONS /files/admin/x Origin=https://app.test Access-Control-Request-Method=GET")
	if got.Status != http.StatusNoContent || got.Header.Get("Access-Control-Allow-Origin") != "https://app.test" {
		t.Errorf("got %s, want the response of cors", got)
	}
	g.Expect("401 OPTIONS /files/admin/x")
}

// A guard of the namespace protects the paths that its condition singles out, also from a route that strips its own.
func TestPathConditionHoldsForOtherRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.SetNamespace(`"use": [{"key-auth": {}, "when": "path('/admin/*') && !path('/admin/login')"}]`)
	g.Put("route", "all", fields{"paths": []string{"/*"}, "service": "up"})
	g.On("/admin/reports/*", fields{})
	g.On("/files/*", fields{"stripPath": true})
	g.On("/v/{version}/*", fields{"rewrite": "/{*}"})
	g.On("/health", fields{"rewrite": "/admin/health"})
	g.Expect(`
		401 GET /admin/users
		401 GET /files/admin/users
		401 GET /files/Admin/users
		401 GET /files/admin/reports/1
		401 GET /v/1/admin/users
		200 GET /files/admin/users key
		200 GET /files/admin/login
		200 GET /files/about
		200 GET /health`)

	g.SetNamespace(`"use": [{"key-auth": {}, "when": "!path('/files/*')"}]`)
	g.Expect(`
		401 GET /admin/reports/1
		200 GET /files/admin/reports/1`)
}
