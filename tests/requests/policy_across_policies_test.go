package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// crossed is how requests pass a policy and how they do not, in whatever way they come.
type crossed struct {
	use  string // steps of a route
	site string // the same as directives of a site

	pass   map[string]string // headers of a request that may pass
	refuse map[string]string // of one that may not: nil if there is none, and empty for the one that has just passed
	status int               // what that gets
	shows  string            // "Name: value" is in answers to those that pass, but for a WebSocket if silent
	silent bool

	who string // whom modules know behind it

	// what the access log has of a request, behind its service; the policy and a reason if status is there
	logged string
	// that counts such a request, without namespace and route; dgate_policy_answers_total if status is there
	metric string

	other   string // steps with other options, for candidates
	changed string // what who may pass gets then: a status, or "Name: value"
	found   string // what a rehearsal says of that
}

// crossedPolicies has one for each policy, by name, and one for modules. {$NAME} is a variable of the environment.
var crossedPolicies = map[string]crossed{
	"cors": {
		use: `[{"cors": {"origins": "https://a.test"}}]`, site: `dgate_cors { origins https://a.test }`,
		pass: map[string]string{"Origin": "https://a.test"}, shows: "Access-Control-Allow-Origin: https://a.test",
		other: `[{"cors": {"origins": "*"}}]`, changed: "Access-Control-Allow-Origin: *",
		found:  "route cors, differs in response header Access-Control-Allow-Origin",
		logged: `"policy":"cors"}`, metric: `dgate_policy_answers_total{code="204",namespace="default",policy="cors",`,
	},
	"headers": {
		use: `[{"headers": {"response_set": {"X-Literal": "a"}}}]`, shows: "X-Literal: a",
		logged: `"upstream":"[^"]+"}`, metric: `dgate_requests_total{code="200",namespace="default",`,
		other: `[{"headers": {"response_set": {"X-Literal": "b"}}}]`, changed: "X-Literal: b",
		found: "route headers, differs in response header X-Literal",
	},
	"grpc-web": {
		use: `[{"grpc-web": {}}]`, other: `[{"grpc-web": {}, "when": "method('POST')"}]`, changed: "200",
		logged: `"upstream":"[^"]+"}`, metric: `dgate_requests_total{code="200",namespace="default",`,
	},
	"idempotency": {
		use: `[{"idempotency": {}}]`, other: `[{"idempotency": {"ttl": "1h"}}]`, changed: "200",
		logged: `"upstream":"[^"]+"}`, metric: `dgate_requests_total{code="200",namespace="default",`,
	},
	"ip": {
		use: `[{"ip": {"deny": "192.0.2.1"}}]`, site: `dgate_ip { deny 192.0.2.1 }`,
		pass:   map[string]string{"X-Forwarded-For": "192.0.2.2"},
		refuse: map[string]string{"X-Forwarded-For": "192.0.2.1"}, status: 403,
		other: `[{"ip": {"deny": "192.0.2.0/24"}}]`, changed: "403",
		found: "200 → 403, route ip, response from the policy ip",
	},
	"jwt": {
		use:     `[{"jwt": {"key": "` + fixture.JWTKey + `"}, "when": "method('GET') && {http.request.method} == 'GET'"}]`,
		site:    "dgate_jwt { key \"" + strings.ReplaceAll(fixture.JWTKey, `\n`, "\n") + "\" }",
		pass:    map[string]string{"Authorization": "Bearer " + fixture.AcrossJWT},
		refuse:  map[string]string{"Authorization": "Bearer " + fixture.AcrossJWT + "x"},
		status:  401,
		who:     "ada",
		other:   `[{"jwt": {"key": "` + fixture.JWTKey + `", "audience": "stock"}}]`,
		changed: "401",
		found:   "200 → 401, route jwt, response from the policy jwt",
	},
	"oidc": {
		use:     `[{"oidc": {"issuer": "{$ISSUER}", "client_id": "shop", "secret": "login", "callback": "/oidc/callback"}}]`,
		site:    `dgate_oidc { issuer {$ISSUER}; client_id shop; client_secret "` + openid.ClientSecret + `" }`,
		pass:    map[string]string{"Cookie": "{$SESSION}"},
		refuse:  map[string]string{},
		status:  401,
		who:     "ada",
		other:   `[{"oidc": {"issuer": "{$ISSUER}", "client_id": "shop", "secret": "login", "claims": {"email": "bob@a.test"}}}]`,
		changed: "403",
		found:   "the policy oidc may have side effects",
	},
	"key-auth": {
		use: `[{"key-auth": {}}]`, site: `dgate_key_auth`,
		pass:   map[string]string{"X-API-Key": "key-of-ada-for-these-tests"},
		refuse: map[string]string{"X-API-Key": "key-of-nobody"}, status: 401, who: "ada",
		other: `[{"key-auth": {"plans": "gold"}}]`, changed: "403",
		found: "200 → 403, route key-auth, response from the policy key-auth",
	},
	"basic-auth": {
		use:    `[{"basic-auth": {"secret": "staff"}}]`,
		pass:   map[string]string{"Authorization": fixture.AdaLogin},
		refuse: map[string]string{"Authorization": fixture.BasicLogin("ada:guess")}, status: 401, who: "ada",
		other: `[{"basic-auth": {"secret": "admins"}}]`, changed: "401",
		found: "200 → 401, route basic-auth, response from the policy basic-auth",
	},
	"auth": {
		use:  `[{"auth": {"any": [{"jwt": {"key": "` + fixture.JWTKey + `"}}, {"key-auth": {}}]}}]`,
		site: `dgate_auth { key_auth { plans gold }; key_auth }`,
		pass: map[string]string{"Authorization": "Bearer key-of-ada-for-these-tests"}, refuse: map[string]string{},
		status: 401, who: "ada",
		other: `[{"auth": {"any": [{"key-auth": {"plans": "gold"}}], "optional": true}}]`, changed: "403",
		found: "200 → 403, route auth",
	},
	"authenticate": {
		use:  `[{"authenticate": {"module": "session"}}]`,
		pass: map[string]string{"X-Session": "ada"}, refuse: map[string]string{}, status: 401, who: "ada",
		other: `[{"authenticate": {"module": "session", "plans": "gold"}}]`, changed: "403",
		found: "200 → 403, route authenticate",
	},
	"rate-limit": {
		use:     `[{"rate-limit": {"limit": 1, "window": "1h", "by": "{http.request.header.X-Client}"}}, {"rate-limit": {"limit": 1000000, "window": "month", "timezone": "Asia/Tokyo", "name": "api"}}]`,
		site:    `dgate_rate_limit { limit 1; window 1h; by {http.request.header.X-Client} }`,
		refuse:  map[string]string{},
		status:  429,
		shows:   `RateLimit: "1/3600s";r=0;`,
		other:   `[{"rate-limit": {"limit": 5, "window": "1h", "by": "{http.request.header.X-Client}"}}]`,
		changed: `RateLimit: "5/3600s";r=`,
		found:   "route rate-limit, differs in response header Ratelimit, response header Ratelimit-Policy",
	},
	"concurrency": {
		use: `[{"concurrency": {"limit": 100}}]`, site: `dgate_concurrency { limit 100; plan gold 200 }`,
		logged: `"upstream":"[^"]+"}`, metric: `dgate_requests_total{code="200",namespace="default",`,
		other: `[{"concurrency": {"limit": 50}}]`, changed: "200",
		found: "route concurrency, differs in the policy concurrency",
	},
	"websocket": {
		use:    `[{"websocket": {"module": "messages", "allow_http": true}}]`,
		logged: `"upstream":"[^"]+","client_messages":1,`,
		metric: `dgate_websocket_messages_total{direction="client",namespace="default",result="forwarded",`,
		other:  `[{"websocket": {"module": "messages", "allow_http": true, "max_message": "1KiB"}}]`, changed: "200",
		found: "the policy websocket may have side effects",
	},
	"validate": {
		use:     `[{"validate": {"headers": {"required": ["x-a"]}, "body": {"type": "object", "nullable": true}, "openapi": true, "content": {"image/*": true}}}]`,
		site:    "dgate_validate { openapi; content image/*; headers `{\"required\": [\"x-a\"]}`; body `{\"type\": \"object\"}` }",
		pass:    map[string]string{"X-A": "1"},
		refuse:  map[string]string{},
		status:  400,
		other:   `[{"validate": {"headers": {"required": ["x-b"]}}}]`,
		changed: "400",
		found:   "200 → 400, route validate, response from the policy validate",
	},
	"cache": {
		use: `[{"cache": {"ttl": "1h", "purge": "127.0.0.1"}}]`, site: `dgate_cache { ttl 1h }`,
		shows: "Cache-Status: dgate; fwd=uri-miss", silent: true,
		logged: `"policy":"cache","cache":"hit"}`,
		metric: `dgate_cache_requests_total{namespace="default",result="hit",`,
		other:  `[{"cache": {"ttl": "2h", "purge": "127.0.0.1"}}]`, changed: "Cache-Status: dgate; fwd=uri-miss",
	},
	"mirror": {
		use: `[{"mirror": {"to": "{$COPIES}"}}]`, site: `dgate_mirror { to {$COPIES} }`,
		logged: `"upstream":"[^"]+","mirror":"copied"}`,
		metric: `dgate_mirror_requests_total{namespace="default",result="sent",`,
		other:  `[{"mirror": {"to": "{$OTHERS}"}}]`, changed: "200",
		found: "route mirror, differs in the policy mirror",
	},
	"caddy": {
		use:     `[{"caddy": "encode gzip\nheader X-Caddy a\nrequest_body {\n max_size 1\n}"}, {"caddy": "error no 418", "when": "header({'X-B': '*'})"}]`,
		site:    "encode gzip\nheader X-Caddy a\n@b header X-B *\nerror @b no 418",
		pass:    map[string]string{"Accept-Encoding": "gzip"},
		refuse:  map[string]string{"X-B": "1"},
		status:  418,
		shows:   "X-Caddy: a",
		other:   `[{"caddy": "header X-Caddy b"}]`,
		changed: "X-Caddy: b",
		found:   "route caddy, differs in response",
	},
	"module": {
		use: `[{"module": "guard", "options": {"tag": "a"}}]`, site: `dgate_js guard.js`,
		refuse: map[string]string{"X-B": "1"}, status: 402, shows: "X-Module: a", silent: true,
		logged: `"upstream":"[^"]+"}`, metric: `dgate_requests_total{code="402",namespace="default",`,
		other: `[{"module": "guard", "options": {"tag": "b"}}]`, changed: "X-Module: b",
		found: "route module, differs in response header X-Module",
	},
}

