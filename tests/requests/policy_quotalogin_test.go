package requests

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	goldKey = "X-API-Key=gil-0123456789-0123456789"
	badKey  = "X-API-Key=wrong-0123456789-0123456789"

	// planQuota gives ada two requests, and gil a hundred.
	planQuota = "rate-limit: {name: NAME, limit: 2, window: month, plans: {gold: 100}}"
)

// startWithPlans returns a gateway with the consumers ada and gil, and a function that applies a file in which NAME
// stands for a new name. The file must get no warning about the order of its steps.
func startWithPlans(t *testing.T) (g *fixture.Gateway, apply func(name, file string)) {
	caddyfile := harness.Replace(fixture.Caddyfile, "storage memory", "storage memory\ndirectives reverse_proxy")
	g = fixture.StartWithKey(t, caddyfile)
	g.Put("consumer", "gil", fields{"plan": "gold"})
	g.Put("key", "gil", fields{"consumer": "gil", "value": strings.TrimPrefix(goldKey, "X-API-Key=")})
	g.Service("locked", fixture.Use(fixture.With("key-auth", fields{})), harness.NewUpstream(t, "up", harness.HTTP).URL)

	return g, func(name, file string) {
		g.T.Helper()
		fixture.WriteFile(t, g.Caddy, "f.yaml", strings.ReplaceAll(file, "NAME", name))
		out := g.CLI("apply", "-f", "f.yaml")
		if !strings.Contains(out, "applied") || strings.Contains(out, "-before-auth") {
			g.T.Fatalf("%s: apply prints\n%s", name, out)
		}
	}
}

// quotaFile returns a file with the steps of the namespace, and the other fields of the route /r.
func quotaFile(namespaceSteps, route string) string {
	const file = "namespaces: [{name: default, use: [%s]}]\nroutes: [{name: r, paths: [/r], %s}]"
	return fmt.Sprintf(file, namespaceSteps, route)
}

// wantBilled waits until the usage report has some rows for a quota, such as "ada=1 bob=0". A request is billed just
// after its response.
func wantBilled(g *fixture.Gateway, quota, want string) {
	g.T.Helper()
	g.Eventually(func() error {
		var rows []string
		for _, row := range gjson.Get(g.CLI("usage", "-o", "json"), `#(quota=="`+quota+`")#`).Array() {
			rows = append(rows, row.Get("consumer").Str+"="+row.Get("used").Raw)
		}
		if got := strings.Join(rows, " "); got != want {
			return fmt.Errorf("quota %s has billed %q, want %q", quota, got, want)
		}
		return nil
	})
}

func TestQuotaCountsUserWhereverListed(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	g.Module("chooser", `import { service } from "dgate"; export const fetchUpstream = () => service("up")`)
	g.Module("to-locked", `import { service } from "dgate"; export const fetchUpstream = () => service("locked")`)
	g.Module("page", `export const requestHandler = () => new Response("page")`)

	const (
		login      = "service: up, use: [key-auth: {}]"
		page       = `{module: page, when: "path('/r')"}`
		adminLogin = `{jwt: {issuer: "https://127.0.0.1:1", audience: a}, when: "path('/admin')"}`
	)
	for name, file := range map[string]string{
		"namespace":      quotaFile(planQuota, login),
		"same-list":      quotaFile(planQuota+", key-auth: {}", "service: up"),
		"route":          quotaFile("", "service: locked, use: ["+planQuota+"]"),
		"service-login":  quotaFile(planQuota, "service: locked"),
		"listed-twice":   quotaFile(planQuota, "service: locked, use: ["+planQuota+"]"),
		"two-quotas":     quotaFile("rate-limit: {name: d, limit: 50, window: day}, "+planQuota, login),
		"other-login":    quotaFile(`{key-auth: {}, when: "path('/v1')"}, `+planQuota, login),
		"module-serves":  quotaFile(planQuota, "service: up, use: [key-auth: {}, "+page+", "+adminLogin+"]"),
		"other-service":  quotaFile(planQuota, "service: locked, use: [{module: chooser, public: true}, key-auth: {}]"),
		"chosen-login":   quotaFile(planQuota, "service: up, use: [module: to-locked]"),
		"no-service":     quotaFile("", "use: ["+planQuota+", module: to-locked]"),
		"before-rewrite": quotaFile("{"+planQuota+`, when: "path('/r')"}, caddy: rewrite * /new`, login),
	} {
		apply(name, file)
		g.Expect(`
			200 GET /r ` + goldKey + `
			200 GET /r ` + goldKey + `
			200 GET /r key
			200 GET /r key
			429 GET /r key
			429 GET /r key
			200 GET /r ` + goldKey)
		wantBilled(g, name, "ada=2 gil=3")
	}

	apply("unused", quotaFile(planQuota, login))
	wantBilled(g, "unused", "ada=0 gil=0")

	// The guard of /r also judges the requests that an open route would pass to the same path.
	apply("bypass", quotaFile("", "service: up, use: ["+planQuota+", key-auth: {}]"))
	g.On("/open/*", fields{"stripPath": true})
	g.Expect("200 GET /open/r key\n200 GET /open/r key\n429 GET /r key")
}

