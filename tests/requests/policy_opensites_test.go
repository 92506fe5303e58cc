package requests

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// These tests let real requests decide whether a site is open, and expect a warning and a note exactly then.

// firewall is a plugin that admits only the office.
type firewall struct{}

func init() {
	caddy.RegisterModule(firewall{})
	for _, directive := range []string{"early_firewall", "late_firewall"} {
		httpcaddyfile.RegisterHandlerDirective(
			directive,
			func(httpcaddyfile.Helper) (caddyhttp.MiddlewareHandler, error) {
				return firewall{}, nil
			},
		)
	}
}

func (firewall) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.firewall", New: func() caddy.Module { return new(firewall) }}
}

func (firewall) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !strings.HasPrefix(r.Header.Get("X-Forwarded-For"), "10.") {
		return caddyhttp.Error(http.StatusForbidden, nil)
	}
	return next.ServeHTTP(w, r)
}

// openSites is a gateway with a site for each case, under its name as the host.
type openSites struct {
	*fixture.Gateway
	app   *harness.Upstream
	audit string
}

// startOpenSites starts sites whose lines end with a semicolon, and applies resources from a file. In both, APP and
// OTHER are the addresses of two upstreams. @office and @outside match by X-Forwarded-For.
func startOpenSites(t *testing.T, globalOptions string, sites map[string]string, resources string) *openSites {
	t.Helper()
	app, other := harness.NewUpstream(t, "app", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	addresses := strings.NewReplacer(
		"PORT_OF_APP",
		app.URL[len("http://127.0.0.1"):],
		"APP",
		app.URL,
		"OTHER",
		other.URL,
	)

	text := `{ admin {$ADMIN_ADDR}; default_bind 127.0.0.1; servers { trusted_proxies static 127.0.0.1 }
		dgate { storage memory; resources resources.yaml };` + globalOptions + ` };`
	for name, site := range sites {
		text += fmt.Sprintf(
			"http://%s:{$SITE_PORT} { @office client_ip 10.0.0.0/8; @outside not client_ip 10.0.0.0/8; %s };",
			name,
			site,
		)
	}

	c := harness.New(t, strings.NewReplacer(";", "\n", "{ ", "{\n", " }", "\n}").Replace(addresses.Replace(text)))
	fixture.WriteFile(t, c, "resources.yaml", addresses.Replace(resources))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.AwaitLog("serving initial configuration"); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	return &openSites{g, app, g.CLI("audit")}
}

// reachesApp reports whether a request from outside, as for [fixture.Gateway.Send], gets to the upstream APP.
func (g *openSites) reachesApp(host, request string) bool {
	before := g.app.Requests()
	g.Send(request + " Host=" + host)
	return g.app.Requests() > before
}

// expectReport checks whether both the log and audit have a line of a rule that matches an expression.
func (g *openSites) expectReport(want bool, rule, expression string) {
	g.T.Helper()
	line := regexp.MustCompile(expression + `.*\b` + rule + `\b`)
	if logged, noted := line.MatchString(g.Log()), line.MatchString(g.audit); logged != want || noted != want {
		g.T.Errorf("%s for %q: in the log: %t, in audit: %t, want %t", rule, expression, logged, noted, want)
	}
}

const publicApp = `
services: [{name: app, urls: ["APP"]}]
routes: [{name: app, paths: [/*], service: app, public: true}]
`

func TestRulesAfterDGate(t *testing.T) {
	t.Parallel()
	const (
		api      = "handle /api/* { dgate };"
		login    = "forward_auth OTHER { uri /verify?status=401 };"
		fallThru = "dgate { fallthrough };"
	)

	// request is one that the site's rule was written for. Without a rule, it is one for the rest of the site.
	tests := map[string]struct {
		site, request string
		skipped       bool
	}{
		"handle":        {api + "error @outside 403", "GET /api/a", true},
		"route":         {"route { dgate }; respond @outside go-away", "GET /a", true},
		"path":          {"handle { dgate }; respond /metrics 404", "GET /metrics", true},
		"suffix":        {api + "@env path *.env; respond @env 403", "GET /api/.env", true},
		"expression":    {api + `@dot path_regexp /\.; respond @dot 403`, "GET /api/.git", true},
		"allow-list":    {"handle { dgate }; @other not path /api/*; respond @other 404", "GET /admin", true},
		"method":        {api + "@write method DELETE; respond @write 405", "DELETE /api/a", true},
		"stripped":      {"handle_path /api/* { handle /v1/* { dgate } }; error @outside 403", "GET /api/v1/a", true},
		"later-block":   {api + "handle @outside { respond 403 }", "GET /api/a", true},
		"later-login":   {"route { dgate;" + login + " }", "GET /a", true},
		"falls-through": {"handle { " + fallThru + " }; error @outside 403; reverse_proxy OTHER", "GET /a", true},

		"copied": {
			"error @outside 403; handle /api/* { error @outside 403; dgate }; reverse_proxy OTHER",
			"GET /api/a",
			false,
		},
		"copied-login": {
			"handle /api/* { " + login + " dgate }; route { " + login + " reverse_proxy OTHER }",
			"GET /api/a",
			false,
		},
		"in-place":      {"dgate /api/*; error @outside 403;", "GET /api/a", false},
		"earlier-login": {api + login, "GET /api/a", false},
		"inside":        {"handle /api/* { dgate; error @outside 403 }", "GET /api/a", false},
		"earlier-block": {"handle @outside { respond 403 };" + api, "GET /api/a", false},
		"other-path":    {api + "respond /health ok", "GET /health", false},
		"not-api":       {api + "@other not path /api/*; respond @other 404", "GET /a", false},
		"not-found":     {api + "respond 404", "GET /a", false},
		"wider":         {"handle /api/v1/* { dgate }; respond /api/* 410", "GET /api/v0/a", false},
		"last-block":    {api + "handle { respond 404 }", "GET /a", false},
		"other-block":   {api + "handle { error @outside 403;" + login + " reverse_proxy OTHER }", "GET /a", false},
		"rewritten":     {"handle_path /api/* { dgate }; respond /health ok", "GET /health", false},
		"by-expression": {"@api path_regexp ^/api/; handle @api { dgate }; respond /health ok", "GET /health", false},
		"php":           {api + "php_fastcgi 127.0.0.1:1; file_server", "GET /a", false},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = tt.site
	}

	g := startOpenSites(t, "", sites, publicApp)
	for name, tt := range tests {
		if skipped := g.reachesApp(name, tt.request); skipped != tt.skipped {
			t.Errorf("%s: the request reaches the application: %t", name, skipped)
		}
		g.expectReport(tt.skipped, "rule-after-dgate", "site "+name+",")
		g.expectReport(false, "hidden-proxy", "site "+name+",")
	}
}

func TestRulesOfReplacedProxies(t *testing.T) {
	t.Parallel()
	const (
		api       = "handle /api/* { dgate };"
		login     = "forward_auth OTHER { uri /verify?status=401 };"
		protected = "handle { " + login + " reverse_proxy APP }"
	)

	// Without dgate, each site keeps the request from the application.
	tests := map[string]struct {
		site    string
		skipped bool
	}{
		"login":        {api + protected, true},
		"stripped":     {"handle_path /api/* { dgate };" + protected, true},
		"by-address":   {api + "handle @office { reverse_proxy APP }; handle { respond 403 }", true},
		"own-matcher":  {"dgate /api/*; reverse_proxy @office APP", true},
		"crawlers":     {"handle /api/* { @bot header User-Agent bot; abort @bot; dgate };" + protected, true},
		"copied":       {"handle /api/* { " + login + " dgate };" + protected, false},
		"same-block":   {"handle { " + login + " dgate /api/*; reverse_proxy APP }", false},
		"same-matcher": {"@api { path /api/*; client_ip 10.0.0.0/8 }; dgate @api; reverse_proxy @office APP", false},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", singleSite(tt.site), publicApp)

			if skipped := g.reachesApp("site", "GET /api/a"); skipped != tt.skipped {
				t.Errorf("the request reaches the application: %t", skipped)
			}
			g.expectReport(tt.skipped, "rule-after-dgate", "the reverse_proxy to service app has")
		})
	}

	t.Run("declared as open", func(t *testing.T) {
		t.Parallel()
		site := api + "@rest not path /api/*; handle @rest { " + login + " reverse_proxy APP }"
		startOpenSites(t, "", singleSite(site), publicApp).expectReport(false, "rule-after-dgate", "")
	})
}

