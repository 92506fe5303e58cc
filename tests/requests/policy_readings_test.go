package requests

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestHostsAreCanonical(t *testing.T) {
	t.Parallel()
	// dgate_js passes on a copy of the request, which Caddy's placeholders do not read.
	module := filepath.Join(t.TempDir(), "copy.js")
	if err := os.WriteFile(module, []byte("export const responseModifier = () => {}"), 0o600); err != nil {
		t.Fatal(err)
	}

	g := fixture.StartWithKey(t, harness.Replace(
		fixture.Caddyfile, "\tdgate\n", "\troute {\n\t\tdgate_js * "+module+"\n\t\tdgate\n\t}\n",
	))
	g.On("/matcher", fixture.KeyAuthWhen("host('admin.example.com')"))
	g.On("/placeholder", fixture.KeyAuthWhen("{host} == 'admin.example.com'"))
	g.On("/label", fixture.KeyAuthWhen("{labels.2} == 'admin'"))

	for _, path := range []string{"/matcher", "/placeholder", "/label"} {
		for host, want := range map[string]int{
			"www.example.com.": 200, "my_app": 200, "[::1]:80": 200, "127.0.0.1:": 200,
			"admin.example.com": 401, "admin.example.com.": 401, "ADMIN.example.com.:80": 401,
			"admin.example.com:80:80": 400, "admin.example.com..": 400, "admin.example.com:x": 400,
			"admin.example.com,a": 400, "%61dmin.example.com": 400,
		} {
			if got := g.Send("GET " + path + " Host=" + host).Status; got != want {
				t.Errorf("%s%s: got %d, want %d", host, path, got, want)
			}
		}
	}

	g.On("/echo", fields{"preserveHost": true})
	if got := g.Echo(harness.Request{
		URL: g.Site + "/echo", Header: http.Header{"Host": {"WWW.example.com.:81"}},
	}).Host; got != "www.example.com:81" {
		t.Errorf("the upstream got the host %s", got)
	}
}

func TestReadingsOfMethodsAndRepeatedValues(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/write", fixture.KeyAuthWhen("method('DELETE')"))
	g.On("/read", fixture.KeyAuthWhen("{method} == 'GET'"))
	g.On("/query", fixture.KeyAuthWhen("!query({'action': 'show'})"))
	g.On("/value", fixture.KeyAuthWhen("{query.action} == 'drop'"))
	g.On("/header", fixture.KeyAuthWhen("!header({'X-Action': 'show'})"))
	g.On("/cookie", fixture.KeyAuthWhen("{cookie.action} == 'drop'"))
	g.On("/caddy", fixture.Use(fields{"caddy": "error 403", "when": "method('DELETE')"}))
	g.On("/harmless", fixture.Use(fields{"caddy": "header X-A 1", "when": "method('DELETE')"}))
	g.On("/route", fixture.Use(fixture.With("key-auth", fields{})))
	g.Put("route", "shown", fields{"paths": []string{"/route"}, "service": "up", "when": "query({'action': 'show'})"})

	g.Expect(`
		200 GET /write
		401 delete /write
		200 delete /write key
		200 POST /read
		401 HEAD /read
		401 head /read
		200 GET /query?action=show&action=show&a=1&a=2
		401 GET /query?action=show&action=drop
		401 GET /query?action=show&%61ction=drop&action=show
		200 GET /query?action=show&action=drop key
		401 GET /query?%61ction=show
		401 GET /value?Action=drop
		200 GET /value?Action=show
		200 GET /value?action=a&action=b
		401 GET /value?action=drop&action=b
		401 GET /value?action=a&action=drop
		401 GET /value?action=a` + strings.Repeat("&action=a", 16) + `
		200 GET /header X-Action=show
		401 GET /header X-Action=show X-Action=drop
		200 GET /cookie Cookie=action=a;action=b
		401 GET /cookie Cookie=action=a;action=drop
		403 delete /caddy
		200 GET /route?action=show&action=show
		400 GET /route?action=show&action=drop
		200 GET /route?action=show&action=drop key`)

	if got := g.Send("delete /harmless").Header.Get("X-A"); got != "" {
		t.Error("a step that cannot reject ran for another reading")
	}
}

