package caddymodule

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// spelledTests are parts of conditions. «a¦b» stands for either spelling, and x ⇄ y for x == y or y == x.
var spelledTests = []string{
	`path_regexp('p', '«^/api(/.*)$¦^/api/(.*)$¦^(/api)/.*$¦^/(?:api)/.*$¦^/a(p)i(?:/(.*))$»')`,
	`path_regexp('p', '«^/(Admin|Api)/$¦^/A(dmin|pi)/$¦^(/Api/|/Admin/)$»')`,
	`«{path}¦{http.request.uri.path}».matches('«^/Admin(/.*)?$¦^(/Admin|/Admin/.*)$»')`,
	`«{path}¦{http.request.uri.path}».startsWith('/api/')`,
	`«{path}¦{http.request.uri.path}» ⇄ '/Admin/'`,
	`path(«'/api/*', 'admin'¦'admin', '/api/*'»)`,
	`«{path.id}¦{http.request.uri.path.id}» ⇄ 'api'`,
	`«{method}¦{http.request.method}» in [«'GET', 'post'¦'post', 'GET'»]`,
	`«{method}¦{http.request.method}» ⇄ 'get'`,
	`«{header.Host}¦{header.host}¦{http.request.header.Host}» ⇄ 'guard.test'`,
	`«{header.X-Beta}¦{header.x-beta}¦{http.request.header.X-BETA}» ⇄ '1'`,
	`«{header.tenant_id}¦{http.request.header.Tenant_ID}» ⇄ 'a'`,
	`header({'«X-Beta¦x-beta»': '1'})`,
	`«{cookie.beta}¦{http.request.cookie.beta}» ⇄ '1'`,
	`«{query.v}¦{http.request.uri.query.v}» ⇄ '2'`,
	`«{uri}¦{http.request.uri}» ⇄ '/api/a?v=2'`,
	`«{host}¦{http.request.host}» ⇄ 'route.test'`,
	`host(«'guard.test', 'a.test:80'¦'a.test:80', 'guard.test'»)`,
	`«{client_ip}¦{http.vars.client_ip}» ⇄ '127.0.0.1'`,
	`«{vars.tier}¦{http.vars.tier}» ⇄ ''`,
	`{http.auth.user.groups} ⇄ 'admin'`,
}

// speller writes a condition in one of its spellings.
type speller func(*rand.Rand) string

func randomCondition(random *rand.Rand, depth int) speller {
	switch kind := random.IntN(5); {
	case depth == 0 || kind < 2:
		test := spelledTests[random.IntN(len(spelledTests))]
		return func(r *rand.Rand) string { return spellTest(r, test) }
	case kind == 2:
		inner := randomCondition(random, depth-1)
		return func(r *rand.Rand) string { return "!(" + inner(r) + ")" }
	default:
		left, right := randomCondition(random, depth-1), randomCondition(random, depth-1)
		return func(r *rand.Rand) string {
			return inAnyOrder(r, "("+left(r)+")", [...]string{"&&", "||"}[kind-3], "("+right(r)+")")
		}
	}
}

func spellTest(r *rand.Rand, test string) string {
	for strings.Contains(test, "«") {
		before, rest, _ := strings.Cut(test, "«")
		list, after, _ := strings.Cut(rest, "»")
		spellings := strings.Split(list, "¦")
		test = before + spellings[r.IntN(len(spellings))] + after
	}

	if left, right, compares := strings.Cut(test, " ⇄ "); compares {
		test = inAnyOrder(r, left, "==", right)
	}
	if r.IntN(2) == 0 {
		test = strings.ReplaceAll(test, "'", `"`)
	}
	return test
}

func inAnyOrder(r *rand.Rand, left, operator, right string) string {
	if r.IntN(2) == 0 {
		left, right = right, left
	}
	space := [...]string{"", " ", "\n"}[r.IntN(3)]
	return left + space + operator + space + right
}

// treatment is all that the gateway makes of a condition.
type treatment struct {
	Reads     policyinfo.Reads
	Findings  lint.Findings
	Responses []string
}