func TestPluginsAfterDGate(t *testing.T) {
	t.Parallel()
	const order = "order late_firewall before reverse_proxy; order early_firewall before dgate"
	tests := map[string]struct {
		site    string
		skipped bool
	}{
		"order":       {"late_firewall; dgate", true},
		"matcher":     {"late_firewall; dgate /api/*; reverse_proxy OTHER", true},
		"handle":      {"early_firewall; handle /api/* { dgate }", true},
		"corrected":   {"early_firewall; dgate", false},
		"inside":      {"handle /api/* { early_firewall; dgate }", false},
		"other-block": {"handle /other/* { dgate }; handle { late_firewall }", false},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = tt.site
	}

	g := startOpenSites(t, order, sites, publicApp)
	for name, tt := range tests {
		if skipped := g.reachesApp(name, "GET /api/a"); skipped != tt.skipped {
			t.Errorf("%s: the request reaches the application: %t", name, skipped)
		}
		g.expectReport(tt.skipped, "rule-after-dgate", "site "+name+", dgate runs before the plugin firewall")
	}
}

func TestHiddenProxies(t *testing.T) {
	t.Parallel()
	// request is one that the proxy to OTHER was written for.
	tests := map[string]struct {
		site, request string
		hidden        bool
	}{
		"last":      {"reverse_proxy /live/* OTHER; dgate", "GET /live/a", true},
		"nested":    {"reverse_proxy /api/live/* OTHER; dgate /api/*", "GET /api/live/a", true},
		"by-header": {"@beta header X-Beta 1; reverse_proxy @beta OTHER; dgate", "GET /a X-Beta=1", true},
		"left-over": {"reverse_proxy OTHER; dgate", "GET /a", true},

		"excluded":   {"reverse_proxy /live/* OTHER; @rest not path /live/*; dgate @rest", "GET /live/a", false},
		"other-path": {"reverse_proxy /live/* OTHER; dgate /api/*", "GET /live/a", false},
		"rest":       {"reverse_proxy OTHER; dgate /api/*", "GET /a", false},
		"blocks":     {"handle /live/* { reverse_proxy OTHER }; handle { dgate }", "GET /live/a", false},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = tt.site
	}

	g := startOpenSites(t, "", sites, publicApp)
	for name, tt := range tests {
		if hidden := g.reachesApp(name, tt.request); hidden != tt.hidden {
			t.Errorf("%s: the request reaches the wrong application: %t", name, hidden)
		}
		g.expectReport(tt.hidden, "hidden-proxy", "site "+name+",")
	}
}

