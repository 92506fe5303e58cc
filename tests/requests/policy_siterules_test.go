package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startSites serves each site under its name as the host. In them, @office and @outside match by X-Forwarded-For, and a
// semicolon ends a line. APP is an upstream whose path /verify admits only the office.
func startSites(t *testing.T, sites map[string]string) *fixture.Gateway {
	t.Helper()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/verify" && !strings.HasPrefix(r.Header.Get("X-Forwarded-For"), "10.") {
			w.WriteHeader(http.StatusForbidden)
		}
		w.Header().Set("Cache-Control", "public, max-age=3600")
	}))
	t.Cleanup(app.Close)
	var text strings.Builder
	text.WriteString(`{ admin {$ADMIN_ADDR}; default_bind 127.0.0.1; servers { trusted_proxies static 127.0.0.1 }
		dgate { storage memory } }
		&(rule) { @other not client_ip 10.0.0.0/8; error @other 403 }
		&(cache) { dgate_cache };`)

	for name, site := range sites {
		fmt.Fprintf(&text, "http://%s:{$SITE_PORT} { @office client_ip 10.0.0.0/8;", name)
		fmt.Fprintf(&text, "@outside not client_ip 10.0.0.0/8; %s };", site)
	}
	c := harness.New(t, strings.NewReplacer("APP", app.URL, ";", "\n", "{ ", "{\n", " }", "\n}").Replace(text.String()))
	fixture.WriteFile(t, c, "app.js", `export const requestHandler = () => new Response("secret")`)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	return &fixture.Gateway{Caddy: c, T: t}
}

func TestSiteCacheKeepsToLaterRules(t *testing.T) {
	t.Parallel()
	const cached = "dgate_cache; reverse_proxy APP;"
	cases := map[string]struct {
		site    string
		hit     bool // for the office
		outside int
	}{
		"error":      {cached + "error @outside 403", false, 403},
		"respond":    {cached + "respond @outside 403", false, 403},
		"handle":     {"dgate_cache; handle @office { reverse_proxy APP }; handle { error 403 }", false, 403},
		"header":     {cached + "@bad not header X-Forwarded-For 10.*; error @bad 403", false, 403},
		"expression": {cached + "@bad `{client_ip} != '10.0.0.1'`; error @bad 403", false, 403},
		"login":      {cached + "handle { forward_auth APP { uri /verify } }", false, 403},
		"invoked":    {cached + "invoke rule", false, 403},
		"named":      {"invoke cache; error @outside 403; reverse_proxy APP", false, 403},
		"outer":      {"handle { dgate_cache }; error @outside 403; reverse_proxy APP", false, 403},
		"path":       {cached + "handle /a/* { error @outside 403 }", false, 403},
		"rewritten":  {cached + "handle_path /a/* { handle /page { error @outside 403 } }", false, 403},

		"ordered":    {"route { error @outside 403;" + cached + " }", true, 403},
		"policy":     {cached + "dgate_ip { allow 10.0.0.0/8 }", true, 403},
		"other-path": {cached + "handle /b/* { error @outside 403 }", true, 200},
		"sibling":    {"handle /a/* { dgate_cache }; handle { error @outside 403 }; reverse_proxy APP", true, 200},
		"unreached":  {"handle { " + cached + " }; error @outside 403", true, 200},
		"by-url":     {cached + "@old `path('/old') || {query.v} == '1'`; error @old 410", true, 200},
	}

	sites := map[string]string{}
	for name, tt := range cases {
		sites[name] = tt.site
	}
	g := startSites(t, sites)

	for name, tt := range cases {
		get := "GET /a/page Host=" + name + " X-Forwarded-For="
		g.Expect("200 " + get + "10.0.0.1")
		if got := g.Send(get + "10.0.0.1"); strings.Contains(got.Header.Get("Cache-Status"), "hit") != tt.hit {
			t.Errorf("%s: want a hit: %t, got %s", name, tt.hit, got)
		}
		g.Expect(fmt.Sprint(tt.outside, " ", get, "192.0.2.1"))
	}

	if err := g.AwaitLog(`dgate_cache runs before the matcher client_ip.*route block.*"respond"`); err != nil {
		t.Error(err)
	}
}

