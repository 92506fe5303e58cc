package requests

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// guardedApp returns resources with a route to APP for paths, which needs an API key.
func guardedApp(paths string) string {
	return `
services: [{name: app, urls: ["APP"], identityHeaders: {X-User: sub}}]
routes: [{name: api, paths: [` + paths + `], service: app, use: [key-auth: {}]}]
`
}

// visit sends a request, as for [fixture.Gateway.Send], to the site of a host.
func (g *openSites) visit(host, request string) *harness.Answer {
	return g.Send(request + " Host=" + host)
}

// echoOf returns the request that an upstream has received. It fails the test if there is none.
func (g *openSites) echoOf(host, request string) harness.Echo {
	g.T.Helper()
	resp := g.visit(host, request)
	if resp.Status != http.StatusOK {
		g.T.Fatalf("%s on the site %s: got %s, want 200", request, host, resp)
	}
	return g.decodeEcho(resp)
}

func (g *openSites) decodeEcho(resp *harness.Answer) (echo harness.Echo) {
	g.T.Helper()
	if err := json.Unmarshal([]byte(resp.Body), &echo); err != nil {
		g.T.Fatalf("got %s, want the echo of an upstream", resp)
	}
	return echo
}

// sitesWithOwnProxy give /api/* to dgate, and the rest to a proxy to the same application.
var sitesWithOwnProxy = map[string]string{
	"matcher":     "dgate /api/*; reverse_proxy APP",
	"named":       "@api { path /api/*; not path /api/live/* }; dgate @api; reverse_proxy APP",
	"regexp":      "@api path_regexp ^/api(/|$); dgate @api; reverse_proxy APP",
	"handle":      "handle /api/* { dgate }; handle { reverse_proxy APP }",
	"route":       "route { dgate /api/*; reverse_proxy APP }",
	"route-apart": "route /api/* { dgate }; reverse_proxy APP",
	"other-name":  "dgate /api/*; reverse_proxy localhostPORT_OF_APP",
	"recipe":      "request_header -X-User; dgate /api/*; dgate { fallthrough }; reverse_proxy APP",
}

func TestSiteProxyIsNoWayAroundGuard(t *testing.T) {
	t.Parallel()
	spellings := []string{
		"/api", "/API/orders", "/api;v=1/orders", "/api/graphql/../../x", "/api/%2e%2e/x", "/api/a/..%2F..%2Fx",
		"/api//../orders", `/api\orders`, "/;/api/orders",
	}

	// With the pattern /*, only the site's matcher knows which paths are guarded.
	for _, pattern := range []string{"/api/*", "/*"} {
		t.Run(pattern, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", sitesWithOwnProxy, guardedApp(pattern))
			key := g.Consumer("ada")

			for host := range sitesWithOwnProxy {
				for _, path := range spellings {
					for _, method := range []string{"GET", "POST"} {
						resp := g.visit(host, method+" "+path)
						if resp.Status != http.StatusOK {
							continue
						}
						if got := g.decodeEcho(resp).Path; strings.Contains(strings.ToLower(got), "api") {
							t.Errorf("%s: %s %s reached %s without a key", host, method, path, got)
						}
					}
				}

				// A client with a key may use another spelling.
				if got := g.visit(host, "GET /api;v=1/orders X-API-Key="+key); got.Status != http.StatusOK {
					t.Errorf("%s: another spelling with a key: got %s, want 200", host, got)
				}
				if host == "recipe" && pattern == "/*" { // nothing falls through
					continue
				}
				for _, path := range []string{"/", "/about", "/About/", "/apiary", "/a;b/c%2Fd", "/a//b"} {
					if got := g.echoOf(host, "GET "+path+" X-User=root").Headers["X-User"]; got != "" {
						t.Errorf("%s: GET %s passed on the client's X-User %q", host, path, got)
					}
				}
			}
		})
	}
}

