package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestOutageIsNotBilled(t *testing.T) {
	t.Parallel()
	g, apply := startWithPlans(t)
	dead := harness.NewUpstream(t, "dead", harness.Dead).URL
	crashing := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(crashing.Close)

	g.Service("dead", nil, dead)
	g.Service("crashing", nil, crashing.URL)
	g.Service("slow", fields{"requestTimeout": "300ms"}, harness.NewUpstream(t, "slow", harness.HTTP).URL)
	g.Module("sorry", `export const errorHandler = () => new Response("sorry", { status: 500 })`)
	g.Module("standby", `export const errorHandler = () => new Response("ok")`)
	g.Module("worker", `export default { fetch: (request) => fetch(request) }`)
	g.Module("closed", `export const requestModifier = () => new Response("back soon", { status: 503 })`)
	g.Module("masking", `export default {
		async fetch(request) {
			const response = await fetch(request).catch(() => null);
			return response?.ok ? response : new Response("try later", { status: 503 });
		},
	}`)
	proxyStep := "use: [caddy: reverse_proxy " + harness.NewUpstream(t, "up", harness.HTTP).URL + "]"

	for name, tt := range map[string]struct{ route, request, billed string }{
		"refused":        {"service: dead", "502 GET /r", "0"},
		"error-page":     {"service: dead, modules: [sorry]", "500 GET /r", "0"},
		"worker":         {"service: dead, modules: [worker]", "502 GET /r", "0"},
		"maintenance":    {"use: [caddy: error 503]", "503 GET /r", "0"},
		"page":           {"use: [caddy: respond closed 503]", "503 GET /r", "0"},
		"module-page":    {"service: up, use: [module: closed]", "503 GET /r", "0"},
		"worker-passes":  {"service: up, modules: [worker]", "503 GET /r?status=503", "1"},
		"masked-error":   {"service: up, modules: [masking]", "503 GET /r?status=500", "1"},
		"masked-timeout": {"service: slow, modules: [masking]", "503 GET /r?delay=1m", "1"},
		"masked-outage":  {"service: dead, modules: [masking]", "503 GET /r", "0"},
		"step-passes":    {proxyStep, "503 GET /r?status=503", "1"},
		"standby":        {"service: dead, modules: [standby]", "200 GET /r", "1"},
		"own-error":      {"service: up", "503 GET /r?status=503", "1"},
		"crash":          {"service: crashing", "502 POST /r", "1"},
		"timeout":        {"service: slow", "504 GET /r?delay=1m", "1"},
		"worker-timeout": {"service: slow, modules: [worker]", "504 GET /r?delay=1m", "1"},
	} {
		apply(name, quotaFile("key-auth: {}, "+planQuota, tt.route))
		g.Expect(tt.request + " key")
		wantBilled(g, name, "ada="+tt.billed+" gil=0")
	}

	// The quota is not used up either, but a sliding window still slows the retries down.
	apply("retries", quotaFile("key-auth: {}, rate-limit: {limit: 3, window: 1h}, "+planQuota, "service: dead"))
	g.Expect("502 GET /r key\n502 GET /r key\n502 GET /r key\n429 GET /r key")
}

func TestLackOfVMsIsNotBilled(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.WithLimits("cpu 5s,timeout 5m,vms 1"))
	arrived, release := make(chan struct{}), make(chan struct{})
	held := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	}))
	t.Cleanup(held.Close)

	g.Service("held", nil, held.URL)
	g.Route("r", "held", `export default { fetch: (request) => fetch(request) }`, fixture.Use(
		fixture.With("key-auth", fields{}),
		fixture.With("rate-limit", fields{"name": "q", "limit": 9, "window": "month"}),
	))

	var first sync.WaitGroup
	first.Go(func() { g.Expect("200 GET /r key") })
	<-arrived
	g.Expect("503 GET /r key")
	close(release)
	first.Wait()
	wantBilled(g, "q", "ada=1")
}

func TestQuotaSkipsGatewayErrors(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("dead", nil, harness.NewUpstream(t, "dead", harness.Dead).URL)
	g.Service("slow", fields{"requestTimeout": "10ms", "retries": 0}, harness.NewUpstream(t, "slow", harness.HTTP).URL)

	quota := func(name string, limit int, skips bool) fields {
		return fields{"use": []fields{
			fixture.With("key-auth", fields{}),
			fixture.With("rate-limit", fields{
				"name": name, "limit": limit, "window": "month", "skip_gateway_errors": skips,
			}),
		}}
	}

	g.Route("up", "up", "", quota("fair", 3, true))
	g.Route("dead", "dead", "", quota("fair", 3, true))
	g.Route("slow", "slow", "", quota("fair", 3, true))
	g.Route("sorry", "dead",
		`export const errorHandler = () => new Response("sorry", { status: 503 })`, quota("fair", 3, true))
	g.Route("standby", "dead", `export const errorHandler = () => new Response("ok")`, quota("fair", 3, true))
	g.Route("plain", "dead", "", quota("plain", 1, false))

	// Only the upstream's own 503, the made-up success and the real one count.
	g.Expect(`
		502 GET /dead key
		504 GET /slow?delay=1m key
		503 GET /sorry key
		502 GET /dead key
		503 GET /up?status=503 key
		200 GET /standby key
		200 GET /up key
		429 GET /up key
		502 GET /plain key
		429 GET /plain key`)

	awaitBill(g, ",requests,3,3", ",requests,1,1")

	for _, options := range []fields{
		{"limit": 1, "window": "1h", "skip_gateway_errors": true},
		{"limit": 1, "window": "day", "count": "tokens", "skip_gateway_errors": true},
	} {
		err := g.TryPut(
			"route",
			"r",
			fields{"paths": []string{"/"}, "use": []fields{fixture.With("rate-limit", options)}},
		)
		g.WantText("the error", fmt.Sprint(err), "skip_gateway_errors is only for a quota of requests")
	}
}
