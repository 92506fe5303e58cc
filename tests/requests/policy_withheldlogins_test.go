package requests

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// chooseGuarded is a module that sends requests to the service guarded.
const chooseGuarded = `import { service } from "dgate"; export const fetchUpstream = () => service("guarded")`

// hashOfPassword returns the hash of the password "sesame".
func hashOfPassword(t *testing.T) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte("sesame"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

// expectOnOtherRoutes sends a header to upstreams in every way that has no login, and checks what arrives of it.
func expectOnOtherRoutes(g *fixture.Gateway, name, sent, want string) {
	g.T.Helper()
	recorded := make(chan string, 1)
	recorder := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		recorded <- r.Header.Get(name)
	}))
	defer recorder.Close()
	expectRecorded := func(who string) {
		select {
		case got := <-recorded:
			if got != want {
				g.T.Errorf("%s got %s: %q, want %q", who, name, got, want)
			}
		case <-time.After(harness.Patience):
			g.T.Errorf("%s got no request", who)
		}
	}

	g.Service("recorder", nil, recorder.URL)
	g.Route("socket", "recorder", "", nil)
	g.On("/plain", nil)
	g.On("/mirrored", fixture.Use(
		fixture.With("mirror", fields{"to": recorder.URL}),
		fixture.With("key-auth", fields{"key_header": "X-API-Key"}),
	))
	g.Route("hook", "up", `export const requestModifier = () => {}`, fields{"modules": []string{"hook"}})
	g.Route("worker", "", `import { service } from "dgate";
		export default { fetch: (request) => service("up").fetch(request) }`, nil)

	line := name + ": " + sent
	for _, path := range []string{"/plain", "/mirrored", "/hook", "/worker", "/unrouted"} {
		expectUpstreamHeader(g, path, name, want, line, "X-API-Key: "+fixture.AdaKey)
	}
	expectRecorded("the mirror")

	g.Do(requestWith("/socket", line, "Connection: Upgrade", "Upgrade: websocket"))
	expectRecorded("the upstream of a WebSocket")
}

func TestLoginCookiesReachNoOtherUpstream(t *testing.T) {
	t.Parallel()
	provider := openid.New(t)
	g := fixture.StartWithKey(t, siteWith(fmt.Sprintf(`route {
		dgate {
			fallthrough
		}
		dgate_oidc /site {
			issuer %s
			client_id shop
			client_secret %q
		}
		reverse_proxy {$UP}
	}`, provider.URL, openid.ClientSecret)))
	g.Put("secret", "login", fields{"data": openid.ClientSecret})
	login := fields{"issuer": provider.URL, "client_id": "shop", "secret": "login"}
	g.On("/private /oauth2/*", fixture.Use(fixture.With("oidc", login)))

	jar, _ := cookiejar.New(nil)
	user := &loginUser{http.Client{Jar: jar, Timeout: harness.Patience}}
	user.send(t, http.MethodGet, g.Site+"/private", "")
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, g.Site, http.NoBody)
	session := jar.Cookies(request.URL)[0]

	others := "theme=dark; " + session.Name + "x=mine"
	sent := session.String() + "; " + others
	expectOnOtherRoutes(g, "Cookie", sent, others)
	for _, suffix := range []string{".1", ".2", ".out", ".shop.test.out", ".login.abc", ".pending.abc"} {
		expectUpstreamHeader(g, "/plain", "Cookie", "", "Cookie: "+session.Name+suffix+"=x")
	}
	expectUpstreamHeader(g, "/plain", "Cookie", session.Name+".sig=mine", "Cookie: "+session.Name+".sig=mine")

	// The session still admits the user wherever its login runs.
	g.Service("guarded", fixture.Use(fixture.With("oidc", login)), harness.NewUpstream(t, "guarded", harness.HTTP).URL)
	g.Route("step", "up", chooseGuarded, nil)
	g.Route("final", "up", chooseGuarded, fields{"modules": []string{"final"}})
	g.On("/skipped", fixture.Use(fields{"oidc": login, "when": "method('POST')"}))
	for _, path := range []string{"/private", "/step", "/final", "/skipped", "/site", "/PRIVATE"} {
		expectUpstreamHeader(g, path, "Cookie", others, "Cookie: "+sent)
	}
}

func TestLoginCookiesAreWithheldOnAllHosts(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "login", fields{"data": openid.ClientSecret})
	issuer := openid.New(t).URL
	g.On("/plain", nil)
	for cookie, domain := range map[string]string{"own": "", "shared": ".Shop.test"} {
		login := fields{
			"issuer": issuer, "client_id": "shop", "secret": "login", "cookie": cookie, "cookie_domain": domain,
		}
		g.On("/"+cookie, fields{"hosts": []string{"admin.shop.test"}, "use": []fields{{"oidc": login}}})
	}

	// A user can log in on any host on which an open route leads to a guarded path.
	for _, host := range []string{"Admin.shop.test:8080", "blog.shop.test", "other.test"} {
		expectUpstreamHeader(g, "/plain", "Cookie", "theme=dark", "Host: "+host, "Cookie: own=1; theme=dark; shared=2")
	}
}

