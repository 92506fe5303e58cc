package requests

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// tests/model tries the steps in any order. These are the responses and the guards that it does not generate.
func TestStrictGuards(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(withDirectives("reverse_proxy"), "\tdgate\n", "\tlog\n\tdgate\n"))
	g.SetNamespace(`"denyByDefault": true, "errors": "json"`)
	other := harness.NewUpstream(t, "other", harness.HTTP)
	key, local := fixture.With("key-auth", fields{}), fixture.With("ip", fields{"allow": "127.0.0.0/8"})
	memo := fields{"module": "memo"}
	g.Module("memo", `export const requestModifier = () =>
		new Response("report", { headers: { "X-Report": "1", "Access-Control-Allow-Origin": "*" } })`)
	g.Module("endless", `export const requestModifier = () =>
		new Response(new ReadableStream({ pull(c) { c.enqueue(new Uint8Array(1000)) } }))`)
	g.Module("chooser", `import { service } from "dgate"; export const fetchUpstream = () => service("locked")`)
	g.Module("page", `export const requestHandler = () => new Response("page")`)
	g.Service("locked", fixture.Use(key), other.URL)
	g.On("/memo", fixture.Use(memo, key))
	g.On("/endless", fixture.Use(fields{"module": "endless"}, key))
	g.On("/proxy", fixture.Use(local, fixture.With("caddy", "reverse_proxy "+other.URL), key))
	g.On("/moved", fixture.Use(fixture.With("caddy", "redir * /memo"), key))
	g.On("/when", fixture.Use(memo, fields{"key-auth": fields{}, "when": "method('GET')"}))
	g.On("/chosen", fixture.Use(local, fields{"module": "chooser"}, memo))
	g.On("/site/*", fixture.Use(fields{"module": "page", "when": "path('/site/robots.txt')", "public": true}, key))

	g.Expect(`
		403 GET /memo
		403 HEAD /memo key
		403 GET /endless
		403 GET /proxy
		302 GET /moved
		403 GET /when
		401 GET /chosen
		200 GET /site/robots.txt
		401 GET /site/other`)

	if err := g.AwaitLog(`"reason":"[^"]*module memo has responded before`); err != nil {
		t.Error(err)
	}
	got := g.Do(harness.Request{Method: http.MethodOptions, URL: "/memo", Header: http.Header{
		"Origin": {"https://a.test"}, "Access-Control-Request-Method": {"GET"},
	}})
	if got.Status != http.StatusOK ||
		got.Body+got.Header.Get("X-Report")+got.Header.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("a preflight should get its CORS headers, and no content:\n%s", got)
	}

	g.Module("tag", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Tag", "1") }`)
	g.On("/socket", fixture.Use(fields{"module": "tag"}, local))
	for path, want := range map[string]int{"/proxy": 403, "/socket": 101} {
		conn, resp, err := websocket.Dial(t.Context(), g.Site+path, &websocket.DialOptions{HTTPClient: harness.Client})
		if resp == nil || resp.StatusCode != want {
			t.Errorf("WebSocket %s: %v, want %d", path, err, want)
		}
		if conn != nil {
			conn.CloseNow()
		}
	}

	err := g.TryPut("service", "wrong", fields{
		"urls": []string{other.URL}, "use": []fields{{"key-auth": fields{}, "public": true}},
	})
	if !strings.Contains(fmt.Sprint(err), "use[0].public") {
		t.Errorf("public on a policy that serves nothing: %v", err)
	}
}

func TestConstantTextIsPublic(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	key := fixture.With("key-auth", fields{})

	for text, want := range map[string]int{
		"respond /r 200":          200,
		`respond "{host} is up"`:  200,
		`respond {time.now.unix}`: 200,
		"header Content-Type application/json\nrespond `{\"ok\": true}`": 200,

		"respond {header.X-Token}":                   403,
		"respond {uri}":                              403,
		"respond {http.vars.a:b}":                    403,
		"header X-Copy {header.X-Token}\nrespond ok": 403,
	} {
		g.On("/r", fixture.Use(fixture.With("caddy", text), key))
		if got := g.Send("GET /r").Status; got != want {
			t.Errorf("%q before a guard: got status %d, want %d", text, got, want)
		}
	}

	// denyByDefault still covers a route whose only guard is skipped.
	g.SetNamespace(`"denyByDefault": true`)
	health := fixture.With("caddy", "respond /site/healthz 200")
	g.On("/site/*", fixture.Use(health, key))
	g.On("/r", fixture.Use(fields{"key-auth": fields{}, "when": "method('POST')"}, fixture.With("caddy", "respond ok")))
	g.Expect(`
		200 GET /site/healthz
		401 GET /site/other
		403 GET /r`)
}

