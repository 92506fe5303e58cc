package tests

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// modelRule is a route with one match. An empty field matches everything.
type modelRule struct {
	name, section, host, path, method, header, query string
	exact                                            bool
}

type modelRequest struct{ port, host, path, method, header, query string }

type modelListener struct{ name, port, host string }

// From the most specific host to the least.
var modelListeners = []modelListener{{"wild", "80", "*.a.test"}, {"any", "80", ""}, {"other", "81", ""}}

func hostMatches(pattern, host string) bool {
	return pattern == "" || pattern == host || (pattern[0] == '*' && strings.HasSuffix(host, pattern[1:]))
}

// winningRule applies the rules of the Gateway API directly. The routes are in the order of their age.
func winningRule(rules []modelRule, r modelRequest) (name string) {
	l := modelListeners[slices.IndexFunc(modelListeners, func(l modelListener) bool {
		return l.port == r.port && hostMatches(l.host, r.host)
	})]
	var best []int

	for _, rule := range rules {
		holds := []bool{
			cmp.Or(rule.section, l.name) == l.name, hostMatches(rule.host, r.host),
			rule.path == r.path || (!rule.exact && strings.HasPrefix(r.path, strings.TrimSuffix(rule.path, "/")+"/")),
			cmp.Or(rule.method, r.method) == r.method, cmp.Or(rule.header, r.header) == r.header,
			cmp.Or(rule.query, r.query) == r.query,
		}

		score := []int{
			max(len(strings.Trim(rule.host, "*")), len(strings.Trim(l.host, "*"))), map[bool]int{true: 1}[rule.exact],
			len(rule.path), len(rule.method), len(rule.header), len(rule.query),
		}
		if !slices.Contains(holds, false) && slices.Compare(score, best) > 0 {
			name, best = rule.name, score
		}
	}

	return name
}

func (r modelRule) spec() string {
	optional := func(format, value string) string {
		if value == "" {
			return ""
		}
		return fmt.Sprintf(format, value)
	}

	return "spec: {parentRefs: [{namespace: edge, name: main" + optional(", sectionName: %s", r.section) + "}], " +
		optional("hostnames: [%q], ", r.host) + "rules: [{" + to("a") +
		"filters: [{responseHeaderModifier: {set: [{name: Rule, value: " + r.name + "}]}}], " +
		"matches: [{path: {value: " + r.path + map[bool]string{true: ", type: Exact"}[r.exact] + "}" +
		optional(", method: %s", r.method) + optional(", headers: [{name: V, value: %q}]", r.header) +
		optional(", queryParams: [{name: v, value: %q}]", r.query) + "}]}]}"
}

// The routes change in each round, so this also tests that a difference leads to the same state as a fresh start.
func TestPrecedenceAgainstModel(t *testing.T) {
	f := start(t)
	f.gateway("edge/main", strings.ReplaceAll(`listeners: [{name: wild, port: 80, hostname: "*.a.test", REST},
  {name: any, port: 80, REST}, {name: other, port: 81, REST}]`, "REST", "protocol: HTTP, "+fromAll))
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	var rules []modelRule

	for range 25 {
		for range 6 {
			rule := modelRule{
				fmt.Sprint("r", random.IntN(40)), pick("", "", "wild", "any", "other"),
				pick("", "", "x.a.test", "*.a.test", "*.test"), pick("/", "/p", "/p/q"), pick("", "", "GET"),
				pick("", "", "1"), pick("", "", "1"), random.IntN(4) == 0,
			}
			rules = append(slices.DeleteFunc(rules, func(r modelRule) bool { return r.name == rule.name }), rule)
			f.put("HTTPRoute", "shop/"+rule.name, rule.spec())
		}

		f.sync()
		for range 60 {
			r := modelRequest{
				pick("80", "81"), pick("x.a.test", "y.a.test", "b.test", "example"),
				pick("/", "/p", "/p/", "/pq", "/p/q", "/p/q/r"), pick("GET", "POST"), pick("1", "2"), pick("1", "2"),
			}

			got, resp := f.send(
				fmt.Sprintf("%s http://%s:%s%s?v=%s", r.method, r.host, r.port, r.path, r.query),
				"V",
				r.header,
			)
			if got, want := cmp.Or(resp.Header.Get("Rule"), got), cmp.Or(winningRule(rules, r), "404"); got != want {
				t.Fatalf("%+v: got %s, want %s, among %+v", r, got, want, rules)
			}
		}
	}
}

