package requests

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// itemList returns a JSON object of about size bytes.
func itemList(size int) string {
	var b strings.Builder
	b.WriteString(`{"items":[`)
	for i := 0; b.Len() < size; i++ {
		fmt.Fprintf(&b, `{"id":%d,"name":"item %d","tags":["a","b"],"price":{"amount":%d,"currency":"EUR"}},`, i, i, i)
	}
	return b.String() + `{"id":-1}]}`
}

// serveBody starts an upstream that responds with body.
func serveBody(t testing.TB, body string) string {
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(up.Close)
	return up.URL
}

const (
	addField = `export const responseModifier = async (ctx) => { const b = await ctx.upstream().readJson(); ctx.upstream().writeJson({ ...b, seen: true }) }`
	mapItems = `export const responseModifier = async (ctx) => {
		const b = await ctx.upstream().readJson()
		ctx.upstream().writeJson({ items: b.items.map((i) => ({ ...i })), seen: true })
	}`
)

// A burst of bodies that need several times the heap limit together does not fail, however a script gets them.
func TestBurstOfLargeBodies(t *testing.T) {
	t.Parallel()
	list := itemList(200 << 10)
	seen := strings.TrimSuffix(list, "}") + `,"seen":true}`
	g := fixture.Start(t, fixture.WithLimits("cpu 10s,timeout 5m,heap 2MiB,body 1MiB"))
	g.Service("up", nil, serveBody(t, list))
	g.Route("route", "up", mapItems, nil)
	g.Route("step", "up", "", fixture.Use(fields{"module": "route"}))

	g.Route(
		"request",
		"",
		`export const requestHandler = (ctx) => ctx.response().json({ items: ctx.request().readJson().items.map((i) => ({ ...i })), seen: true })`,
		nil,
	)

	g.Route("fetch", "", `import { service } from "dgate"
		export const requestHandler = async () => Response.json({ items: (await (await service("up").fetch("/")).json()).items.map((i) => ({ ...i })), seen: true })`, nil)
	for path, body := range map[string]string{"/route": "", "/step": "", "/request": list, "/fetch": ""} {
		got := g.AtOnce(16, path, body, seen)
		delete(got, "503, Retry-After: 1") // on a very slow machine
		if len(got) != 1 || got["ok"] == 0 {
			t.Errorf("outcomes of 16 requests at once to %s, apart from 503 = %v, want ok and no other", path, got)
		}
	}
}

// When other requests hold the whole budget, a large body gets 503, although the script catches errors.
func TestMemoryBudgetIsUsedUp(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("x", 1<<20)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s,timeout 6s,heap 2MiB,body 1MiB"))
	g.Service("up", nil, serveBody(t, body))
	g.Route("hold", "", `export async function requestHandler(ctx) {
		ctx.request().readBody()
		for (;;) { ctx.response().send("."); await new Promise((done) => setTimeout(done, 10)) }
	}`, nil)

	g.Route(
		"route", "up",
		`export const responseModifier = async (ctx) => { try { await ctx.upstream().readBody() } catch {} }`, nil,
	)
	g.Route("step", "up", "", fixture.Use(fields{"module": "route"}))

	g.Route(
		"request",
		"",
		`export function requestHandler(ctx) { try { ctx.response().send(ctx.request().readBody()) } catch { ctx.response().status(400) } }`,
		nil,
	)

	var holders []io.Closer
	for range 2 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.Site+"/hold", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res, err := harness.Client.Do(req) //nolint:bodyclose // below
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("POST /hold to use up the budget = %v, %v; want 200", res, err)
		}
		holders = append(holders, res.Body)
	}

	large := map[string]string{"/route": "", "/step": "", "/request": body[:100<<10]}
	var wg sync.WaitGroup
	for path, sent := range large {
		wg.Go(func() {
			if got := g.AtOnce(1, path, sent, "never"); got["503, Retry-After: 1"] != 1 {
				t.Errorf("a large body at %s with the budget used up = %v, want 503 with Retry-After: 1", path, got)
			}
		})
	}

	wg.Wait()
	if got := g.AtOnce(1, "/request", "small", "small"); got["ok"] != 1 {
		t.Errorf("a small body with the budget used up = %v, want ok", got)
	}
	for _, holder := range holders {
		_ = holder.Close()
	}

	if err := harness.Await(func() error {
		if got := g.AtOnce(1, "/route", "", body); got["ok"] != 1 {
			return fmt.Errorf("a large body after the budget was freed = %v, want ok", got)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}

// A hanging upstream uses up the VMs of its own route, but not those of others with the same module.
func TestHangingUpstreamKeepsToItsRoute(t *testing.T) {
	t.Parallel()
	const vms = 2
	arrived, release := make(chan struct{}, 2*vms+2), make(chan struct{})
	hangs := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-release
	}))
	t.Cleanup(hangs.Close)

	g := fixture.Start(t, fixture.WithLimits(fmt.Sprint("cpu 10s,vms ", vms)))
	g.Service("hangs", nil, hangs.URL)
	g.Service("well", nil, serveBody(t, "well"))
	g.Module("both", `export const requestModifier = () => {}; export const responseModifier = () => {}`)
	uses := map[string]fields{"route": {"modules": []string{"both"}}, "step": fixture.Use(fields{"module": "both"})}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(release)

	for how, f := range uses {
		g.Route(how+"-hangs", "hangs", "", f)
		g.Route(how+"-well", "well", "", f)
		wg.Go(func() { g.AtOnce(vms, "/"+how+"-hangs", "", "") })
		for range vms {
			receive(t, arrived, "a request to the upstream")
		}

		if got := g.AtOnce(1, "/"+how+"-hangs", "", "never"); got["503, Retry-After: 1"] != 1 {
			t.Errorf("%s, beyond the limit: %v", how, got)
		}
		if got := g.AtOnce(1, "/"+how+"-well", "", "well"); got["ok"] != 1 {
			t.Errorf("%s, the other route: %v", how, got)
		}
	}
}