// Because of their hosts, an open route takes the plain path from a guarded one. The path's other spellings have no
// route, and must not get to the application without that guard.
func TestSiteProxyIsNoWayAroundHiddenGuard(t *testing.T) {
	t.Parallel()
	sites := map[string]string{
		"matcher": "dgate /api/*; reverse_proxy APP",
		"rest":    "route { dgate { fallthrough }; reverse_proxy APP }",
	}
	spellings := []string{
		"//api/admin/x", "/api%2Fadmin/x", "/api;v=1/admin/x", `/api\admin/x`, "/API/admin/x", "//API/admin/x",
		"/x/../api/admin/x", "/./api/admin/x",
	}

	for name, routes := range map[string]struct{ open, guarded string }{
		"open route has hosts":    {open: "service: app, hosts: [matcher, rest]"},
		"and another application": {open: "service: other, hosts: [matcher, rest]"},
		"and strips its prefix":   {open: "service: app, hosts: [matcher, rest], stripPath: true"},
		"guarded route has hosts": {open: "service: app", guarded: ", hosts: [admin.test]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", sites, `
services: [{name: app, urls: ["APP"]}, {name: other, urls: ["OTHER"]}]
routes:
  - {name: open, paths: [/api/*], `+routes.open+`}
  - {name: admin, paths: [/api/admin/*], service: app, use: [key-auth: {}]`+routes.guarded+`}
`)
			key := g.Consumer("ada")

			for host := range sites {
				for _, path := range spellings {
					if got := g.visit(host, "GET "+path); got.Status == http.StatusOK {
						t.Errorf("%s: GET %s without a key got 200, want a refusal", host, path)
					}
				}
				g.echoOf(host, "GET /api;v=1/admin/x X-API-Key="+key)
				g.echoOf(host, "GET /api;v=1/orders")
				g.echoOf(host, "GET /About")
			}
		})
	}
}

func TestSiteProxyKeepsItsRequests(t *testing.T) {
	t.Parallel()
	tests := map[string]struct{ site, path, upstream string }{
		"excluded": {
			site: "reverse_proxy /api/live/* OTHER; @api { path /api/*; not path /api/live/* }; dgate @api",
			path: "/api/live/feed", upstream: "other",
		},
		"excluded-same-app": {
			site: "handle /api/live/* { reverse_proxy APP }; handle { dgate }",
			path: "/api/live/", upstream: "app",
		},
		"excluded-exactly": {
			site: "@rest not path /api/health; dgate @rest; reverse_proxy APP",
			path: "/api/health", upstream: "app",
		},
		"constant-rewrite": {
			site: "handle /health { rewrite * /api/health; reverse_proxy APP }; handle { dgate }",
			path: "/health", upstream: "app",
		},
		"page-of-other-app": {site: "dgate /api/*; reverse_proxy OTHER", path: "/api", upstream: "other"},
		"dots-of-other-app": {site: "dgate /api/*; reverse_proxy OTHER", path: "/a/..%2Fb", upstream: "other"},
		"no-namespace":      {site: "dgate /api/* { namespace gone }; reverse_proxy APP", path: "/a", upstream: "app"},
		"no-dgate":          {site: "reverse_proxy APP", path: "/api", upstream: "app"},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = tt.site
	}

	g := startOpenSites(t, "", sites, guardedApp("/api/*"))
	for name, tt := range tests {
		if got := g.echoOf(name, "GET "+tt.path).Upstream; got != tt.upstream {
			t.Errorf("%s: GET %s reached %s, want %s", name, tt.path, got, tt.upstream)
		}
	}
}