const (
	acrossGuard = `export const requestModifier = async (ctx) => {
	const { method, proto, headers } = ctx.request(), body = await ctx.request().readBody();
	if (method !== "GET" || body.byteLength || proto === "websocket" && !headers.has("Upgrade")) return new Response("what?", { status: 500 });
	if (ctx.request().headers.has("X-B")) return new Response("no", { status: 402 });
};
export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Module", ctx.options?.tag ?? "a"); };`
	acrossMessages = `export const clientMessage = () => {}, upstreamMessage = () => {};`
	acrossSession  = `export const authenticate = (ctx) => ({ sub: ctx.request().headers.get("X-Session") });`
	// A cache stores nothing behind a hook that has read the identity.
	acrossAfter = `export const responseModifier = (ctx) => {
	const who = ctx.request().path.includes("/cache") ? null : ctx.consumer?.name ?? ctx.claims?.sub;
	ctx.upstream().headers.set("X-Who", who ?? "nobody");
};`
)

// across is a Caddy with a route and two sites for each policy.
type across struct {
	*fixture.Gateway
	up, copies, others *harness.Upstream
	h3                 *http.Client
	clients            int
	seen               map[string]int // a client that has asked for the route of a policy, by its name
}

func (a *across) routeOf(name, use string) fields {
	return fields{
		"name": name, "paths": []string{"/" + name, "/" + name + "/*"}, "methods": []string{"GET"}, "service": "up",
		"modules": []string{"last"}, "use": json.RawMessage(a.expand(use)),
	}
}