func TestSpellingsOfAConditionAreTreatedAlike(t *testing.T) {
	mark.Thorough(t)
	random, upstream := seedtest.Rand(6, 2), newCountingUpstream(t)
	var seen strings.Builder
	for i := range len(spelledTests) + 30 {
		condition := randomCondition(random, 2)
		if i < len(spelledTests) {
			condition = func(r *rand.Rand) string { return spellTest(r, spelledTests[i]) }
		}

		first := condition(random)
		want := upstream.treatmentOf(t, first)
		fmt.Fprint(&seen, want.Findings, want.Responses)
		for range 2 {
			other := condition(random)
			if diff := cmp.Diff(want, upstream.treatmentOf(t, other)); diff != "" {
				t.Fatalf("want both spellings treated alike, but they differ:\n- %s\n+ %s\n%s", first, other, diff)
			}
		}
	}

	// Equal results would also follow if the conditions decided nothing.
	for _, outcome := range []string{
		"200 from chosen after 1 calls", "200 from chosen after 2 calls", "200 from other", ": 400", ": 403",
		"[dead-comparison]", "[dropped-header]", "[encoded-input]", "[list-as-string]", "[cache-bypassed]",
		"[guard-weakened]", "[opaque-condition]",
	} {
		if !strings.Contains(seen.String(), outcome) {
			t.Errorf("no condition led to %q", outcome)
		}
	}
}

// A group directly after a word once counted as a call of an unknown function, which turned the cache off.
func TestGroupInPatternKeepsTheCache(t *testing.T) {
	got := newCountingUpstream(t).treatmentOf(t, `path_regexp('p', '^/api(/.*)$')`).Responses[0]
	if want := "GET route.test/api/a?v=2: 200 from chosen after 1 calls"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// countingUpstream stands for all services. Its cacheable responses name the one that was called.
type countingUpstream struct {
	address string
	calls   atomic.Int64
}

func newCountingUpstream(t *testing.T) *countingUpstream {
	u := new(countingUpstream)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.calls.Add(1)
		w.Header().Set("Cache-Control", "public, max-age=600")
		w.Header().Set("X-Service", r.Host)
	}))
	t.Cleanup(server.Close)
	u.address = server.Listener.Addr().String()
	return u
}

func (u *countingUpstream) Dial(ctx context.Context, _ string, _ bool) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", u.address)
}

// treatmentOf uses a condition to select a route, to skip a guard, and on a step after a cache, each on its own host.
func (u *countingUpstream) treatmentOf(t *testing.T, condition string) treatment {
	t.Helper()
	g, err := offline.New(t.Context(), offline.Options{Network: u})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()

	got := treatment{Reads: when.Reads(condition)}
	apply := func(objects ...resource.Object) {
		var changes []change.Change
		for _, obj := range objects {
			changes = append(changes, change.Change{Object: obj})
		}
		results, err := g.Writer().Apply(t.Context(), changes...)
		if err != nil {
			t.Fatalf("%s: %v", condition, err)
		}
		got.Findings = append(got.Findings, results.Warnings...)
	}

	quoted, _ := json.Marshal(condition)
	route := func(name, host, service, when, use string) *resource.Route {
		return &resource.Route{
			Name: name, Namespace: "default", Hosts: []string{host}, Paths: []string{"/{id}", "/{id}/*"},
			Service: service, When: when, Use: []byte(strings.ReplaceAll(use, "WHEN", string(quoted))),
		}
	}

	apply(
		&resource.Service{Name: "chosen", Namespace: "default", URLs: []string{"http://chosen"}},
		&resource.Service{Name: "other", Namespace: "default", URLs: []string{"http://other"}},
		route("chosen", "route.test", "chosen", condition, `[{"cache": {}}, {"caddy": "header X-Match {re.p.0}"}]`),
		route("other", "route.test", "other", "", `[{"cors": {"origins": "*"}}]`),
		route("guard", "guard.test", "other", "", `[{"caddy": "error 403", "when": WHEN}]`),
		route("cached", "cache.test", "other", "", `[{"cache": {}}, {"cors": {"origins": "*"}, "when": WHEN}]`),
	)

	for _, host := range []string{"route.test", "guard.test", "cache.test"} {
		for _, target := range []string{"/api/a?v=2", "/API/a", "/Admin/", "/admin", "//api/a", "/x?v=1&v=2"} {
			for _, method := range []string{http.MethodGet, http.MethodOptions} {
				got.Responses = append(got.Responses, u.sendTwice(g, method, host+target))
			}
		}
	}

	apply(route("chosen", "route.test", "chosen", "true", `[]`)) // the exposure check reads the old condition
	return got
}

func (u *countingUpstream) sendTwice(g *offline.Gateway, method, url string) string {
	before, w := u.calls.Load(), new(httptest.ResponseRecorder)
	for range 2 {
		r := httptest.NewRequest(method, "http://"+url, nil)
		if method == http.MethodOptions {
			r.Header.Set("Origin", "https://app.test")
			r.Header.Set("Access-Control-Request-Method", "GET")
		} else {
			r.Header.Set("X-Beta", "1")
		}
		w = httptest.NewRecorder()
		g.ServeHTTP(w, r)
	}

	return fmt.Sprintf(
		"%s %s: %d from %s after %d calls", method, url, w.Code, w.Header().Get("X-Service"), u.calls.Load()-before,
	)
}