func TestWarningOfSkippedSiteRules(t *testing.T) {
	t.Parallel()
	sites := map[string]string{
		"warn-handle": "handle /api/* { error @outside 403 }; dgate_js app.js",
		"warn-login":  "handle { forward_auth APP { uri /verify } }; dgate_js app.js",
		"warn-script": "error @outside 403; dgate_js app.js",

		"ordered":       "route { error @outside 403; dgate_js app.js }",
		"policy":        "dgate_ip { allow 10.0.0.0/8 }; dgate_js app.js",
		"sibling":       "handle /js/* { dgate_js app.js }; handle { error @outside 403 }",
		"script-header": "@beta header X-Beta 1; reverse_proxy @beta APP; dgate_js app.js",
	}

	g := startSites(t, sites)
	if err := g.AwaitLog("serving initial configuration"); err != nil {
		t.Fatal(err)
	}
	for name := range sites {
		warned := regexp.MustCompile(`does not protect it.*"` + name + `".*skipped-site-rule`).MatchString(g.Log())
		if warned != strings.HasPrefix(name, "warn-") {
			t.Errorf("%s: warned: %t", name, warned)
		}
	}

	// Both remedies that the warning names work.
	for _, host := range []string{"ordered", "policy"} {
		g.Expect(fmt.Sprintf("403 GET / Host=%s\n200 GET / Host=%[1]s X-Forwarded-For=10.0.0.1", host))
	}
}

// audit has a note exactly if a guarded route is open on its site. The log has a warning if all routes are.
func TestWarningOfUnreachableDirective(t *testing.T) {
	t.Parallel()
	const app, static = "handle { reverse_proxy APP };", "handle /static/* { respond file };"
	sites := map[string]string{
		"open-handle":  "dgate;" + app,
		"open-group":   "dgate;" + static + app,
		"open-matcher": "dgate /api/*;" + app,
		"open-nested":  "handle /api/* { dgate; respond ok };" + app,
		"open-route":   "dgate; route { " + static + app + " }",

		"part-block":   "dgate; handle /api/* { reverse_proxy APP }",
		"part-sibling": "handle_path /api/* { reverse_proxy APP }; handle { dgate }",

		"office":  "dgate; handle @office { respond 403 }",
		"plain":   "dgate; reverse_proxy APP",
		"static":  "dgate;" + static,
		"own":     "handle /api/* { dgate };" + app,
		"inside":  "handle { dgate; reverse_proxy APP }",
		"ordered": "route { dgate;" + app + " }",
		"passing": "dgate; handle /api/* { header X-A b };" + app,
		"login":   "dgate; forward_auth APP { uri /other }",
	}

	g := startSites(t, sites)
	for name := range sites {
		use := []fields{{"key-auth": fields{}}}
		g.Put("route", name, fields{"hosts": []string{name}, "paths": []string{"/api/*"}, "use": use})
	}

	notes := g.CLI("audit")
	if err := g.AwaitLog("serving initial configuration"); err != nil {
		t.Fatal(err)
	}
	for name := range sites {
		warned := regexp.MustCompile(`"` + name + ` .*unreachable-directive`).MatchString(g.Log())
		open := g.Send("GET /api/a Host="+name).Status != http.StatusUnauthorized
		noted := strings.Contains(notes, "default/"+name+": a site responds")

		if want := strings.HasPrefix(name, "open-"); warned != want {
			t.Errorf("%s: the log warns of unreachable-directive: %t, want %t", name, warned, want)
		}
		if noted != open {
			t.Errorf("%s: audit notes an open route: %t, want %t, as a request showed", name, noted, open)
		}
		if want := strings.Contains(name, "-"); open != want {
			t.Errorf("%s: a request without a key avoids the guard: %t, want %t", name, open, want)
		}
	}
}