// A request whose other reading belongs to another route meets that route's steps, or gets 400.
func TestOtherReadingsMeetTheirSteps(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(fixture.Caddyfile, "\tdgate\n", "\tlog\n\tdgate\n"))
	g.Module("check", `export const requestModifier = (ctx) => { if (ctx.request().query.has("bad")) throw 1 }`)
	g.On("/*", fixture.Use(fixture.With("cors", fields{"origins": "*"}), fixture.With("cache", fields{"ttl": "1h"})))
	g.On("/npm/{package}/{version}", fixture.Use(fixture.With("key-auth", fields{"headers": fields{"X-User": "id"}})))
	g.On(
		"/login",
		fixture.Use(fixture.With("rate-limit", fields{"limit": 2, "window": "1h", "by": "{path.user}{client_ip}"})),
	)

	g.On(
		"/users/{id}/*",
		fixture.Use(fixture.With("rate-limit", fields{"limit": 9, "window": "1h", "by": "{path.id}"})),
	)
	once := fields{"name": "once", "limit": 1, "window": "1h"}
	g.On("/once/{x}", fixture.Use(fields{"rate-limit": once, "when": "method('GET')"}))
	g.On("/once/{y}/{z}", fixture.Use(fixture.With("rate-limit", once)))
	g.On("/checked", fixture.Use(fixture.With("validate", fields{"query": fields{"type": "object"}})))
	g.On("/small", fixture.Use(fixture.With("caddy", "request_body {\nmax_size 1KB\n}")))
	g.On("/module/*", fixture.Use(fields{"module": "check"}))
	g.On("/own/*", fixture.KeyAuthWhen("{path}.startsWith('/own/admin/')"))

	g.Expect(`
		200 GET /npm/@scope%2Fname key
		400 GET /npm/@scope%2Fname
		204 OPTIONS /npm/@scope%2Fname Origin=https://a.test Access-Control-Request-Method=GET
		200 POST /login
		200 POST /login/
		429 POST /LOGIN
		429 POST /login
		200 GET /users/ada/a%2Fb
		400 GET /users/%2Fada/x
		200 GET /once/a%2Fb
		429 GET /once/a%2Fb
		400 GET /checked/
		400 GET //small
		400 GET //module/x key
		400 GET /own//admin/x
		200 GET /own//admin/x key
		400 GET /a/..%2Fb key
		400 GET /a/..;/b`)

	if err := g.AwaitLog(`"reason":"[^\n]*@scope%2Fname[^\n]*literalPaths`); err != nil {
		t.Error(err)
	}
	for range 2 {
		got := g.Send("GET /npm/@scope%2Fname key X-User=mallory")
		if !strings.Contains(got.Body, `"X-User": "ada"`) || strings.Contains(got.Header.Get("Cache-Status"), "hit") {
			t.Errorf("the upstream must get the verified user, and the cache must not store its response:\n%s", got)
		}
	}

	g.Service("up", fields{"literalPaths": true}, harness.NewUpstream(t, "literal", harness.HTTP).URL)
	g.Expect(`
		200 GET /npm/@scope%2Fname
		200 GET /a/..%2Fb
		200 GET /own//admin/x
		200 POST /login/
		401 GET /npm/a/b
		400 GET /own/../npm/a/b`)
}

// A path that upstreams may read as that of another route counts toward that route's rate limit too, and only once. It
// is refused if the limit needs a parameter of that route.
func TestOtherReadingsUseTheirCounters(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	limit := fixture.With("rate-limit", fields{"limit": 2, "window": "1h"})
	g.On("/a/*", fixture.Use(limit))
	g.On("/a/login", fixture.Use(limit))

	named := fixture.With("rate-limit", fields{"name": "b", "limit": 2, "window": "1h"})
	g.On("/b/*", fixture.Use(named))
	g.On("/b/login", fixture.Use(named))
	g.On(
		"/b/users/{id}",
		fixture.Use(named, fixture.With("rate-limit", fields{"limit": 1, "window": "1h", "by": "{path.id}"})),
	)

	g.Expect(`
		200 GET /a/login
		200 GET /a//login
		429 GET /a/login
		429 GET /a//login
		400 GET /b//users/7
		200 GET /b//login
		200 GET /b/login
		429 GET /b//login`)
}

func TestGuardedPathsDoNotFallThrough(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(
		fixture.Caddyfile,
		"\tdgate\n",
		"\troute {\n\t\tdgate {\n\t\t\tfallthrough\n\t\t}\n\t\treverse_proxy {$UP}\n\t}\n",
	))

	g.Expect("200 GET /a/..%2Fb")
	g.On("/admin/*", fields{"methods": []string{"GET"}, "use": []any{fixture.With("key-auth", fields{})}})
	g.Expect(`
		200 GET /shop
		200 GET /shop//a%2Fb
		401 GET /admin/x
		400 GET //admin/x
		400 POST //admin/x
		400 GET /shop/../admin/x
		400 GET /admin%2Fx
		400 GET /ADMIN/x
		302 GET /admin
		400 GET /shop/..%2Fadmin/x key
		200 GET /admin%2Fx key`)

	if got := g.Send("GET /shop//../admin/x"); !strings.Contains(got.Body, `"/shop/admin/x"`) {
		t.Errorf("the next handler must get the path that was checked:\n%s", got)
	}
}

