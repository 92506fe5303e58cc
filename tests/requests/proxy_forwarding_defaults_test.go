package requests

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// keepsHost reports whether the upstream of a path gets the client's Host header.
func keepsHost(g *fixture.Gateway, path string) bool {
	g.T.Helper()
	return g.Echo(harness.Request{URL: path, Header: http.Header{"Host": {"shop.test"}}}).Host == "shop.test"
}

func TestNearestPreserveHostWins(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	values := []any{nil, false, true}
	for _, kind := range []string{harness.HTTP, harness.TLS} {
		up := harness.NewUpstream(t, kind, kind)
		for i := range 27 {
			namespace, service, route := values[i/9], values[i/3%3], values[i%3]
			g.Service("up", fields{"preserveHost": service, "tlsSkipVerify": true}, up.URL)
			g.Route("r", "up", "", fields{"preserveHost": route})
			g.SetNamespace(`"preserveHost": ` + []string{"null", "false", "true"}[i/9])
			want := namespace == true && kind == harness.HTTP

			for _, nearer := range []any{service, route} {
				if nearer != nil {
					want = nearer == true
				}
			}
			if keepsHost(g, "/r") != want {
				t.Errorf("%s, namespace %v, service %v, route %v: want %t", kind, namespace, service, route, want)
			}
		}
	}
}

func TestPreserveHostSurvivesEdits(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/unset", nil)
	g.On("/off", fields{"preserveHost": false})
	g.On("/old", fields{"preserveHost": false, "version": 0}) // as a response shows a route without the field
	g.SetNamespace(`"preserveHost": true`)

	run := func(unset, off bool, args ...string) {
		t.Helper()
		out := g.CLI(args...)
		if got := [...]bool{keepsHost(g, "/unset"), keepsHost(g, "/off"), keepsHost(g, "/old")}; got != [...]bool{
			unset, off, true,
		} {
			t.Errorf("after %v: %v\n%s", args, got, out)
		}
	}

	run(true, false, "route", "set", "unset", "tags=a")
	run(true, false, "route", "set", "off", "tags=a")
	file := filepath.Join(t.TempDir(), "all.yaml")
	if err := os.WriteFile(file, []byte(g.CLI("export")), 0o600); err != nil {
		t.Fatal(err)
	}

	run(false, false, "route", "set", "unset", "preserveHost=false")
	run(false, true, "route", "set", "off", "preserveHost:=null")
	run(true, false, "apply", "-f", file)
}

// clientLocation returns what the client gets when the upstream of a path responds with a Location.
func clientLocation(g *fixture.Gateway, path, sent string) string {
	g.T.Helper()
	return g.Do(harness.Request{
		URL: path + "?header=Location:" + url.QueryEscape(sent), Header: http.Header{"Host": {"shop.test"}},
	}).Header.Get("Location")
}

func TestForwardPrefix(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Service("based", fields{"proxy": fields{"flush_interval": -1}}, up.URL+"/v1")
	g.Route("app", "up", "", fields{"forwardPrefix": true})
	g.Route("based", "based", "", fields{"forwardPrefix": true})
	g.Route("root", "up", "", fields{"forwardPrefix": true, "paths": []string{"/*"}})

	for path, want := range map[string]string{"/app": "/app", "/app/a/b": "/app", "/based/": "/based", "/a": ""} {
		e := g.Echo(harness.Request{URL: path, Header: http.Header{"X-Forwarded-Prefix": {"/forged"}}})
		if got := e.Headers["X-Forwarded-Prefix"]; got != want {
			t.Errorf("%s: prefix %q, want %q", path, got, want)
		}
	}

	for _, tt := range []struct{ path, sent, want string }{
		{"/app/a", "/in%2Fx?a=%20#b", "/app/in%2Fx?a=%20#b"},
		{"/app/a", "/app/in", "/app/in"},
		{"/app/a", "/apple", "/app/apple"},
		{"/app/a", up.URL, "/app/"},
		{"/app/a", up.URL + "/app/in", "/app/in"},
		{"/app/a", strings.Replace(up.URL, "127.0.0.1", "shop.test", 1) + "/in", "/app/in"},
		{"/app/a", "https://shop.test/in", "https://shop.test/app/in"},
		{"/app/a", "//other.test/in", "//other.test/in"},
		{"/app/a", "myapp:/in", "myapp:/in"},
		{"/app/a", "in", "in"},
		{"/app", "./in", "/app/in"},
		{"/based/a", up.URL + "/v1/in", "/based/in"},
		{"/based/a", "/v2/in", "/v2/in"},
		{"/a", up.URL + "//other.test", "/.//other.test"},
	} {
		if got := clientLocation(g, tt.path, tt.sent); got != tt.want {
			t.Errorf("%s: %s became %s, want %s", tt.path, tt.sent, got, tt.want)
		}
	}
	if g.TryPut("route", "whole", fields{"paths": []string{"/w"}, "service": "up", "forwardPrefix": true}) == nil {
		t.Error("forwardPrefix was accepted without stripPath")
	}
}