func startAcross(t *testing.T) *across {
	a := &across{
		seen:   map[string]int{},
		up:     harness.NewUpstream(t, "up", harness.HTTP),
		copies: harness.NewUpstream(t, "copies", harness.HTTP),
		others: harness.NewUpstream(t, "others", harness.HTTP),
	}

	var sites strings.Builder
	for name, p := range crossedPolicies {
		site := strings.ReplaceAll(strings.ReplaceAll(strings.ReplaceAll(p.site, "{ ", "{\n"), " }", "\n}"), "; ", "\n")
		for door, next := range map[string]string{
			"site": "reverse_proxy {$UP}", "js": "dgate_js after.js\nreverse_proxy {$UP}", "front": "dgate",
		} {
			fmt.Fprintf(&sites, "handle /%s/%s* {\n%s\n%s\n}\n", door, name, site, next)
		}
	}

	provider := openid.New(t)
	c := harness.New(t, `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	skip_install_trust
	grace_period 5s
	servers {
		trusted_proxies static 127.0.0.1
	}
	dgate {
		storage memory
	}
}
(site) {
	log
`+sites.String()+`
	dgate
}
http://:{$SITE_PORT} {
	import site
}
https://127.0.0.1 {
	tls internal
	import site
}
`)

	a.Gateway = &fixture.Gateway{Caddy: c, T: t}
	fixture.WriteFile(t, c, "guard.js", acrossGuard)
	fixture.WriteFile(t, c, "after.js", acrossAfter)
	for name, value := range map[string]string{
		"UP": a.up.URL, "COPIES": a.copies.URL, "OTHERS": a.others.URL, "ISSUER": provider.URL,
	} {
		c.Setenv(name, value)
	}

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	a.Service("up", nil, a.up.URL)
	a.Module("guard", acrossGuard)
	a.Module("messages", acrossMessages)
	a.Module("session", acrossSession)
	a.Module("last", acrossAfter)
	a.Put("secret", "login", fields{"data": openid.ClientSecret})
	a.Put("secret", "staff", fields{"data": fixture.AdaHtpasswd})
	a.Put("secret", "admins", fields{"data": strings.Replace(fixture.AdaHtpasswd, "ada", "bob", 1)})
	a.Put("consumer", "ada", fields{})
	a.Put("key", "ada", fields{"consumer": "ada", "value": "key-of-ada-for-these-tests"})
	for name, p := range crossedPolicies {
		a.Put("route", name, a.routeOf(name, p.use))
	}

	a.Put("route", "front", a.routeOf("front", "[]"))
	c.Setenv("SESSION", a.logIn())
	a.h3 = &http.Client{Transport: newHTTP3(t), Timeout: harness.Patience}
	if err := harness.AwaitCertificate("127.0.0.1:" + c.Env()["HTTPS_PORT"]); err != nil {
		t.Fatal(err)
	}
	return a
}