// A cache stores a response only if all that follows it is known to depend on the URL alone.
func TestCacheKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testCacheKeepsTenantsApart)
}

func testCacheKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "tenants", harness.HTTP).URL
	const byHeader = "header_regexp('t', 'X-Tenant', '^([a-z]+)$')"
	cache, rewrite := fixture.With("cache", fields{"ttl": "1h"}), fixture.With("caddy", "rewrite /t/{re.t.1}")

	for name, tt := range map[string]struct {
		route  fields
		code   string
		stores bool
	}{
		"redirect": {
			route: fields{
				"when": byHeader, "use": []any{cache, fixture.With("caddy", "redir https://{re.t.1}.example.com/ 301")},
			},
		},
		"step": {route: fixture.Use(fields{"caddy": "header X-Seen 1", "when": byHeader}, cache, rewrite)},
		"chooses": {
			code: `export const fetchUpstream = (ctx) => "` + up + `/" + ctx.request().headers.get("X-Tenant")`,
		},
		"modifies": {
			code: `export const responseModifier = (ctx) => ctx.upstream().writeBody(ctx.request().headers.get("X-Tenant"))`,
		},

		"path": {
			stores: true, route: fields{"when": "path_regexp('t', '^/([a-z]{4})')", "use": []any{cache, rewrite}},
		},
		"byurl": {stores: true, code: `export const fetchUpstream = (ctx) => "` + up + `" + ctx.request().path`},
		"appends": {
			stores: true,
			code:   `export const responseModifier = (ctx) => ctx.upstream().headers.set("X-Path", ctx.request().path)`,
		},
		"responds": {
			stores: true,
			route:  fields{"service": "", "use": []any{cache}},
			code:   `export const requestHandler = (ctx) => ctx.send(ctx.request().headers.get("X-Tenant"))`,
		},
	} {
		if tt.route == nil {
			tt.route = fixture.Use(cache)
		}
		g.Route(name, "up", tt.code, tt.route)
		if first := g.Send("GET /" + name + " X-Tenant=acme"); !strings.Contains(first.String(), "acme") {
			t.Errorf("%s: the response does not show its tenant:\n%s", name, first)
		}

		tt.stores = tt.stores && (tt.code == "" || g.InModules()) // a step after a cache bypasses it
		second := g.Send("GET /" + name + " X-Tenant=globex")
		if strings.Contains(second.String(), "acme") != tt.stores {
			t.Errorf("%s: want stored: %t\n%s", name, tt.stores, second)
		}
	}
}

func TestListsInConditions(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "j", fields{"data": secret})
	unless := func(claim string) fields {
		return fields{"caddy": "error 403", "when": "!({query.x} in {http.auth.user." + claim + "})"}
	}

	for _, claim := range []string{"orgs", "org", "scope", "missing"} {
		g.On("/"+claim, fixture.Use(fixture.With("jwt", fields{"secret": "j"}), unless(claim)))
	}
	g.On("/tags", fixture.Use(fixture.With("key-auth", fields{}), unless("tags")))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret)}, nil)
	if err != nil {
		t.Fatal(err)
	}

	token, err := jwt.Signed(signer).Claims(map[string]any{
		"exp": 4102444800, "orgs": []string{"acme eu", "beta"}, "org": "acme eu", "scope": "read write",
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}

	for target, want := range map[string]int{
		"/orgs?x=beta": 200, "/orgs?x=acme+eu": 200, "/orgs?x=acme": 403, "/orgs": 403, "/org?x=acme+eu": 200,
		"/org?x=acme":    403,
		"/scope?x=write": 200, "/scope?x=wri": 403, "/missing": 403, "/tags?x=beta": 200, "/tags?x=us": 403,
	} {
		header := http.Header{"Authorization": {"Bearer " + token}}
		if strings.HasPrefix(target, "/tags") {
			header = http.Header{"X-Api-Key": {fixture.AdaKey}}
		}
		if got := g.Do(harness.Request{URL: g.Site + target, Header: header}).Status; got != want {
			t.Errorf("%s: got %d, want %d", target, got, want)
		}
	}
}