func TestMatchesAreLiteralOrWhole(t *testing.T) {
	f := start(t)
	f.route("web/site", to("site"))
	for _, c := range []struct{ match, hit, miss, hitHeader, missHeader string }{
		{match: `path: {value: "/a*"}`, hit: "/a*/x", miss: "/ab"},
		{match: `path: {value: "/caf%C3%A9/"}`, hit: "/caf%c3%a9", miss: "/cafe"},
		{match: `path: {type: RegularExpression, value: '^/v\d{2}/.*'}`, hit: "/v12/x", miss: "/v123/x"},
		{match: `path: {type: RegularExpression, value: '.*\.(png|gif)'}`, hit: "/a/b.gif", miss: "/b.gifs"},
		{match: `queryParams: [{name: q, value: "{host}"}]`, hit: "/?q={host}", miss: "/?q=shop.test"},
		{match: `queryParams: [{name: q, type: RegularExpression, value: ".*"}]`, hit: "/?q=", miss: "/"},
		{match: `queryParams: [{name: $top, value: "1"}]`, hit: "/?$top=1", miss: "/?$top=2"},
		{`headers: [{name: V, value: "a*"}]`, "/", "/", "a*", "ab"},
		{`headers: [{name: V, value: 'x" || true || "'}]`, "/", "/", `x" || true || "`, "x"},
		{`headers: [{name: V, value: "{host}"}]`, "/", "/", "{host}", "shop.test"},
		{`headers: [{name: V, value: a}, {name: v, value: b}]`, "/", "/", "a", "b"},
		{`headers: [{name: V, type: RegularExpression, value: "a|b"}]`, "/", "/", "b", "ab"},
	} {
		ref := f.route("shop/r", to("a")+"matches: [{"+c.match+"}]")
		f.sync()
		f.wantProblem(ref, "")
		f.want(c.hit, "shop/a", "V", c.hitHeader)
		f.want(c.miss, "web/site", "V", c.missHeader)
	}
}

func TestFilters(t *testing.T) {
	f := start(t)
	const prefix = "path: {type: ReplacePrefixMatch, replacePrefixMatch: "
	for _, c := range []struct{ filter, path, header, want string }{
		{"urlRewrite: {" + prefix + "/new/}}", "/old/a%2Fb?q", "Got-Url", "shop.test/new/a%2Fb?q"},
		{"urlRewrite: {" + prefix + "/new}}", "/old", "Got-Url", "shop.test/new"},
		{"urlRewrite: {hostname: in.test, " + prefix + "''}}", "/old/", "Got-Url", "in.test/"},
		{"urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: '/{x}'}}", "/old/a", "Got-Url", "shop.test/%7Bx%7D"},
		{"urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: '/$5'}}", "/old/a", "Got-Url", "shop.test/%245"},
		{"requestRedirect: {scheme: https, " + prefix + "/}}", "/old/a?q", "Location", "https://shop.test/a?q"},
		{"requestHeaderModifier: {set: [{name: V, value: '{env.HOME}'}]}", "/old", "Got-V", "{env.HOME}"},
		{"requestHeaderModifier: {set: [{name: x-forwarded-proto, value: wss}]}", "/old", "Got-X-Forwarded-Proto", "wss"},
		{"requestHeaderModifier: {remove: [X-Forwarded-For]}", "/old", "Got-X-Forwarded-For", ""},
		{"cors: {allowOrigins: ['https://*.test.example']}", "/old", "Access-Control-Allow-Origin", "https://a.test.example"},
	} {
		ref := f.route("shop/r", at("/old")+to("a")+"filters: [{"+c.filter+"}]")
		f.sync()
		f.wantProblem(ref, "")
		if _, resp := f.send(c.path, "Origin", "https://a.test.example"); resp.Header.Get(c.header) != c.want {
			t.Errorf("%s: got %s with %v, want %s: %s", c.filter, resp.Status, resp.Header, c.header, c.want)
		}
	}
}

// The route that responds with 404 has a step, for which DGate's checks of ambiguous paths must not reject requests.
func TestOrdinaryRequestsAreNotAmbiguous(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/open", "spec: {public: true}")
	for _, safe := range []string{"false", "true"} {
		f.settings("{gateway: {safeDefaults: " + safe + "}}")
		f.route(
			"shop/r",
			at("/Files")+to("a")+using("open"),
			"matches: [{path: {type: Exact, value: /one}}], "+to("b")+using("open"),
		)

		f.sync()
		for _, path := range []string{"/Files", "/Files/", "/Files/a%2Fb", "/Files/https://example.test/A;v=1"} {
			f.want(path, "shop/a")
		}
		f.want("/one", "shop/b")
		f.want("/one/", "404")
		if len(f.out.Warnings) > 0 {
			t.Errorf("got warnings: %v", f.out.Warnings)
		}
	}
}
