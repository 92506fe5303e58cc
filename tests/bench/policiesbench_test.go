//go:build unix

package bench

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// policyResources are routes with the same module, which answers, each with the policy of its name.
const policyResources = `
modules:
  - {name: empty, payloadFile: empty.ts}
  - {name: answer, payloadFile: answer.ts}
secrets:
  - {name: login, data: a secret of 30 characters or so}
  - {name: staff, data: "STAFF"}
consumers:
  - {name: ada}
keys:
  - {name: a, consumer: ada, value: a-key-of-20-characters}
routes:
  - {name: none, paths: [/none], methods: [GET], modules: [answer]}
  - {name: caddy, paths: [/caddy], methods: [GET], modules: [answer], use: [{caddy: header X-Frame-Options DENY}]}
  - {name: cache, paths: [/cache], methods: [GET], modules: [answer], use: [{cache: {ttl: 1h}}]}
  - {name: cors, paths: [/cors], methods: [GET], modules: [answer], use: [{cors: {origins: "https://a.test"}}]}
  - {name: ip, paths: [/ip], methods: [GET], modules: [answer], use: [{ip: {allow: [10.0.0.0/8, 192.0.2.0/24]}}]}
  - {name: jwt, paths: [/jwt], methods: [GET], modules: [answer], use: [{jwt: {issuer: ISSUER, audience: shop}}]}
  - {name: key-auth, paths: [/key-auth], methods: [GET], modules: [answer], use: [{key-auth: {}}]}
  - {name: basic-auth, paths: [/basic-auth], methods: [GET], modules: [answer], use: [{basic-auth: {secret: staff}}]}
  - {name: mirror, paths: [/mirror], methods: [GET], modules: [answer], use: [{mirror: {to: "http://%[1]s"}}]}
  - {name: oidc, paths: [/oidc, /oauth2/callback], methods: [GET], modules: [answer], use: [{oidc: {issuer: ISSUER, client_id: shop, secret: login}}]}
  - {name: rate-limit, paths: [/rate-limit], methods: [GET], modules: [answer], use: [{rate-limit: {limit: 1000000000, window: 1m}}]}
  - {name: validate, paths: [/validate], methods: [GET], modules: [answer], use: [{validate: {query: {properties: {page: {type: integer}}}}}]}
  - {name: module, paths: [/module], methods: [GET], modules: [answer], use: [{module: empty}]}
  - {name: modules-2, paths: [/modules-2], methods: [GET], modules: [answer], use: [{module: empty}, {module: empty}]}
  - {name: modules-4, paths: [/modules-4], methods: [GET], modules: [answer], use: [{module: empty}, {module: empty}, {module: empty}, {module: empty}]}
`

// BenchmarkPolicies is the way of one request on a route with a policy that lets it pass, and on the same
// route without one. There is no upstream, whose time would differ by more than most policies take.
// What the processor does is told apart, as that hardly depends on what else runs.
func BenchmarkPolicies(b *testing.B) {
	id := openid.New(b)
	server := benchmarkServer(b, strings.NewReplacer("ISSUER", id.URL, "STAFF", staffFile()).Replace(policyResources))
	for _, bench := range []struct{ url, header, value string }{
		{"/none", "", ""},
		{"/caddy", "", ""},
		{"/cache", "", ""},
		{"/cors", "Origin", "https://a.test"},
		{"/ip", "", ""},
		{"/jwt", "Authorization", "Bearer " + id.Token("")},
		{"/key-auth", "X-API-Key", "a-key-of-20-characters"},
		{"/basic-auth", "Authorization", "Basic YWRhOm9wZW4gc2VzYW1l"}, // ada:open sesame
		{"/mirror", "", ""},
		{"/oidc", "Cookie", login(b, server)},
		{"/rate-limit", "", ""},
		{"/validate?page=7", "", ""},
		{"/module", "", ""},
		{"/modules-2", "", ""},
		{"/modules-4", "", ""},
	} {
		b.Run(strings.Trim(bench.url, "/"), func(b *testing.B) {
			r := httptest.NewRequest(http.MethodGet, "http://bench"+bench.url, nil)
			r.Header = http.Header{"Accept": {"*/*"}, "User-Agent": {"bench"}}
			if bench.header != "" {
				r.Header.Set(bench.header, bench.value)
			}

			b.ReportAllocs()
			before := processorTime()
			for b.Loop() {
				w := httptest.NewRecorder()
				server.ServeHTTP(w, r.Clone(b.Context()))
				if w.Code != http.StatusOK {
					b.Fatalf("GET %s = %d %q, want status 200", bench.url, w.Code, w.Body)
				}
			}

			b.ReportMetric(float64((processorTime()-before).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// staffFile returns an htpasswd file of ada and 800 other users, escaped for a YAML string.
func staffFile() string {
	const hash = "$2y$04$a9eYDxEE98JOnVx86AsGaO1hHNwl.TV64pI3cNHX8p37n4a3CFXCW"
	lines := []string{"ada:" + hash}
	for i := range 800 {
		lines = append(lines, "user"+strconv.Itoa(i)+":"+hash)
	}
	return strings.Join(lines, `\n`)
}

// processorTime is what this process has used.
func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// login gives the cookies of somebody who has logged in.
func login(b *testing.B, server *caddyhttp.Server) string {
	get := func(target, cookies string) *http.Response {
		r := httptest.NewRequest(http.MethodGet, target, nil)
		r.Header = http.Header{"Accept": {"text/html"}, "Cookie": {cookies}}
		w := httptest.NewRecorder()
		server.ServeHTTP(w, r)
		if w.Code != http.StatusSeeOther {
			b.Fatalf("GET %s during the login = %d %q, want status 303", target, w.Code, w.Body)
		}
		return w.Result()
	}

	begun := get("http://bench/oidc", "")
	back, err := harness.Get(begun.Header.Get("Location"))
	if err != nil {
		b.Fatal(err)
	}
	return cookies(get(back.Header.Get("Location"), cookies(begun)))
}

// cookies are those that an answer sets.
func cookies(res *http.Response) string {
	var all []string
	for _, cookie := range res.Cookies() {
		if cookie.Value != "" {
			all = append(all, cookie.Name+"="+cookie.Value)
		}
	}
	return strings.Join(all, "; ")
}