func TestSiteProxyAfterRewriteNeedsGuard(t *testing.T) {
	t.Parallel()
	const files = "handle_path /files/* { reverse_proxy APP }"
	guarded := map[string]string{
		"handle-path": "dgate /api/*; " + files,
		"blocks":      "handle /api/* { dgate }; " + files,
		"fallthrough": "route { dgate /api/* { fallthrough }; uri strip_prefix /files; reverse_proxy APP }",
		"own-rewrite": "dgate /api/*; @f path_regexp ^/files(.*); reverse_proxy @f APP { rewrite {re.1} }",
	}
	sites := map[string]string{
		"other-app": "dgate /api/*; handle_path /files/* { reverse_proxy OTHER }",
		"constant":  "dgate /api/*; handle /files/* { rewrite * /api/health; reverse_proxy APP }",
		"excluded":  "@api { path /api/*; not path /api/live/* }; dgate @api; " + files,
		"rest":      files + "; handle { dgate }",
	}
	maps.Copy(sites, guarded)

	const services = `services: [{name: app, urls: ["APP"]}, {name: other, urls: ["OTHER"]}]` + "\n"
	for name, resources := range map[string]string{
		"narrow route": services + "routes: [{name: api, paths: [/api/*], service: app, use: [key-auth: {}]}]",
		"wide route":   services + "routes: [{name: api, paths: [/*], service: app, use: [key-auth: {}]}]",
		"namespace": services + "routes: [{name: api, paths: [/api/*], service: app}]\n" +
			"namespaces: [{name: default, use: [key-auth: {}]}]",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startOpenSites(t, "", sites, resources)
			key := g.Consumer("ada")

			for host := range guarded {
				if got := g.visit(host, "GET /files/api/o"); got.Status != http.StatusUnauthorized {
					t.Errorf("%s: without a key: got %s, want 401", host, got)
				}
				for _, path := range []string{"/files/API/o", "/files/api;v=1/o", "/files/api"} {
					if g.reachesApp(host, "GET "+path) {
						t.Errorf("%s: GET %s reached the application without a key", host, path)
					}
				}
				if got := g.echoOf(host, "GET /files/api/o X-API-Key="+key).Path; got != "/api/o" {
					t.Errorf("%s: with a key, the application got %s, want /api/o", host, got)
				}
				g.echoOf(host, "GET /files/logo.png")
			}

			g.echoOf("other-app", "GET /files/api/o")
			g.echoOf("constant", "GET /files/x")
			g.echoOf("excluded", "GET /files/api/live/feed")
			g.echoOf("rest", "GET /files/logo.png")
		})
	}
}

// A request that needs the guard of a route also counts toward that route's limits.
func TestSiteProxyAfterRewriteIsLimited(t *testing.T) {
	t.Parallel()
	sites := map[string]string{"files": "handle_path /files/* { reverse_proxy APP }; dgate"}
	const limited = "namespaces: [{name: default, use: [rate-limit: {name: q, limit: 2, window: 1h}]}]"
	g := startOpenSites(t, "", sites, guardedApp("/api/*")+limited)
	withKey := "GET /files/api/o X-API-Key=" + g.Consumer("ada")

	if got := g.visit("files", "GET /files/api/o"); got.Status != http.StatusUnauthorized {
		t.Errorf("without a key: got %s, want 401", got)
	}
	g.echoOf("files", withKey)
	if got := g.visit("files", withKey); got.Status != http.StatusTooManyRequests {
		t.Errorf("the third request: got %s, want 429", got)
	}
}

func TestSiteProxyBesideRewritingRouteNeedsGuard(t *testing.T) {
	t.Parallel()
	guarded := map[string]string{
		"matcher":     "dgate /v1/*; reverse_proxy APP",
		"fallthrough": "dgate { fallthrough }; reverse_proxy APP",
	}
	sites := map[string]string{
		"other-app": "dgate /v1/*; reverse_proxy OTHER",
		"selected":  "handle /api/live/* { reverse_proxy APP }; handle { dgate }",
		"excluded":  "@rest not path /api/live/*; dgate @rest; reverse_proxy APP",
	}
	open := slices.Collect(maps.Keys(sites))
	maps.Copy(sites, guarded)

	g := startOpenSites(t, "", sites, `
services: [{name: app, urls: ["APP"]}]
routes: [{name: api, paths: [/v1/*], rewrite: "/api/{*}", service: app, use: [basic-auth: {secret: staff}]}]`)
	g.Put("secret", "staff", fields{"data": "ada:" + hashOfPassword(t)})

	for host := range guarded {
		if got := g.visit(host, "GET /api/live/feed"); got.Status != http.StatusUnauthorized {
			t.Errorf("%s: without a login: got %s, want 401", host, got)
		}
		login := "Authorization: " + fixture.BasicLogin("ada:sesame")
		expectUpstreamHeader(g.Gateway, "/api/live/feed", "Authorization", "", "Host: "+host, login)
		g.echoOf(host, "GET /about")
	}
	for _, host := range open {
		g.echoOf(host, "GET /api/live/feed")
	}
}