func TestWarningsOfSecondServicesAndLoginModules(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Module("roles", `export const authenticate = () => {}, requestModifier = () => {}`)
	g.Module("form", `export const authenticate = () => {}, requestHandler = () => {}`)
	const route = "routes: [{name: r, paths: [/r], public: true, service: "

	rules := regexp.MustCompile(`guard-removed|removed-header|skipped-hook|unused-authenticate|error`)
	for _, tt := range []struct{ file, want string }{
		{`services: [{name: shop, urls: ["http://shop.test"], identityHeaders: {X-User: sub}},
		  {name: slow, urls: ["http://shop.test:80/up"]}, {name: blog, urls: ["http://blog.test"]}]`, ""},
		{route + "blog}]", ""},
		{route + "shop}]", ""},
		{route + "slow}]", ""},
		{route + "slow, use: [rate-limit: {limit: 1, window: 1s, by: '{header.X-Tenant}'}]}]", ""},
		{`services: [{name: crm, urls: ["http://crm.test"], identityHeaders: {X-Tenant: tenant}}]`, "removed-header"},
		{route + "slow, use: [authenticate: {module: roles}]}]", "error"},
		{route + "slow, use: [authenticate: {module: roles}, module: roles]}]", ""},
		{route + "slow, use: [authenticate: {module: form}]}]", "skipped-hook guard-removed"},
		{"routes: [{name: login, paths: [/login], public: true, use: [module: form]}]", ""},
		{route + "blog, use: [authenticate: {module: form}]}]", ""},
	} {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", strings.ReplaceAll(tt.file, "\t", ""))
		out := g.CLI("apply", "-f", g.Dir+"/shop.yaml")
		if got := strings.Join(rules.FindAllString(out, -1), " "); got != tt.want {
			t.Errorf("%+v: got\n%s", tt, out)
		}
	}

	g.CLI("route", "set", "r", "service=slow")
	if out := g.CLI("service", "delete", "shop"); !strings.Contains(out, "no longer requires a verified X-User") {
		t.Errorf("deleting the service that protects the header: %s", out)
	}
}

func TestIdentityHeaderSeparator(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(t, fixture.Caddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	g.Module("login", `export const authenticate = (ctx) =>
		({ sub: "ada", groups: JSON.parse(ctx.request().headers.get("X-Claim")) })`)
	g.Service("up", fields{"identityHeaders": fields{"X-Groups": fields{"claim": "groups", "join": ", "}}}, up.URL)
	g.On("/a", fixture.Use(fixture.With("authenticate", fields{"module": "login"})))

	for claim, want := range map[string]string{
		`["Billing Admins"]`: "Billing Admins", `["Billing", "Admins"]`: "Billing, Admins",
		`["a", "b,Admins", " Admins", 7]`: "a, 7", `"b,Admins"`: "", `"one"`: "one", `null`: "",
		`{"admin": false, "editor": {}, "owner": null, "viewer": true}`: "editor, viewer",
	} {
		header := http.Header{"X-Claim": {claim}, "X-Groups": {"forged"}}
		if got := g.Echo(harness.Request{URL: "/a", Header: header}).Headers["X-Groups"]; got != want {
			t.Errorf("with the claim %s, the upstream got X-Groups: %q, want %q", claim, got, want)
		}
	}

	if out := g.CLI("stats", "events"); strings.Count(out, "omits an item") != 1 {
		t.Errorf("stats events: want one event about an omitted item, got:\n%s", out)
	}
	for _, entry := range []fields{{"claim": "groups"}, {"claim": "groups", "join": "\n"}, {"claim": "a", "sep": ","}} {
		err := g.TryPut("service", "up", fields{"urls": []string{up.URL}, "identityHeaders": fields{"X-Groups": entry}})
		if !strings.Contains(fmt.Sprint(err), "X-Groups") {
			t.Errorf("storing the invalid identity header %v = %v, want an error that names X-Groups", entry, err)
		}
	}
}
