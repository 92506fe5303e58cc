package model

import (
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// caseCount is the default number of cases of each model, and sampleCount that of its sample.
const caseCount, sampleCount = 120, 10

func TestMain(m *testing.M) {
	_ = flag.Set("rapid.steps", "12") // the command line wins
	harness.Main(m)
}

func TestAccessModel(t *testing.T) {
	mark.Thorough(t)
	count := mark.Sample(t, sampleCount, caseCount)
	for _, kind := range stepKinds() {
		if stepGenerators[kind] == nil {
			t.Fatalf("stepGenerators has no model of the policy %s", kind)
		}
	}

	// At level DEBUG, Caddy logs more, and requests go through reverse_proxy instead of the fast path.
	normal, debug := start(t, "INFO"), start(t, "DEBUG")
	seen, cases := map[string]int{}, 0
	newCase := func(t *rapid.T) *testCase {
		cases++
		return &testCase{
			system:    pick(t, "system", normal, normal, normal, debug),
			subdomain: fmt.Sprint("case", cases),
			sent:      map[string]sent{},
			seen:      seen,
		}
	}

	t.Run("guards", func(t *testing.T) {
		seedtest.Check(t, count, func(t *rapid.T) {
			c := newCase(t)
			c.generator = c.system.generator.focus(t)
			c.config = c.generator.config(t, cases*1000)
			c.config.subdomains = []string{c.subdomain}
			c.store(t, c.config)
			t.Repeat(map[string]func(*rapid.T){
				"browse": c.browse, "crowd": c.browseAsSeveralClients, "respell": c.respell, "change": c.change,
			})
		})
	})

	t.Run("caches", func(t *testing.T) {
		seedtest.Check(t, count, func(t *rapid.T) {
			c := newCase(t)
			c.generator = c.system.generator.focusOnCaches(t)
			c.config = c.generator.cachingConfig(t, cases*1000)
			c.config.subdomains = []string{c.subdomain}
			c.store(t, c.config)

			t.Repeat(map[string]func(*rapid.T){
				"crowd":     c.browseAsSeveralClients,
				"namesakes": c.browseAsNamesakes,
				"resume":    c.sendRangesAndConditionals,
				"linger":    c.awaitRevalidation,
				"write":     c.write,
				"change":    c.change,
			})
		})
	})

	for _, s := range []*system{normal, debug} {
		s.checkStreamsEnd(t)
		s.checkLogs(t)
	}

	// The properties must not hold merely because nothing happens.
	t.Log(seen)
	if count != caseCount || !seedtest.Default() {
		return
	}

	for _, event := range append(
		stepKinds(), "rejection", "cache hit", "ambiguous path", "502", "opening", "stream", "transparent hit",
		"206", "304", "412", "416", "revalidation", "background revalidation", "namesakes", "invalidation",
		"route by host", "route by condition", "rewritten path", "problem details",
	) {
		if seen[event] == 0 && !t.Failed() {
			t.Errorf("no test case had the event %q, want at least one", event)
		}
	}
}

// testCase is one sequence of changes and requests. Its subdomain and its keys are new, so that it does not depend
// on earlier cases.
type testCase struct {
	*system
	generator generator
	config    config
	subdomain string
	last      target          // of the last crowd
	sent      map[string]sent // by request ID
	seen      map[string]int  // counts events and admitting policies
}

type sent struct {
	request
	route string
	users []string
	exact bool // the model has predicted the outcome
}

// browse has a client that is admitted somewhere ask for every page. Pages meet in caches after a rewrite.
func (c *testCase) browse(t *rapid.T) {
	to := c.drawTarget(t)
	who := c.drawClientFor(t, to, true)
	for _, to.path = range paths {
		c.check(t, request{who, to})
	}
}

// browseAsSeveralClients has several clients ask for the same page, perhaps that of before a change. Users meet in
// caches.
func (c *testCase) browseAsSeveralClients(t *rapid.T) {
	if c.last.path == "" || !oneIn(t, "same page", 3) {
		c.last = c.drawTarget(t)
	}
	for _, admitted := range []bool{true, true, true, false, true, false} {
		c.check(t, request{c.drawClientFor(t, c.last, admitted), c.last})
	}
}

// respell has a client try every spelling of a path. Mostly, it is rejected with the canonical one.
func (c *testCase) respell(t *rapid.T) {
	admitted := oneIn(t, "admitted", 4)
	r := drawPreferring(5, func() request {
		to := c.drawTarget(t)
		return request{c.drawClientFor(t, to, admitted), to}
	}, func(r request) bool { return c.config.admits(r) == admitted })
	for _, r.spelling = range spellings {
		c.check(t, r)
	}
	r.spelling, r.method = spelling{}, http.MethodHead
	c.check(t, r)
}

func (c *testCase) drawTarget(t *rapid.T) target {
	return drawPreferring(5, func() target {
		if c.generator.caching {
			return target{
				host:     hostNames[0],
				method:   http.MethodGet,
				path:     pick(t, "path", paths[:3]...),
				upstream: pick(t, "upstream", cachingUpstreams...),
			}
		}

		return target{
			host: pick(t, "host", hostNames...), method: pick(t, "method", "GET", "GET", "GET", "GET", "POST"),
			path: pick(t, "path", paths...),
			upstream: pick(
				t, "upstream", "max-age=600", "max-age=600", "max-age=600", "max-age=600", "", "public, max-age=600",
				"private, max-age=600", "hang up", "stream",
			),
		}
	}, func(to target) bool { return c.config.routeOf(request{target: to}) != nil })
}

func (c *testCase) drawClientFor(t *rapid.T, to target, admitted bool) client {
	return drawPreferring(12, func() client { return c.drawClient(t, c.config, to.host) }, func(who client) bool {
		return c.config.admits(request{who, to}) == admitted
	})
}

// drawPreferring returns the first of some drawn values that is wanted, or the last. Without it, most requests would
// have no route or be rejected.
func drawPreferring[T any](attempts int, draw func() T, wanted func(T) bool) (value T) {
	for range attempts {
		value = draw()
		if wanted(value) {
			break
		}
	}
	return value
}

// routeOf returns the route of a request's canonical path, or nil. Upstreams treat HEAD as GET.
func (c config) routeOf(r request) *route {
	r.method = strings.Replace(r.method, http.MethodHead, http.MethodGet, 1)
	return c.namespaces[c.hosts[r.host]].match(r)
}

func (c config) admits(r request) bool {
	route := c.routeOf(r)
	if route == nil {
		return false
	}
	_, rejecting := c.evaluate(r, route, visit{}, false)
	return rejecting == nil
}

// evaluate runs a request through the model of a route.
func (c config) evaluate(r request, route *route, mode visit, guardsOnly bool) (*visit, *step) {
	v := &mode
	v.request, v.namespace = r, c.hosts[r.host]
	v.keyVersion = c.namespaces[v.namespace].keyVersion
	return v, v.runChain(c.namespaces[v.namespace].chain(route), guardsOnly)
}

// check sends a request and compares the outcome with the model.
func (c *testCase) check(t *rapid.T, r request) outcome {
	name := c.config.hosts[r.host]
	n, id := c.config.namespaces[name], fmt.Sprint(c.subdomain, "-", len(c.sent))
	literal := r // as the gateway routes it
	if r.spelling.loose {
		literal.path = r.sent()
	}

	// The model predicts the outcome of these. For the others, it says only what must not happen.
	// Beside a guard, /admin is also a spelling of /admin/.
	strict := n.mayCheckSpellings()
	exact := ((r.spelling.loose && !strict) || r.sent() == r.path) && r.method != http.MethodHead &&
		(!strict || r.path != "/admin")
	route := c.config.routeOf(literal)
	var want *visit
	var rejecting *step
	if route != nil {
		want, rejecting = c.config.evaluate(literal, route, visit{}, false)
	}

	byKey := exact && route != nil && rejecting == nil && want.plan != ""

	got := c.send(t, c.subdomain, id, r, byKey)
	t.Logf("%s: %d", r, got.status)
	c.seen[fmt.Sprint(got.status)]++
	this := sent{request: r, exact: exact}
	for _, p := range got.arrived {
		this.route, this.users = p.route, c.checkArrival(t, r, literal, p)
	}
	if got.page != nil && got.arrived == nil { // a background revalidation may follow
		this.users, _ = c.checkGuards(t, r, literal, got.page.route)
	}

	c.sent[id] = this

	switch {
	case got.status == http.StatusBadRequest && got.page == nil && !exact:
		c.seen["ambiguous path"]++
	case exact && (route == nil || rejecting != nil):
		c.seen["rejection"]++
		if len(got.arrived) > 0 {
			t.Fatalf("the upstream got %v (status %d), want nothing: the model rejects the request at %v",
				got.arrived, got.status, toJSON(rejecting))
		}
		if got.status == http.StatusInternalServerError && r.pass != "throw" {
			t.Fatalf("got status 500 although no module throws, want a rejection at %v", toJSON(rejecting))
		}

		if strings.HasPrefix(got.header.Get("Location"), "https://moved.test") {
			c.seen["redirect"]++ // no request passes that step
		}
		if strings.HasPrefix(got.header.Get("WWW-Authenticate"), "Basic ") {
			c.seen["basic-auth"]++ // nor that one
		}
		if n.jsonErrors && got.status >= 400 && (rejecting == nil || rejecting.module == "") {
			providers := route != nil && strings.Contains(got.body, `"param":null`) && // llm has its own format
				slices.ContainsFunc(n.chain(route), func(s step) bool { return s.policy == "llm" })
			c.seen["problem details"]++
			if !providers &&
				!strings.Contains(got.body, fmt.Sprintf(`"status":%d`, got.status)) {
				t.Fatalf("status %d has the body %q, although the namespace has errors: json", got.status, got.body)
			}
		}

	case exact:
		if wantStatus := map[bool]int{
			true: http.StatusBadGateway, false: http.StatusOK,
		}[r.upstream == "hang up"]; got.status != wantStatus && r.extra == "" {
			t.Fatalf("got status %d; the model admits the request on route %s", got.status, route.name)
		}
		c.checkAdmitted(t, name+"/"+route.name, n.chain(route), want, got)
		c.checkRouted(t, r, n, route, got)
		if byKey && r.upstream == "stream" {
			c.seen["stream"]++
		}
	}
	if got.page != nil && got.page.requestID != id {
		c.checkCached(t, r, literal, *got.page, exact, route)
	}

	if n.hasCache() {
		c.checkTransparent(t, r, id, got)
	}
	return got
}

// checkAdmitted compares what the upstream and the client got with the prediction.
func (c *testCase) checkAdmitted(t *rapid.T, route string, chain []step, want *visit, got outcome) {
	for _, p := range got.arrived {
		if p.route != route {
			t.Fatalf("route %s served the request, want %s", p.route, route)
		}
		for _, header := range identityHeaders(chain) {
			if value := strings.Join(p.header[header], ", "); value != want.identity[header] {
				t.Fatalf("the upstream got %s: %q, want %q", header, value, want.identity[header])
			}
		}

		if allowed := got.header.Get("Access-Control-Allow-Origin") == origin; allowed != (want.cors != nil &&
			*want.cors) {
			t.Fatalf(
				"got Access-Control-Allow-Origin: %q, which the cors step that applies does not set",
				got.header.Get("Access-Control-Allow-Origin"),
			)
		}

		for _, policy := range want.passed {
			c.seen[policy]++
		}
	}
}

// checkRouted counts how a route was selected, and checks the result of its rewrite.
func (c *testCase) checkRouted(t *rapid.T, r request, n *namespace, route *route, got outcome) {
	if route.hosts != nil {
		c.seen["route by host"]++
	}
	if route.when != nil {
		c.seen["route by condition"]++
	}
	if !route.rewrite || r.sent() != r.path ||
		slices.ContainsFunc(n.chain(route), func(s step) bool { return s.rewrites }) {
		return
	}

	for _, p := range got.arrived {
		c.seen["rewritten path"]++
		if p.path != route.upstreamPath(r.path) {
			t.Fatalf("the upstream got the path %s, want %s", p.path, route.upstreamPath(r.path))
		}
	}
}

// checkGuards checks that a request has passed every guard of the route that has served it. It returns the verified
// users, and the route's steps. Whether a spelling reaches the page of another route is left to TestUpstreamModel.
func (c *testCase) checkGuards(t *rapid.T, r, literal request, servedBy string) (users []string, steps []step) {
	name := c.config.hosts[r.host]
	n := c.config.namespaces[name]
	at := slices.IndexFunc(n.routes, func(candidate route) bool { return name+"/"+candidate.name == servedBy })
	if at < 0 {
		t.Fatalf("the response is from route %s, which namespace %s does not have", servedBy, name)
	}

	served := &n.routes[at]
	rewrites := served.stripPath || served.rewrite ||
		slices.ContainsFunc(n.chain(served), func(s step) bool { return s.rewrites })
	v, rejecting := c.config.evaluate(literal, served, visit{anyPath: literal.path != r.sent() && rewrites}, true)
	if rejecting != nil {
		t.Fatalf("route %s served the request, although its step %s rejects it; its steps are %s",
			servedBy, toJSON(rejecting), toJSON(n.chain(served)))
	}

	return v.users, n.chain(served)
}

// checkArrival checks a request that has reached the upstream, and returns the verified users.
func (c *testCase) checkArrival(t *rapid.T, r, literal request, p page) []string {
	users, steps := c.checkGuards(t, r, literal, p.route)
	for _, header := range identityHeaders(steps) {
		for _, value := range p.header[header] {
			if !slices.ContainsFunc(r.credentials[:], func(held *credential) bool {
				return held != nil && held.identity(header) == value
			}) {
				t.Fatalf("the upstream got %s: %s, which is in none of the client's credentials", header, value)
			}
		}
	}
	return users
}

// checkCached checks a response that was made for an earlier request.
func (c *testCase) checkCached(t *rapid.T, r, literal request, p page, exact bool, route *route) {
	c.seen["cache hit"]++
	first := c.sent[p.requestID]
	if exact && route == nil {
		t.Fatalf("got the response that route %s cached for %s, want no route to match", p.route, first.request)
	}
	if exact && p.route != c.config.hosts[r.host]+"/"+route.name {
		t.Fatalf("got the response that route %s cached for %s, want one of route %s/%s",
			p.route, first.request, c.config.hosts[r.host], route.name)
	}
	if first.host != r.host || first.path != r.path {
		t.Fatalf("got the response that route %s cached for %s, want one for host %s and path %s",
			p.route, first.request, r.host, r.path)
	}

	users, _ := c.checkGuards(t, r, literal, p.route)
	if strings.HasPrefix(r.upstream, "private") {
		t.Fatalf("%q got the private response for %q, want it never cached: %s", users, first.users, first.request)
	}
	if strings.HasPrefix(r.upstream, "public") {
		return // users may share it
	}

	if exact && first.exact {
		if !slices.Equal(users, first.users) {
			t.Fatalf("%q got the response cached for %q, want their own: %s", users, first.users, first.request)
		}
	}
}

func identityHeaders(chain []step) (headers []string) {
	for _, s := range chain {
		headers = append(headers, s.identity...)
	}
	return headers
}

// exposureWarning matches the warnings of docs/exposure.md, and no others.
var exposureWarning = regexp.MustCompile(`no longer requires|no longer checked|may admit more clients`)

// change edits the configuration.
func (c *testCase) change(t *rapid.T) {
	before := c.config.clone()
	for range pick(t, "edits", 1, 1, 2) {
		c.generator.edit(t, c.config)
	}
	c.checkWarned(t, before, c.store(t, c.config))
}

// checkWarned checks that the response to a change has a warning if the change lets in a guest.
func (c *testCase) checkWarned(t *rapid.T, before config, response string) {
	for r := range guests {
		from := before.routeOf(r)
		if from == nil {
			continue
		}

		_, guard := before.evaluate(r, from, visit{}, true)
		if guard == nil || (guard.redirects && guard.when == nil) { // a redirect of all clients needs no warning
			continue
		}
		if !c.config.admits(r) || c.check(t, r).page == nil {
			continue
		}
		if !exposureWarning.MatchString(response) {
			t.Fatalf(
				"%s no longer rejects this request, but the change has no exposure warning: %s",
				toJSON(guard),
				response,
			)
		}

		c.seen["opening"]++
		return
	}
}

// guests yields every request without credentials.
func guests(yield func(request) bool) {
	for _, host := range hostNames {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			for _, path := range paths {
				for i := range len(addresses) * len(tenants) * len(levels) {
					who := client{address: addresses[i%2], tenant: tenants[i/2%3], level: levels[i/6]}
					if !yield(request{who, target{host: host, method: method, path: path, upstream: "no-store"}}) {
						return
					}
				}
			}
		}
	}
}