// service().fetch gives the same result on the fast path as through Caddy's reverse proxy, which a service with a
// proxy object uses.
func TestServiceFetchOnBothPaths(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, harness.DefaultCaddyfile)
	down := httptest.NewServer(nil)
	down.Close()

	settings := fields{"hideDGateHeaders": true, "retries": 1}
	g.Service("fast", settings, down.URL, up.URL)
	withProxy := maps.Clone(settings)
	withProxy["proxy"] = fields{"flush_interval": 0, "stream_timeout": "1h"}
	g.Service("slow", withProxy, down.URL, up.URL)

	g.Route("r", "", `import { service } from "dgate"
		export async function requestHandler(ctx) {
			const [name, path, init] = ctx.request().readJson(), res = await service(name).fetch(path, init)
			const headers = [...res.headers].filter(([name]) => name !== "date")
			const body = await res.text().catch(() => "truncated")
			return Response.json([res.status, res.statusText, headers, body.length > 9999 ? body.length : body.replace(/"remote":"[^"]*"/i, "")])
		}`, nil)

	for _, call := range [][2]any{
		{"/echo?a=1", nil},
		{
			"/echo",
			fields{
				"headers": fields{
					"X-Forwarded-For":   "192.0.2.1",
					"X-Forwarded-Proto": "https",
					"Via":               "1.1 other",
					"User-Agent":        "mine",
				},
			},
		},
		{"/?body=text", fields{"method": "HEAD"}},
		{"/?status=204", nil},
		{
			"/?status=503&body=no&header=Keep-Alive:timeout=5&header=Via:1.0+up&header=Set-Cookie:a=1&header=Set-Cookie:b=2",
			nil,
		},
		{"/?status=302&body=x&header=Location:/%3Fbody=moved", nil},
		{"/?bytes=1000000", nil},
		{"/?abort", nil},
	} {
		results := map[string]string{}
		for _, name := range []string{"fast", "slow"} {
			args, err := json.Marshal([]any{name, call[0], call[1]})
			if err != nil {
				t.Fatal(err)
			}
			res := g.Do(harness.Request{Method: http.MethodPost, URL: "/r", Body: strings.NewReader(string(args))})
			results[name] = res.Body
			if res.Status != http.StatusOK {
				t.Errorf("the handler that fetches %v from the service %s responds with %v, want 200", call, name, res)
			}
		}

		if diff := cmp.Diff(results["slow"], results["fast"]); diff != "" {
			t.Errorf("%v (-reverse proxy +fast path):\n%s", call, diff)
		}
	}
}

// BenchmarkJSONBurst has 64 clients fetch 1 MB each through a hook, with default limits.
func BenchmarkJSONBurst(b *testing.B) {
	list := itemList(1e6)
	for name, code := range map[string]string{"field": addField, "map": mapItems} {
		b.Run(name, func(b *testing.B) {
			g := fixture.Start(b, fixture.WithLimits("cpu 100ms"))
			g.Service("up", nil, serveBody(b, list))
			g.Route("r", "up", code, nil)
			failed := 0
			for b.Loop() {
				failed += 64 - g.AtOnce(64, "/r", "", strings.TrimSuffix(list, "}")+`,"seen":true}`)["ok"]
			}
			b.ReportMetric(float64(failed), "failed")
			b.ReportMetric(g.PeakMiB(), "peak-MiB")
		})
	}
}

// BenchmarkColdStart has 200 clients reach a new process at once. Its module imports zod and lodash and has both
// hooks, so each request keeps a VM during the upstream's two seconds. Run `npm ci` in tests/packages first.
func BenchmarkColdStart(b *testing.B) {
	entry, err := os.CreateTemp("../packages", "coldstart*.ts")
	if err != nil {
		b.Fatal(err)
	}
	defer os.Remove(entry.Name()) //nolint:errcheck // a temporary file

	_, err = entry.WriteString(`import { z } from "zod"; import _ from "lodash"
		const query = z.object({ delay: z.string() })
		export const requestModifier = (ctx) => { query.parse({ delay: _.trim(ctx.request().query.get("delay")) }) }
		export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Seen", "1") }`)
	if err != nil || entry.Close() != nil {
		b.Fatal("cannot write the module", err)
	}

	path, err := filepath.Abs(entry.Name())
	if err != nil {
		b.Fatal(err)
	}
	up := harness.NewUpstream(b, "up", harness.HTTP)
	failed, peak := 0, 0.0

	for b.Loop() {
		g := fixture.Start(b, fixture.WithLimits("cpu 100ms"))
		if out, err := g.Command(
			b.Context(), "dgate-cli", "module", "create", "m", "payload@="+path,
		).CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}

		g.Service("up", nil, up.URL)
		g.Route("r", "up", "", fields{"modules": []string{"m"}})
		failed += 200 - g.AtOnce(200, "/r?delay=2s&body=done", "", "done")["ok"]
		peak = max(peak, g.PeakMiB())
		if err := g.Stop(); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportMetric(float64(failed), "failed")
	b.ReportMetric(peak, "peak-MiB")
}
