package node

import (
	"crypto/elliptic"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// startBreakableServer starts a server that responds with 503 while the result is true.
func startBreakableServer(t *testing.T, working http.Handler) (url string, broken *atomic.Bool) {
	t.Helper()
	broken = new(atomic.Bool)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		working.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, broken
}

// Dependencies break and recover in a random order. After each step, exactly the broken ones are failing.
func TestNothingFailsSilently(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) { testNothingFailsSilently(t, seedtest.Rand(7, 1)) })
}

func testNothingFailsSilently(t *testing.T, random *rand.Rand) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	broken := map[string]*atomic.Bool{}
	var steps []string

	dependency := func(task string) (url string) {
		url, broken[task] = startBreakableServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "max-age=1, stale-while-revalidate=3600, stale-if-error=3600")
		}))
		steps = append(steps, task, task)
		return url
	}

	call := func(task string) string {
		return `const call = async () => { if (!(await fetch("` + dependency(task) + `")).ok) throw Error("no feed") };`
	}
	g.Put("module", "rates", fields{
		"schedule": "@every 1s", "payload": []byte(call("job") + `export const scheduled = call`),
	})

	g.Route("late", "up", call("waitUntil")+`export const requestModifier = (ctx) => { ctx.waitUntil(call()) }`, nil)
	g.Route("copied", "up", "", fields{"use": []fields{{"mirror": fields{"to": dependency("mirror")}}}})
	g.Service("cached", nil, dependency("cache revalidation"))
	g.Route("cached", "cached", "", fields{"use": []fields{{"cache": fields{}}}})
	checks := fields{"health_checks": fields{"active": fields{"uri": "/", "interval": "1s"}}}
	g.Service("checked", fields{"proxy": checks}, dependency("upstream"))
	g.ExpectStatus(g.Site+"/cached", http.StatusOK)

	random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, task := range steps {
		broken[task].Store(!broken[task].Load())
		g.Eventually(func() error {
			for _, path := range []string{"/late", "/copied", "/cached"} {
				g.Do(harness.Request{URL: g.Site + path})
			}
			failing := slices.DeleteFunc(
				fixture.QueryStats[traffic.Events](g, "/events").Failing,
				func(e event.Event) bool {
					return strings.HasSuffix(e.Name, " of cached") // a consequence of the failed revalidations
				},
			)

			for task, broken := range broken {
				if fixture.HasEvent(failing, task, event.Failing) != broken.Load() {
					return fmt.Errorf("%s is broken: %t, but failing are %v", task, broken.Load(), failing)
				}
			}
			return nil
		})
		if broken[task].Load() {
			_, failing, _ := strings.Cut(g.CLI("status", "-o", "table"), "Failing:")
			g.WantText("status", failing, "in default: "+task)
			g.AwaitEvent(task, event.Failing)
		} else {
			g.AwaitEvent(task, event.Recovered)
		}
	}
}

func TestStaleKeysAreReported(t *testing.T) {
	t.Parallel()
	issuer := openid.New(t)
	keys, broken := startBreakableServer(t, issuer.Config.Handler)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	token := fixture.With("jwt", fields{"jwks": keys + "/keys?key=hidden", "audience": "shop"})
	g.Route("r", "up", "", fixture.Use(token))

	get := func() *harness.Answer {
		header := http.Header{"Authorization": {"Bearer " + issuer.Token("")}}
		return g.Do(harness.Request{URL: g.Site + "/r", Header: header})
	}
	if got := get(); got.Status != http.StatusOK {
		t.Fatalf("GET with a valid token = %s, want 200", got)
	}

	broken.Store(true)
	issuer.Rotate(elliptic.P256())
	g.Eventually(func() error {
		if got := get(); got.Status != http.StatusUnauthorized || strings.Contains(fmt.Sprint(got.Header), keys) {
			t.Fatalf("GET with a key that cannot be fetched = %s, want 401 without %s in the headers", got, keys)
		}
		failed := fixture.QueryStats[traffic.Failures](g, "/failures?limit=1").Events
		if len(failed) == 0 || !strings.Contains(failed[0].Reason, "stale: "+keys) {
			return fmt.Errorf("last failure = %+v, want a reason that calls %s stale", failed, keys)
		}
		return nil
	})

	g.WantText("log", g.Log(), "keys are stale", "503 Service Unavailable")
	out := g.CLI("stats", "events")
	if !strings.Contains(out, "JWKS") {
		t.Errorf("stats events printed %q, want an event about the JWKS", out)
	}
	if shown := out + g.Log(); strings.Contains(shown, "hidden") {
		t.Errorf("the events or the log show the query of the JWKS URL, want it left out:\n%s", shown)
	}

	g.Put("secret", "login", fields{"data": openid.ClientSecret})
	oidc := fields{"issuer": keys, "client_id": openid.ClientID, "secret": "login"}
	g.Route("login", "up", "", fields{"use": []fields{{"oidc": oidc}}})
	g.Do(harness.Request{URL: g.Site + "/login", Header: http.Header{"Accept": {"text/html"}}})
	g.AwaitEvent("OIDC discovery", event.Failing)

	metrics := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"})
	g.WantText("metrics", metrics.Body,
		`dgate_identity_providers_failing{namespace="default",task="JWKS"} 1`,
		`dgate_identity_providers_failing{namespace="default",task="OIDC discovery"} 1`)
}

// A failed request shows the gateway's own messages, without what the client has sent.
func TestReasonsOfHostErrors(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for i, tc := range [][2]string{
		{`getDocument({ id: sent })`, "TypeError: getDocument: expected the "},
		{`getDocument(sent, sent)`, "collection not found: … (not_found)"},
		{`ctx.request().path = sent`, "request.path: … does not start with /"},
		{`ctx.request().path = "v2"`, `request.path: "v2" does not start with /`},
		{`new URL(sent)`, "Invalid URL: …"},
		{`new TextDecoder(sent)`, `TextDecoder: the encoding "…" is not supported`},
		{`crypto.subtle.digest(sent, new Uint8Array(1))`, "… is not supported"},
	} {
		name := fmt.Sprint("r", i)
		g.Route(name, "", `import { getDocument } from "dgate/state";
			export const requestHandler = async (ctx) => {
				const sent = ctx.request().headers.get("X-Sent"); await (`+tc[0]+`) }`, nil)
		g.Do(harness.Request{URL: g.Site + "/" + name, Header: http.Header{"X-Sent": {"s3cret"}}})
		reason := g.AwaitFailures("route="+name, 1)[0].Reason
		if !strings.Contains(reason, tc[1]) || strings.Contains(reason, "s3cret") {
			t.Errorf("%s: got %s, want %s", tc[0], reason, tc[1])
		}
	}
}