func TestUnguardedProxies(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	const (
		api      = "paths: [/api/*]"
		rest     = "handle { reverse_proxy APP };"
		fallThru = "dgate { fallthrough }; reverse_proxy APP"
	)

	// request has no key. It is for the route, or for one of its paths at the application.
	tests := map[string]struct {
		sites   map[string]string
		route   string
		request string
		open    bool
	}{
		"block within the route": {
			singleSite("dgate; handle /api/* { reverse_proxy APP }"),
			"paths: [/*]",
			"GET /api/a",
			true,
		},
		"block by header": {
			singleSite("@ws header X-Upgrade 1; handle @ws { reverse_proxy APP }; handle { dgate }"), api,
			"GET /api/a X-Upgrade=1", true,
		},
		"block with not": {
			singleSite("@app not path /static/*; handle @app { reverse_proxy APP }; dgate"),
			api,
			"GET /api/a",
			true,
		},
		"block by address": {singleSite("handle @outside { reverse_proxy APP }; dgate"), api, "GET /api/a", true},
		"dgate in one block": {
			singleSite("handle /v2/* { dgate };" + rest),
			"paths: [/v2/*, /api/*]",
			"GET /api/a",
			true,
		},
		"other spelling": {
			singleSite("dgate /v2/*; reverse_proxy localhostPORT_OF_APP"),
			api,
			"GET /api/a",
			true,
		},
		"stripped, then fallthrough": {singleSite("handle_path /api/* { " + fallThru + " }"), api, "GET /api/a", true},
		"second prefix": {
			singleSite(
				"handle /api/* { dgate }; handle_path /old/* { reverse_proxy APP }",
			),
			api,
			"GET /old/api/a",
			false,
		},
		"route strips its path": {
			singleSite("handle /api/* { dgate };" + rest),
			api + ", stripPath: true",
			"GET /a",
			true,
		},
		"route of another host": {singleSite(fallThru), api + ", hosts: [shop]", "GET /api/a", true},
		"second site": {
			map[string]string{"shop": "dgate", "site": "reverse_proxy APP"},
			api,
			"GET /api/a",
			true,
		},
		"site that rejects only crawlers": {
			map[string]string{"shop": "dgate", "site": "@bot header User-Agent bot; abort @bot; reverse_proxy APP"},
			api,
			"GET /api/a", true,
		},

		"proxy by header, excluded": {
			singleSite(
				"@ws header X-Upgrade 1; reverse_proxy @ws OTHER; @api { path /api/*; not header X-Upgrade 1 };" +
					"dgate @api; reverse_proxy APP",
			),
			api,
			"GET /api/a X-Upgrade=1",
			false,
		},
		"rest of the site": {singleSite("handle /api/* { dgate };" + rest), api, "GET /api/a", false},
		"matcher": {
			singleSite("dgate /api/*; reverse_proxy APP"),
			"paths: ['/api/{id}']",
			"GET /api/a",
			false,
		},
		"expression": {
			singleSite("@api path_regexp ^/api/; dgate @api; reverse_proxy APP"),
			api,
			"GET /api/a",
			false,
		},
		"fallthrough":       {singleSite(fallThru), api + ", hosts: [site]", "GET /api/a", false},
		"other paths":       {singleSite("handle /static/* { reverse_proxy APP }; dgate"), api, "GET /api/a", false},
		"other application": {singleSite("dgate /v2/*; reverse_proxy OTHER"), api, "GET /api/a", false},
		"site with its own rule": {
			map[string]string{
				"shop": "dgate",
				"site": "error @outside 403; reverse_proxy APP",
			},
			api,
			"GET /api/a",
			false,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", tt.sites, `
services: [{name: app, urls: ["APP"]}]
routes: [{name: api, service: app, use: [key-auth: {}], `+tt.route+`}]
`)

			if open := g.reachesApp("site", tt.request); open != tt.open {
				t.Errorf("the request reaches the application: %t", open)
			}
			g.expectReport(tt.open, "unguarded-proxy", `site \w+ also reaches service app`)
			if tt.open {
				g.WantText("audit", g.audit, "guarded ", "note: route default/api: ")
			}
		})
	}
}

func TestProxyOnAnotherPort(t *testing.T) {
	t.Parallel()
	g := startOpenSites(t, "", singleSite("dgate }; http://:{$HTTP_PORT} { reverse_proxy APP"), `
services: [{name: app, urls: ["APP"]}]
routes: [{name: api, paths: [/api/*], service: app, use: [key-auth: {}]}]
`)
	g.expectReport(true, "unguarded-proxy", "also reaches service app")
}

func TestPublicRouteExcusesProxy(t *testing.T) {
	t.Parallel()
	const site = "handle /live/* { reverse_proxy APP }; handle { dgate }"
	for live, reported := range map[string]bool{"": false, "methods: [GET],": true} {
		g := startOpenSites(t, "", singleSite(site), `
services: [{name: app, urls: ["APP"]}]
routes:
  - {name: api, paths: [/*], service: app, use: [key-auth: {}]}
  - {name: live, paths: [/live/*], `+live+` service: app, public: true}
`)
		g.expectReport(reported, "unguarded-proxy", `as for /live/\*`)
	}
}

// singleSite returns a single site, whose host is site.
func singleSite(site string) map[string]string { return map[string]string{"site": site} }

func TestRoutesSharedBySites(t *testing.T) {
	t.Parallel()
	const (
		login  = "forward_auth OTHER { uri /verify?status=401 }; dgate"
		partly = "forward_auth /payroll/all/* OTHER { uri /verify?status=401 }; dgate"
		public = "public: true"
	)

	tests := map[string]struct {
		staff, shop, route, more string
		reported                 bool
	}{
		"login": {staff: login, shop: "dgate", route: public, reported: true},
		"address rule": {
			staff:    "error @outside 403; dgate",
			shop:     "handle /pay* { dgate }",
			route:    public,
			reported: true,
		},
		"matcher": {staff: "dgate @office", shop: "dgate", route: public, reported: true},
		"crawlers": {
			staff:    login,
			shop:     "@bot header User-Agent bot; abort @bot; dgate",
			route:    public,
			reported: true,
		},

		"same rule for a part": {staff: partly, shop: partly, route: public},
		"hosts":                {staff: login, shop: "dgate", route: public + ", hosts: [staff]"},
		"guard":                {staff: login, shop: "dgate", route: "use: [key-auth: {}]"},
		"both have one":        {staff: login, shop: "error @outside 403; dgate", route: public},
		"other paths":          {staff: login, shop: "dgate /books/*", route: public},
		"own namespace":        {staff: login, shop: "dgate { namespace shop }", route: public},
		"domain": {
			staff: login, shop: "dgate", route: public,
			more: `namespaces: [name: shop]
domains: [{name: shop, namespace: shop, patterns: [shop], tls: "off"}]`,
		},
		"login elsewhere": {staff: "handle /admin/* { " + login + " }; handle { dgate }", shop: "dgate", route: public},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", map[string]string{"staff": tt.staff, "shop": tt.shop}, `
services: [{name: app, urls: ["APP"]}]
routes: [{name: payroll, paths: [/payroll/*], service: app, `+tt.route+`}]
`+tt.more)

			avoided := g.reachesApp("shop", "GET /payroll/a") && !g.reachesApp("staff", "GET /payroll/a")
			if avoided != tt.reported {
				t.Errorf("the shop lets a request avoid the rule: %t", avoided)
			}
			g.expectReport(tt.reported, "shared-by-sites", "the site staff has .*, but shop serves")
		})
	}
}