// As a path, an upstream's redirect to HTTPS would bring the client back to the same redirect.
func TestPrivateRedirectToHTTPS(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://"+r.Host+r.RequestURI, http.StatusSeeOther)
	}))
	t.Cleanup(up.Close)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Route("app", "up", "", fields{"preserveHost": false})

	for method, want := range map[string]string{
		http.MethodGet:  "https://" + up.Listener.Addr().String() + "/a",
		http.MethodPost: "/app/a", // a form that leads back to its page
	} {
		if got := g.Do(harness.Request{Method: method, URL: "/app/a"}).Header.Get("Location"); got != want {
			t.Errorf("%s: got %s, want %s", method, got, want)
		}
	}
}

// Without forwardPrefix, only a Location with the upstream's own private address changes.
func TestPrivateRedirect(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	leader := harness.NewUpstream(t, "leader", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Service("based", fields{"proxy": fields{"flush_interval": -1}}, up.URL+"/v1")
	first := fields{"load_balancing": fields{"selection_policy": fields{"policy": "first"}}}
	g.Service("pair", fields{"proxy": first}, up.URL, leader.URL)
	g.Route("whole", "up", "", fields{"stripPath": false, "preserveHost": false})
	g.Route("kept", "up", "", fields{"stripPath": false, "preserveHost": true})
	g.Route("app", "up", "", nil)
	g.Route("based", "based", "", nil)
	g.Route("pair", "pair", "", nil)
	g.Route("worker", "up", `export default { fetch: (r) => fetch(r, { redirect: "manual" }) }`, nil)
	copyPath := `export const fetchUpstream = (ctx) => "` + up.URL + `" + ctx.request().path`
	g.Route("copy", "up", copyPath, fields{"stripPath": false})

	for _, tt := range []struct{ path, sent, want string }{
		{"/whole/a", up.URL + "/in%2Fx?a=%20#b", "/in%2Fx?a=%20#b"},
		{"/whole/a", strings.Replace(up.URL, "http:", "https:", 1), "/"},
		{"/whole/a", up.URL + "//other.test", "/.//other.test"},
		{"/kept/a", strings.Replace(up.URL, "127.0.0.1", "shop.test", 1) + "/in", "/in"},
		{"/app/a", up.URL + "/in", "/app/in"},
		{"/based/a", up.URL + "/v1/in", "/based/in"},
		{"/based/a", up.URL + "/whole/in", "/whole/in"},
		{"/based/a", up.URL + "/sso/in", up.URL + "/sso/in"},
		{"/copy/a", up.URL + "/copy/a/", "/copy/a/"},
		{"/worker/a", up.URL + "/in", "/worker/in"},
		{"/app/a", "/in", "/in"},
		{"/app/a", "https://shop.test/in", "https://shop.test/in"},
		{"/app/a", "https://other.test/in", "https://other.test/in"},
		{"/pair/a", leader.URL + "/in", leader.URL + "/in"},
	} {
		if got := clientLocation(g, tt.path, tt.sent); got != tt.want {
			t.Errorf("%s: %s became %s, want %s", tt.path, tt.sent, got, tt.want)
		}
	}
	if prefix := g.Echo(harness.Request{URL: "/app/a"}).Headers["X-Forwarded-Prefix"]; prefix != "" {
		t.Errorf("the upstream got X-Forwarded-Prefix: %s, want none", prefix)
	}
}

func TestStickyServicesHaveOwnCookies(t *testing.T) {
	t.Parallel()
	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	for name, policy := range map[string]fields{
		"shop": {"policy": "cookie"}, "chat": {"policy": "cookie", "max_age": "1h"},
		"query":  {"policy": "query", "key": "user", "fallback": fields{"policy": "cookie"}},
		"header": {"policy": "header", "field": "User", "fallback": fields{"policy": "cookie"}},
	} {
		g.Service(name, fields{"proxy": fields{"load_balancing": fields{"selection_policy": policy}}}, a.URL, b.URL)
		g.Route(name, name, "", nil)
		cookie, err := http.ParseSetCookie(g.Send("GET /" + name).Header.Get("Set-Cookie"))
		if err != nil || cookie.Name != "lb_default_"+name {
			t.Fatalf("%s sets %v: %v", name, cookie, err)
		}
		for _, sent := range []string{cookie.Name, "lb=other;" + cookie.Name} {
			if got := g.Send("GET /" + name + " Cookie=" + sent + "=" + cookie.Value); got.Header["Set-Cookie"] != nil {
				t.Errorf("%s begins a new session despite the cookie %s", name, sent)
			}
		}
	}

	for _, request := range []string{"GET /query?user=a", "GET /header User=a"} {
		if got := g.Send(request); got.Status != 200 || got.Header["Set-Cookie"] != nil {
			t.Errorf("%s uses the fallback: %s", request, got)
		}
	}
}

func TestActiveCheckScheme(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for _, tt := range []struct{ service, check, want string }{
		{"h2c", "", "HTTP/1.1"}, {"https", "http", "HTTP/1.1"}, {"http", "https", "HTTP/1.1"}, {"http", "h2c", "HTTP/2.0"},
	} {
		var checks atomic.Int32
		health := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet { // not the preface of HTTP/2
				checks.Add(1)
			}
			io.WriteString(w, r.Proto)
		}))

		health.Config.Protocols = new(http.Protocols)
		health.Config.Protocols.SetHTTP1(true)
		health.Config.Protocols.SetUnencryptedHTTP2(tt.check == "h2c")
		if tt.check == "https" {
			health.StartTLS()
		} else {
			health.Start()
		}
		t.Cleanup(health.Close)

		port := health.Listener.Addr().(*net.TCPAddr).Port
		active := fields{"port": port, "interval": "100ms", "expect_body": tt.want}
		if tt.check != "" {
			active["scheme"] = tt.check
		}

		name, up := tt.service+tt.check, harness.NewUpstream(t, "up", harness.HTTP)
		g.Service(name, fields{"tlsSkipVerify": true, "proxy": fields{"health_checks": fields{"active": active}}},
			strings.Replace(up.URL, "http", tt.service, 1))
		g.Eventually(func() error {
			if got := serviceHealth(g, name).Upstreams[0]; checks.Load() < 2 || !got.Healthy {
				return fmt.Errorf("%+v: after %d checks: %+v", tt, checks.Load(), got)
			}
			return nil
		})
	}
}