func TestPasswordsReachNoOtherUpstream(t *testing.T) {
	t.Parallel()
	hash := hashOfPassword(t)
	ada, eve := fixture.BasicLogin("ada:sesame"), fixture.BasicLogin("eve:sesame")
	g := fixture.StartWithKey(t, siteWith(`request_header /sitesets Authorization "`+ada+`"
	route {
		dgate {
			fallthrough
		}
		basic_auth /sitechecks {
			ada `+hash+`
		}
		reverse_proxy {$UP}
	}`))
	g.On("/staff", fixture.Use(basicAuth("staff")))
	expectOnOtherRoutes(g, "Authorization", ada, ada) // without the secret, nobody is listed

	g.Put("secret", "staff", fields{"data": "ada:" + hash})
	expectOnOtherRoutes(g, "Authorization", ada, "")
	for sent, want := range map[string]string{
		eve: eve, "Bearer token": "Bearer token", "Basic !": "Basic !",
		fixture.BasicLogin("ada:mistyped"): "", strings.Replace(ada, "Basic", "basic", 1): "",
	} {
		expectUpstreamHeader(g, "/plain", "Authorization", want, "Authorization: "+sent)
	}
	expectUpstreamHeader(g, "/plain", "Authorization", eve, "Authorization: "+eve, "Authorization: "+ada)

	// Whoever checks the password gets it, and a login that the gateway sets for an upstream stays.
	forward := fixture.With("basic-auth", fields{"secret": "staff", "forward": true})
	g.Service("guarded", fixture.Use(forward), harness.NewUpstream(t, "guarded", harness.HTTP).URL)
	g.On("/forward", fixture.Use(forward))
	g.Route("step", "up", chooseGuarded, nil)
	g.Route("final", "up", chooseGuarded, fields{"modules": []string{"final"}})
	g.On("/sets", fixture.Use(fixture.With("headers", fields{"request_set": fields{"Authorization": ada}})))
	g.On("/sitesets", nil)
	for _, path := range []string{"/forward", "/step", "/final", "/sets", "/sitesets", "/sitechecks"} {
		expectUpstreamHeader(g, path, "Authorization", ada, "Authorization: "+ada)
	}

	g.On("/caddy", fixture.Use(fields{"caddy": "basic_auth {\nada " + hash + "\n}"}))
	g.On("/skipped", fixture.Use(fields{"basic-auth": forward["basic-auth"], "when": "method('POST')"}))
	g.Module("login", `export const authenticate = (ctx) =>
		ctx.request().headers.has("Authorization") && { sub: "ada" }`)
	g.On("/module", fixture.Use(fixture.With("authenticate", fields{"module": "login"})))
	for _, path := range []string{"/staff", "/STAFF", "/caddy", "/skipped", "/module"} {
		expectUpstreamHeader(g, path, "Authorization", "", "Authorization: "+ada)
	}
}

func TestPasswordsAreWithheldOnlyOnTheirHosts(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "staff", fields{"data": "admin:" + hashOfPassword(t)})
	g.On("/staff", fields{"hosts": []string{"shop.test", "*.shop.test"}, "use": []fields{basicAuth("staff")}})
	g.On("/plain", nil)

	admin := fixture.BasicLogin("admin:sesame")
	for host, want := range map[string]string{"shop.test": "", "eu.shop.test": "", "registry.test": admin} {
		expectUpstreamHeader(g, "/plain", "Authorization", want, "Host: "+host, "Authorization: "+admin)
	}
}

func TestPasswordsAreWithheldWhereOpenRoutesAskForThem(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "staff", fields{"data": "admin:" + hashOfPassword(t)})
	g.Service("registry", nil, harness.NewUpstream(t, "registry", harness.HTTP).URL)
	route := func(name, path, service string, more fields) {
		more["paths"], more["service"] = []string{path}, service
		g.Put("route", name, more)
	}
	route("staff", "/staff/*", "up", fields{"hosts": []string{"admin.test"}, "use": []fields{basicAuth("staff")}})
	route("registry", "/*", "registry", fields{"hosts": []string{"registry.test"}})

	admin := fixture.BasicLogin("admin:sesame")
	expect := func(host, path, want string) {
		t.Helper()
		expectUpstreamHeader(g, path, "Authorization", want, "Host: "+host, "Authorization: "+admin)
	}

	// None of these leads to the guarded paths.
	route("blog", "/blog/*", "up", fields{})
	route("rest", "/*", "registry", fields{})
	expect("www.test", "/blog/post", admin)

	route("files", "/files/*", "up", fields{"stripPath": true})
	if got := g.Send("GET /files/staff/list Host=www.test"); got.Status != http.StatusUnauthorized {
		t.Fatalf("the guarded path through an open route: got %s, want 401", got)
	}
	for _, path := range []string{"/files/staff/list", "/blog/post", "/other"} {
		expect("www.test", path, "")
	}
	expect("registry.test", "/files/staff/list", admin) // its own route gets all requests
}