// A quota that has waited for a module's choice still counts addresses if no login follows.
func TestQuotaCountsAddressesWithoutChosenLogin(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	g.Service("open", nil, harness.NewUpstream(t, "open", harness.HTTP).URL)
	g.Module("page", `export const requestHandler = () => new Response("page")`)
	g.Module("undecided", `export const fetchUpstream = () => {}`)
	g.Module("to-open", `import { service } from "dgate"; export const fetchUpstream = () => service("open")`)

	for name, route := range map[string]string{
		"chosen":    "service: up, use: [module: to-open]",
		"undecided": "service: up, use: [module: undecided]",
		"page":      "use: [module: undecided, module: page]",
	} {
		apply(name, quotaFile(planQuota, route))
		g.Expect("200 GET /r\n200 GET /r")
		got := g.Send("GET /r")
		if policy := got.Header.Get("RateLimit-Policy"); got.Status != http.StatusTooManyRequests ||
			!strings.HasPrefix(policy, `"2/month"`) {
			t.Errorf("%s: got %d with the policy %s, want 429 with 2/month", name, got.Status, policy)
		}
	}
}

func TestQuotaLocksOutNoValidKey(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	apply("q", quotaFile(planQuota, "service: locked"))

	for range 5 {
		g.Expect("401 GET /r " + badKey)
	}
	g.Expect("200 GET /r key")
	wantBilled(g, "q", "ada=1 gil=0")
}

func TestSlidingLimitLimitsFailedLogins(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	limit := harness.Replace(planQuota, "month", "31d")
	apply("q", quotaFile(limit, "service: up, use: [cors: {origins: ['https://a.test']}, key-auth: {}]"))
	g.On("/open", nil)

	// None of these is a failed login, and they all come from one address.
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() { g.Expect("200 GET /r " + goldKey) })
	}
	clients.Wait()
	g.Expect("200 GET /open\n200 GET /open\n429 GET /open")
	for range 3 {
		g.Expect(`
			204 OPTIONS /r Origin=https://a.test Access-Control-Request-Method=PUT
			401 GET /r?status=401 ` + goldKey)
	}

	g.Expect(`
		401 GET /r ` + badKey + `
		200 GET /r key
		401 GET /r
		429 GET /r ` + badKey + `
		429 GET /r key`)

	// The customers who share the address are not locked out for the rest of the window.
	header := g.Send("GET /r key").Header
	g.WantText("the policy", header.Get("RateLimit-Policy"), `"2/600s";q=2;w=600`)
	if wait, err := strconv.Atoi(header.Get("Retry-After")); err != nil || wait > 11*60 {
		t.Errorf("got Retry-After: %s, want at most about 10 minutes", header.Get("Retry-After"))
	}
}

// A limit that does not depend on the user stays before the login.
func TestPlainLimitBeforeLoginCountsAddresses(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	for name, limit := range map[string]string{
		"sliding": "rate-limit: {name: NAME, limit: 2, window: 1h}",
		"address": "rate-limit: {name: NAME, limit: 2, window: month, by: '{client_ip}'}",
	} {
		apply(name, quotaFile(limit, "service: locked"))
		g.Expect("200 GET /r key\n401 GET /r\n429 GET /r " + goldKey)
	}
}

func TestRefusalListsSpentLimits(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)

	const (
		short  = "rate-limit: {name: NAME-short, limit: 2, window: 1h}"
		roomy  = "rate-limit: {name: NAME-roomy, limit: 9, window: day}"
		longer = "rate-limit: {name: NAME-longer, limit: 2, window: 31d}"
	)
	for name, tt := range map[string]struct{ file, want string }{
		"later":  {quotaFile("key-auth: {}, "+short+", "+roomy+", "+planQuota, "service: up"), `"2/3600s" "2/month"`},
		"waited": {quotaFile(planQuota, "service: up, use: [key-auth: {}, "+longer+"]"), `"2/month" "2/2678400s"`},
	} {
		apply(name, tt.file)
		g.Expect("200 GET /r key\n200 GET /r key")
		got := g.Send("GET /r key")

		for _, field := range []string{"RateLimit", "RateLimit-Policy"} {
			var names []string
			for _, item := range got.Header.Values(field) {
				name, _, _ := strings.Cut(item, ";")
				names = append(names, name)
			}
			if got.Status != http.StatusTooManyRequests || strings.Join(names, " ") != tt.want {
				t.Errorf("%s: got %d with %s: %s, want 429 with %s", name, got.Status, field, names, tt.want)
			}
		}
		g.WantText(name, strings.Join(got.Header.Values("RateLimit"), ","), ";r=0;t="+got.Header.Get("Retry-After"))
	}
}