const (
	setsLanguage = `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Lang", "en") };`
	needsToken   = `export const requestModifier = (ctx) => {
		if (!ctx.request().headers.get("Token")) return new Response("", { status: 401 }) };`
)

func TestLiteralPathsKeepDots(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testLiteralPathsKeepDots)
}

func testLiteralPathsKeepDots(t *testing.T) {
	t.Parallel()
	up, other := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{"literalPaths": true}, up.URL)
	g.Module("auth", needsToken)

	arrives := func(path, want string) {
		t.Helper()
		e := g.Echo(harness.Request{URL: path, Header: http.Header{"Token": {"a"}, "X-Api-Key": {fixture.AdaKey}}})
		if e.Path != want {
			t.Errorf("%s arrives as %s, want %s", path, e.Path, want)
		}
	}

	const key = "/b/./a/../%2e/c"
	for _, f := range []fields{
		nil,
		{"modules": []string{"auth"}},
		{"stripPath": true},
		{"rewrite": "/{*}"},
		fixture.Use(fields{"key-auth": fields{}}),
		fixture.Use(fields{"module": "auth", "guard": true}), fixture.Use(fields{"caddy": "request_body {\nmax_size 1MB\n}"}),
	} {
		g.On("/*", f)
		arrives(key, key)
	}

	for _, f := range []fields{fixture.KeyAuthWhen("path('/private/*')"), fixture.Use(fields{"caddy": "respond /private/* 403"})} {
		g.On("/*", f)
		arrives("/private/../a", "/a")
	}
	g.On("/*", nil)
	g.On("/private/*", fixture.Use(fields{"key-auth": fields{}}))
	g.Route("away", "up", `export const fetchUpstream = () => "`+other.URL+`"`, nil)
	arrives(key, key)
	g.Expect("400 GET /a/../private/b\n401 GET /private/../a\n400 GET /away/a/../b")

	g.Route(
		"hidden",
		"up",
		"",
		fields{"paths": []string{"/*"}, "when": "path('/hidden/*')", "modules": []string{"auth"}},
	)

	arrives("/hidden/../a", "/a")
}

