package model

import (
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Every cache step has the condition withCaches, so one gateway shows a chain with and without its caches.
const (
	skipCaches     = "X-Skip-Caches"
	withCaches     = "{header." + skipCaches + "} == ''"
	uncachedSuffix = "-uncached" // of the ID of a request that skips them
)

// responseHeaderEdits are arguments of the directive header. They meet the headers of the upstream and of each other.
var responseHeaderEdits = []string{
	"X-Frame-Options DENY", "-X-Frame-Options", ">X-Frame-Options DENY", "+Set-Cookie tenant={header.X-Tenant}",
	"+Vary X-Level",
	"X-Client {client_ip}", "Link </a>", "?Link </default>", "-Link",
}

// focusOnCaches returns a generator of chains in which caches meet authentication and steps that set headers.
func (g generator) focusOnCaches(t *rapid.T) generator {
	g.caching, g.kinds = true, []string{
		"caddy", "caddy", "caddy", "cors", "rate-limit", "module", pick(t, "policy", g.allKinds...),
	}
	g.conditions = []*condition{pick(t, "when", conditions...), pick(t, "when", conditions...)}
	return g
}

// cachingConfig draws one route, with a cache in the middle of its chain.
func (g generator) cachingConfig(t *rapid.T, keyVersion int) config {
	steps := func(lengths ...int) (list []step) {
		for range pick(t, "steps", lengths...) {
			list = append(list, g.step(t))
		}
		return list
	}

	before, after := steps(0, 1, 2, 3), steps(0, 0, 1, 2)
	switch pick(t, "authentication", "none", "any", "any", "all", "all") {
	case "any":
		before = append(before, g.stepOf(t, pick(t, "policy", "jwt", "key-auth", "auth", "oidc")))
	case "all":
		before = append(before, everyIssuer())
	}
	if oneIn(t, "placeholders", 3) {
		before, after = append(
			before, withRewrite(step{policy: "caddy", options: "rewrite * /public/x"}, "/public/x"),
		), append(after, showPlaceholders())
	}

	c := config{namespaces: map[string]*namespace{}, hosts: map[string]string{}}
	for i, name := range namespaceNames {
		c.namespaces[name], c.hosts[hostNames[i]] = &namespace{keyVersion: keyVersion}, name
	}
	use := slices.Concat(before, []step{g.stepOf(t, "cache")}, after)
	c.namespaces["a"].put(route{name: "rest", pattern: len(patterns) - 1, methods: []string{"*"}, use: use})
	if oneIn(t, "twin", 3) { // its steps are the same, so it has the same cache
		c.namespaces["a"].put(route{
			name: "twin", pattern: len(patterns) - 1, methods: []string{"*"}, use: slices.Clone(use), when: paidTenant,
		})
	}

	return c
}

// everyIssuer admits the tokens of both issuers from a cookie, where they do not make a response uncacheable.
func everyIssuer() step {
	var methods []object
	for _, issuer := range []string{staff, partners} {
		methods = append(methods, object{
			"jwt": object{"issuer": issuer, "secret": "tokens", "cookie": "token", "headers": object{}},
		})
	}

	return step{
		policy: "auth", options: object{"any": methods}, guard: true, undecided: runStep, run: func(v *visit) bool {
			c := v.credentials[inTokenCookie]
			if v.credentials[inAuthorization] != nil {
				c = v.bearer()
			}
			if c == nil || (c.issuer != staff && c.issuer != partners) {
				return false
			}
			v.users = append(v.users, c.issuer+" "+c.user)
			return true
		},
	}
}

func (n *namespace) hasCache() bool {
	return slices.ContainsFunc(n.routes, func(r route) bool {
		return slices.ContainsFunc(n.chain(&r), func(s step) bool { return s.policy == "cache" })
	})
}

// drawCacheable draws a request that the chain admits and that has no Authorization header, if there is one.
func (c *testCase) drawCacheable(t *rapid.T) request {
	to := c.drawTarget(t)
	return drawPreferring(4, func() request {
		return request{c.drawClientFor(t, to, true), to}
	}, func(r request) bool { return r.credentials[inAuthorization] == nil })
}

// browseAsNamesakes has the users named ada ask for the same page.
func (c *testCase) browseAsNamesakes(t *rapid.T) {
	r, admitted := c.drawCacheable(t), 0
	for _, token := range c.tokens {
		r.credentials[inTokenCookie] = token
		if token.user == "ada" && token.issuer != "" &&
			c.check(t, r).page != nil {
			admitted++
		}
	}
	if admitted > 1 {
		c.seen["namesakes"]++
	}
}

// sendRangesAndConditionals has a client send range and conditional requests, each followed by a plain one.
func (c *testCase) sendRangesAndConditionals(t *rapid.T) {
	r, tag := c.drawCacheable(t), `"unknown"`
	for range 3 {
		r.method, r.extra = http.MethodGet, pick(t, "header",
			"Range: bytes=9999-", "Range: bytes=9999-", "Range: bytes=1-2", "Range: bytes=-3", "Range: bytes=2-1",
			"X-Variant: other",
			"If-None-Match: "+tag, "If-None-Match: "+tag, `If-None-Match: "other"`, `If-Match: "other"`,
			"If-Match: "+tag)
		c.check(t, r)
		r.method, r.extra = pick(t, "method", http.MethodGet, http.MethodGet, http.MethodHead), ""
		if got := c.check(t, r).header.Get("Etag"); got != "" {
			tag = got
		}
	}
}

// awaitRevalidation has a client ask for a stale page until it gets the result of a background revalidation.
func (c *testCase) awaitRevalidation(t *rapid.T) {
	r := c.drawCacheable(t)
	r.upstream = alwaysStale
	c.check(t, r)
	first := c.check(t, r)
	if !isHit(first) {
		return
	}
	if err := harness.Await(func() error {
		if got := c.check(t, r); got.header.Get("X-Page") == first.header.Get("X-Page") {
			return errors.New("the stale response was not revalidated")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	c.seen["background revalidation"]++
}

// write has one client change a page that another has read, directly or as the Location of another page.
func (c *testCase) write(t *rapid.T) {
	reader := c.drawCacheable(t)
	reader.upstream = "max-age=600"
	c.check(t, reader)
	writer := request{target: reader.target}
	writer.method = http.MethodPost
	if rapid.Bool().Draw(t, "by Location") {
		uri, _ := request{target: reader.target}.encode()
		writer.path, writer.extra = "/users/7", "X-Location: "+uri
	}

	writer.client = c.drawClientFor(t, writer.target, true)
	route := c.config.routeOf(writer)
	// a key may stay in the URL
	if route == nil || reader.credentials[inQuery] != nil || writer.credentials[inQuery] != nil {
		return
	}

	visit, rejecting := c.config.evaluate(writer, route, visit{}, false)
	c.check(t, writer)
	if rejecting != nil || !slices.Contains(visit.passed, "cache") {
		return
	}
	if isHit(c.check(t, reader)) {
		t.Fatalf("the response is from before the write")
	}

	c.seen["invalidation"]++
}

func isHit(got outcome) bool {
	return slices.ContainsFunc(got.header["Cache-Status"], func(status string) bool {
		return strings.Contains(status, "; hit")
	})
}

// checkTransparent repeats a request without the caches, and compares the responses.
func (c *testCase) checkTransparent(t *rapid.T, r request, id string, got outcome) {
	want := c.send(t, c.subdomain, id+uncachedSuffix, r, false)
	if want.header["Cache-Status"] != nil {
		t.Fatalf("a cache has seen the request that must skip it: %s", want.header["Cache-Status"])
	}

	gotHeader, wantHeader := comparableHeader(got.header), comparableHeader(want.header)
	if isHit(got) {
		c.seen["transparent hit"]++
		// A hit reaches neither the upstream nor the limits after the cache, so it must not have their quotas.
		reached := c.limitsBeforeCache(c.sent[id], len(gotHeader["Ratelimit"]))
		for _, name := range []string{"Ratelimit", "Ratelimit-Policy"} {
			steps := slices.DeleteFunc(wantHeader[name], func(value string) bool { return value == `"upstream"` })
			wantHeader[name] = steps[:min(reached, len(steps))]
			if len(wantHeader[name]) == 0 {
				delete(wantHeader, name)
			}
		}
	} else if strings.Contains(got.header.Get("Cache-Status"), "fwd-status=304") {
		c.seen["revalidation"]++
	}

	if diff := cmp.Diff([]any{want.status, wantHeader, want.body}, []any{got.status, gotHeader, got.body}); diff != "" {
		t.Fatalf("the cache has changed the response (%s), -without +with:\n%s", got.header["Cache-Status"], diff)
	}
}

// limitsBeforeCache returns the number of limits that a request passes before a cache. Of several, it prefers observed.
func (c *testCase) limitsBeforeCache(s sent, observed int) (first int) {
	r := s.request
	route := c.config.routeOf(r)
	if route == nil || !s.exact || r.sent() != r.path { // the model does not predict the steps
		return observed
	}

	v, _ := c.config.evaluate(r, route, visit{}, false)
	limits, counts := 0, []int{}
	for _, policy := range v.passed {
		switch policy {
		case "rate-limit":
			limits++
		case "cache":
			counts = append(counts, limits)
		}
	}
	if len(counts) == 0 || slices.Contains(counts, observed) {
		return observed
	}

	return counts[0]
}

var quotaParameters = regexp.MustCompile(`;[rt]=\d+`)

// comparableHeader removes the headers that a cache may change, and the counters of the test and of limits.
func comparableHeader(h http.Header) http.Header {
	h = h.Clone()
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		return slices.Contains([]string{"Age", "Date", "Cache-Status", "X-Page", "X-Request-Id"}, name)
	})
	for i, value := range h["Ratelimit"] {
		h["Ratelimit"][i] = quotaParameters.ReplaceAllString(value, "")
	}
	return h
}