// logIn gives the cookies of a browser in which ada has logged in.
func (a *across) logIn() string {
	a.T.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		a.T.Fatal(err)
	}

	status, _, err := fixture.ClientKinds["a request"](
		&http.Client{Jar: jar},
		a.Site+"/oidc",
		http.Header{"Accept": {"text/html"}},
	)
	if err != nil || status != http.StatusOK {
		a.T.Fatal("login: ", status, err)
	}

	req, err := http.NewRequest(http.MethodGet, a.Site, nil)
	if err != nil {
		a.T.Fatal(err)
	}
	var all []string
	for _, cookie := range jar.Cookies(req.URL) {
		all = append(all, cookie.String())
	}

	return strings.Join(all, "; ")
}

// TestAcrossPolicies tries each policy with each thing that a request can meet, or has the reason why that cannot be.
func TestAcrossPolicies(t *testing.T) {
	t.Parallel()
	var names []string
	for _, info := range handlers.PolicyInfos() {
		// llm takes only JSON requests: policy_llm_test.go combines it with the same features. No request passes
		// redirect.
		if info.Name != "llm" && info.Name != "redirect" {
			names = append(names, info.Name)
		}
	}

	names = append(names, "module") // no policy, but a step as they are
	for _, name := range names {
		if _, ok := crossedPolicies[name]; !ok {
			t.Fatalf("add the policy %s to crossedPolicies: how do requests pass it, and how not?", name)
		}
	}

	a := startAcross(t)
	all, site, h3 := []string{"a request", "WebSocket", "events"}, harness.Client, "https://127.0.0.1:"+
		a.Env()["HTTPS_PORT"]
	g := newGrid("policy", "WebSocket", "events", "HTTP/3", "directive", "dgate_js", "logs", "rehearsal", "canary")
	for _, name := range names {
		p := crossedPolicies[name]
		notOnSites := ""
		if p.site == "" {
			notOnSites = "it is no directive"
		}

		g.try(
			t,
			name,
			"WebSocket",
			"",
			func(t *testing.T) { a.checkEnforced(t, p, site, a.Site+"/"+name, "WebSocket") },
		)
		g.try(t, name, "events", "", func(t *testing.T) { a.checkEnforced(t, p, site, a.Site+"/"+name, "events") })
		g.try(t, name, "HTTP/3", "", func(t *testing.T) {
			a.checkEnforced(t, p, a.h3, h3+"/"+name, all...)
			if notOnSites == "" {
				a.checkEnforced(t, p, a.h3, h3+"/js/"+name, all...)
			}
		})

		g.try(t, name, "directive", notOnSites, func(t *testing.T) {
			a.checkEnforced(t, p, site, a.Site+"/site/"+name, all...)
			a.checkEnforced(t, p, site, a.Site+"/front/"+name, all...)
		})
		g.try(
			t,
			name,
			"dgate_js",
			notOnSites,
			func(t *testing.T) { a.checkEnforced(t, p, site, a.Site+"/js/"+name, all...) },
		)
	}

	for _, path := range []string{"/cache", "/cache", "/cache/purged"} {
		a.Do(harness.Request{URL: path})
	}
	a.Do(harness.Request{
		Method: http.MethodOptions,
		URL:    "/cors",
		Header: http.Header{"Origin": {"https://a.test"}, "Access-Control-Request-Method": {"GET"}},
	})

	for _, name := range names {
		g.try(t, name, "logs", "", func(t *testing.T) { a.checkLogAndMetrics(t, name) })
	}
	a.startCandidate("rehearse=1h")
	for _, name := range names {
		g.try(t, name, "rehearsal", "", func(t *testing.T) { a.checkRehearsal(t, name) })
	}
	if a.others.Requests() != 0 {
		t.Error("a mirror has sent a copy in a rehearsal")
	}

	a.abortCandidate()
	a.startCandidate("canary=100&max4xx=100&maxLatency=1h")
	for _, name := range names {
		g.try(t, name, "canary", "", func(t *testing.T) { a.checkCanary(t, name) })
	}

	a.checkCanaryCaching(t)
	if err := harness.Await(func() error {
		if a.others.Requests() != 2 {
			return fmt.Errorf(
				"%d copies were sent where the canary has them sent, not those of 2 requests", a.others.Requests(),
			)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	t.Log(g)
}

// checkLogAndMetrics looks for what the access log and the metrics have of requests to the route of a policy.
func (a *across) checkLogAndMetrics(t *testing.T, name string) {
	p := crossedPolicies[name]
	if p.logged == "" {
		p.logged = `"policy":"` + name + `",("refused_user":"ada",)?"reason":"[^"]+"`
		p.metric = fmt.Sprintf(`dgate_policy_answers_total{code="%d",namespace="default",policy=%q,`, p.status, name)
	}
	if err := a.AwaitLog(`"route":"` + name + `","service":"up","module":"[a-z,]+",` + p.logged); err != nil {
		t.Error(err)
	}

	want := fmt.Sprintf("\n%sroute=%q} ", p.metric, name)
	if err := harness.Await(func() error { // a copy is counted when it has arrived
		if shown := a.Page(t, "/dgate/metrics"); !strings.Contains(shown, want) ||
			strings.Contains(shown, `policy=""`) {
			return fmt.Errorf("no %s, or no policy in\n%s", want, fixture.OwnMetrics(shown))
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}