func TestSiteProxyKeepsHeadersOfSite(t *testing.T) {
	t.Parallel()
	sites := map[string]string{
		"request-header": "request_header X-User site; dgate /api/*; reverse_proxy APP",
		"in-block":       "handle /api/* { dgate }; handle { request_header X-User site; reverse_proxy APP }",
		"header-up":      "dgate /api/*; reverse_proxy APP { header_up X-User site }",
	}

	g := startOpenSites(t, "", sites, guardedApp("/api/*"))
	for host := range sites {
		if got := g.echoOf(host, "GET /about X-User=root").Headers["X-User"]; got != "site" {
			t.Errorf("%s: got X-User %q, want site", host, got)
		}
	}
}

// On a site for all hosts, a host without a namespace is served, but avoids nothing.
func TestSiteProxyWithMadeUpHost(t *testing.T) {
	t.Parallel()
	g := startOpenSites(t, "", map[string]string{"": "dgate /api/*; reverse_proxy APP"}, guardedApp("/api/*")+`
domains: [{name: shop, patterns: [shop], tls: "off"}]`)

	if got := g.echoOf("made-up", "GET /about X-User=root").Headers["X-User"]; got != "" {
		t.Errorf("the application got the client's X-User %q", got)
	}
	if g.reachesApp("made-up", "GET /api;v=1/orders") {
		t.Error("another spelling reached the application without a key")
	}
}

func TestErrorRoutesServeNothingRefused(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for name, content := range map[string]string{"api/secret": "the secret", "401.html": "a page"} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	// want is a part of the body that a client without a key gets, or "" for an empty body.
	files := "root * " + root + "; file_server"
	tests := map[string]struct{ errorRoutes, want string }{
		"standby":        {errorRoutes: "reverse_proxy OTHER"},
		"standby-prefix": {errorRoutes: "rewrite * /v2{uri}; reverse_proxy OTHER"},
		"standby-strip":  {errorRoutes: "uri strip_prefix /api; reverse_proxy OTHER"},
		"standby-query":  {errorRoutes: "rewrite * ?failed=1; reverse_proxy OTHER"},
		"files":          {errorRoutes: files},
		"try-own-path":   {errorRoutes: "try_files {path} /401.html;" + files},

		"respond":      {errorRoutes: "respond sorry-{err.status_code}", want: "sorry-401"},
		"page":         {errorRoutes: "rewrite * /{err.status_code}.html; templates;" + files, want: "a page"},
		"try-pages":    {errorRoutes: "try_files /{err.status_code}.html /error.html;" + files, want: "a page"},
		"page-service": {errorRoutes: "rewrite * /pages/401?from={uri}; reverse_proxy OTHER", want: "/pages/401"},
		"own-rewrite":  {errorRoutes: "reverse_proxy OTHER { rewrite /pages/401 }", want: "/pages/401"},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = "dgate; handle_errors { " + tt.errorRoutes + " }"
	}

	g := startOpenSites(t, "", sites, guardedApp("/api/*"))
	for name, tt := range tests {
		got := g.visit(name, "GET /api/secret")
		isBareRefusal := got.Status == http.StatusUnauthorized && len(got.Body) == 0
		if (tt.want == "" && !isBareRefusal) || !strings.Contains(got.Body, tt.want) {
			t.Errorf("%s: got %s, want the body %q", name, got, tt.want)
		}
	}
}