func TestEncodedSlashBesideModule(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testEncodedSlashBesideModule)
}

func testEncodedSlashBesideModule(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	web := harness.NewUpstream(t, "web", harness.HTTP)
	g.Service("web", nil, web.URL)
	g.On("/api/{id}", nil)

	fetches := `export const requestHandler = (ctx) =>
		ctx.request().headers.get("Token") ? fetch("` + web.URL + `") : new Response("", { status: 401 });`
	const responds = `export const requestHandler = () => new Response("", { status: 403 });`
	for name, tt := range map[string]struct {
		path, service, code, header string
		want                        int
	}{
		"request header": {"/*", "web", setsLanguage, "", 200},
		"response header": {"/*", "up", `const name = "v1";
			export async function responseModifier(ctx: any, res) { const h = res.headers; h.set("A", name + ctx.id) }`, "", 200},
		"site without a service": {"/*", "", responds, "", 200},
		"forged header":          {"/*", "web", setsLanguage, " X-Lang=de", 400},
		"blocked path":           {"/api/a/*", "", responds, "", 400},
		"auth, another port":     {"/*", "web", needsToken, "", 400},
		"auth, no service":       {"/*", "", fetches, "", 400},
		"auth, fetchUpstream":    {"/*", "web", needsToken + `export const fetchUpstream = () => "` + web.URL + `"`, "", 400},
		"auth that throws": {"/*", "web", `const user = (ctx) => { throw new Error() };
			export const requestModifier = (ctx) => { ctx.request().headers.set("User", user(ctx)) }`, "", 400},
		"redaction": {"/*", "web", `export const responseModifier = (ctx) => { ctx.upstream().writeJson("") }`, "", 400},
	} {
		g.Route("site", tt.service, tt.code, fields{"paths": []string{tt.path}, "stripPath": false, "public": true})
		if got := g.Send("GET /api/a%2Fb" + tt.header).Status; got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}

	for code, want := range map[string]string{setsLanguage: "200", needsToken: "400"} {
		g.Module("step", code)
		g.Route("site", "web", "", fields{"paths": []string{"/*"}, "use": []fields{{"module": "step"}}})
		g.Expect(want + " GET /api/a%2Fb")
	}
}

func TestEncodedSlashInsidePublicSite(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	api, web := harness.NewUpstream(t, "api", harness.HTTP), harness.NewUpstream(t, "web", harness.HTTP)
	g.Service("up", nil, api.URL)
	g.Service("web", nil, web.URL)
	g.Service("both", nil, web.URL, api.URL+"/v1")
	g.Put("consumer", "ada", fields{})
	g.Put("key", "k", fields{"consumer": "ada", "value": fixture.AdaKey})
	g.On("/api/{id}", fixture.Use(fields{"key-auth": fields{}}))
	g.Module("any", needsToken)
	g.Module("away", needsToken+`export const fetchUpstream = () => "`+api.URL+`"`)

	for name, tt := range map[string]struct {
		site fields
		want int
	}{
		"module":         {nil, 200},
		"step":           {fields{"modules": nil, "use": []fields{{"module": "any"}}}, 200},
		"declared guard": {fields{"modules": nil, "use": []fields{{"module": "any", "guard": true}}}, 400},
		"not public":     {fields{"public": false}, 400},
		"shared address": {fields{"service": "both"}, 400},
		"fetchUpstream":  {fields{"modules": []string{"away"}}, 400},
		"narrower route": {fields{"paths": []string{"/api/a/*"}}, 400},
	} {
		site := fields{"paths": []string{"/*"}, "service": "web", "public": true, "modules": []string{"any"}}
		maps.Copy(site, tt.site)
		g.Put("route", "site", site)
		if got := g.Send("GET /api/a%2Fb X-Api-Key=" + fixture.AdaKey).Status; got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
