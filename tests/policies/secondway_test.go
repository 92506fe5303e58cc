package policies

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
	g.Module("tag", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Tag", "1") }`)

	keyAuth := fixture.With("key-auth", fields{"headers": fields{"X-User": "id"}})
	g.On("/admin/*", fixture.Use(keyAuth))
	g.On("/admin/login", fields{})
	g.On("/ops/*", fields{"service": "based", "stripPath": true, "use": []any{keyAuth}})
	g.On("/wiki/*", fixture.KeyAuthWhen("!method('GET') || path('/wiki/private/*')"))
	g.On("/hidden/*", fixture.Use(fixture.With("caddy", "respond 418")))
	g.On("/module/*", fixture.Use(fields{"module": "check"}))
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
		418 GET /files/hidden/x
		403 GET /files/module/x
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
		"/files/module/x":   "route module guards this path of the application with module check",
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