func TestStandbyServesOnlyAdmittedRequests(t *testing.T) {
	t.Parallel()
	down := harness.NewUpstream(t, "down", harness.HTTP)
	down.Close()
	faulty := base64.StdEncoding.EncodeToString([]byte("export function requestModifier() { throw new Error('bad') }"))
	g := startOpenSites(t, "", singleSite("dgate; handle_errors { reverse_proxy OTHER }"), `
services: [{name: down, urls: ["`+down.URL+`"], retries: 0}]
modules:
  - {name: faulty, payload: `+faulty+`}
routes:
  - {name: open, paths: [/open/*], service: down}
  - {name: api, paths: [/api/*], methods: [GET], service: down, use: [key-auth: {}]}
  - {name: module, paths: [/module], service: down, modules: [faulty]}
  - {name: limited, paths: [/limited], service: down, use: [rate-limit: {limit: 1, window: 1h}]}
`)
	key := " X-API-Key=" + g.Consumer("ada")

	// The status 200 comes from the standby.
	for _, tt := range []struct {
		request string
		want    int
	}{
		{"GET /open/a", http.StatusOK},
		{"GET /api/a" + key, http.StatusOK},
		{"GET /no-route", http.StatusOK},
		{"GET /limited", http.StatusOK},

		{"GET /limited", http.StatusTooManyRequests},
		{"GET /api/a", http.StatusUnauthorized},
		{"POST /api/a", http.StatusMethodNotAllowed},
		{"GET /API/a", http.StatusNotFound},
		{"GET /open/../api/a", http.StatusBadRequest},
		{"GET /module", http.StatusInternalServerError},
	} {
		if got := g.visit("site", tt.request); got.Status != tt.want {
			t.Errorf("%s: got %s, want %d", tt.request, got, tt.want)
		}
	}
}

func TestLoginOrderedAfterDGateClosesRoutes(t *testing.T) {
	t.Parallel()
	const (
		login     = "forward_auth OTHER { uri /verify?status=401 };"
		partLogin = "forward_auth /api/admin/* OTHER { uri /verify?status=401 };"
		closed    = http.StatusServiceUnavailable
	)
	tests := map[string]struct {
		site, path string
		want       int
	}{
		"all":         {login + "dgate", "/api/a", closed},
		"matcher":     {login + "dgate /api/*; reverse_proxy APP", "/api/a", closed},
		"block":       {"handle /api/* { " + login + " dgate }", "/api/a", closed},
		"part":        {partLogin + "dgate", "/api/admin/a", closed},
		"rest":        {login + "dgate /api/*; reverse_proxy APP", "/a", http.StatusUnauthorized},
		"other-part":  {partLogin + "dgate", "/api/a", http.StatusOK},
		"fallthrough": {login + "dgate { fallthrough }; reverse_proxy OTHER", "/api/a", http.StatusOK},
		"other-block": {"handle /api/* { dgate }; handle { " + login + " respond ok }", "/api/a", http.StatusOK},
		"by-route":    {"route { dgate /api/*; basic_auth { ada " + unknownHash + " } }", "/api/a", http.StatusOK},
	}

	sites := map[string]string{}
	for name, tt := range tests {
		sites[name] = tt.site
	}

	g := startOpenSites(t, "order forward_auth before reverse_proxy", sites, publicApp)
	g.expectReport(true, "rule-after-dgate", "site matcher, .*order forward_auth before dgate")
	for name, tt := range tests {
		if got := g.visit(name, "GET "+tt.path); got.Status != tt.want {
			t.Errorf("%s: got %s, want %d", name, got, tt.want)
		}
	}
}

// unknownHash is a bcrypt hash whose password no test sends.
const unknownHash = "$2a$04$Zkx19XLiW6VYouLHR5NmfOFU0z2GTNmpkT/5qqR7hx4IjWJPDhjvG"
