package requests

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// caller is a module that passes a request to the service that has the name of the route, without its prefix.
const caller = `import { service } from "dgate"
	export async function requestHandler(ctx) {
		const r = ctx.request(), body = r.method === "GET" ? undefined : r.readBody()
		try {
			return await service(ctx.route().name.slice("call-".length)).fetch("/", { method: r.method, body })
		} catch (e) {
			return new Response(e.message, { status: 599 })
		}
	}`

// forEachServiceKind runs f with a service of each kind. The route of its name proxies to it, and call-<name> fetches
// from it.
func forEachServiceKind(g *fixture.Gateway,
	t *testing.T, prefix string, settings fields, urls []string, f func(t *testing.T, g *fixture.Gateway, name string),
) {
	g.Module("caller", caller)
	for kind, proxy := range fixture.ProxyKinds {
		t.Run(prefix+"/"+kind, func(t *testing.T) {
			g, name, all := &fixture.Gateway{Caddy: g.Caddy, T: t}, prefix+"-"+kind, fields{"proxy": proxy}
			maps.Copy(all, settings)
			g.Service(name, all, urls...)
			g.Route(name, name, "", nil)
			g.Route("call-"+name, "", "", fields{"modules": []string{"caller"}})
			f(t, g, name)
		})
	}
}

// serviceHealth returns the admin API's report on a service.
func serviceHealth(g *fixture.Gateway, name string) adminext.ServiceHealth {
	g.T.Helper()
	var reply struct{ Data adminext.ServiceHealth }
	res := g.Do(harness.Request{URL: g.Admin + "/dgate/api/v1/service/default/" + name + "/health"})
	if err := json.Unmarshal([]byte(res.Body), &reply); err != nil {
		g.T.Fatalf("decoding the health of service %s: %v\n%s", name, err, res)
	}
	if res.Status != http.StatusOK {
		g.T.Fatalf("reading the health of service %s: want 200, got %s", name, res)
	}
	return reply.Data
}

// startOverloadedUpstream starts an upstream that reads each request and responds with 429.
func startOverloadedUpstream(t *testing.T) string {
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Retry-After", "7")
		http.Error(w, "slow down", http.StatusTooManyRequests)
	}))
	t.Cleanup(up.Close)
	return up.URL
}

func TestRetryOn(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testRetryOn)
}

func testRetryOn(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s,body 100KiB"))
	busy, dead, up := startOverloadedUpstream(t), harness.NewUpstream(
		t, "dead", harness.Dead,
	), harness.NewUpstream(t, "up", harness.HTTP)

	retry := fields{"retryOn": []int{429, 503}}

	forEachServiceKind(g, t, "spare", retry, []string{
		busy + "/a", dead.URL, busy + "/b", up.URL,
	}, func(t *testing.T, g *fixture.Gateway, name string) {
		for i, size := range []int{90 << 10, 10, 0, 90 << 10, 5000, 10} {
			body := strings.Repeat(fmt.Sprint(i), size)
			sum := sha256.Sum256([]byte(body))
			for how, req := range map[string]harness.Request{
				"length":  {URL: "/" + name, Body: strings.NewReader(body)},
				"chunked": {URL: "/" + name, Body: io.MultiReader(strings.NewReader(body))},
				"fetch":   {URL: "/call-" + name, Body: strings.NewReader(body)},
			} {
				req.Method = http.MethodPost
				if e := g.Echo(req); e.SHA256 != hex.EncodeToString(sum[:]) {
					t.Errorf("%s, %d bytes: the upstream got %d others", how, size, e.BodySize)
				}
			}
		}

		for i, u := range serviceHealth(g, name).Upstreams {
			// least_conn chooses at random; a 429 may concern one client
			if kind := strings.TrimPrefix(name, "spare-"); kind != "balanced" && u.Healthy != (i != 1) {
				t.Errorf("after the retries, upstream %d is %+v, want healthy: %t", i, u, i != 1)
			}
		}
	})

	forEachServiceKind(
		g,
		t,
		"socket",
		retry,
		[]string{busy, up.URL},
		func(t *testing.T, g *fixture.Gateway, name string) {
			for range 2 {
				if replies, err := harness.Talk(g.Site+"/"+name, "hello"); err != nil || replies[0] != "hello" {
					t.Errorf("WebSocket beside an overloaded upstream = %q, %v, want the echo hello", replies, err)
				}
			}
		},
	)

	forEachServiceKind(
		g,
		t,
		"last",
		retry,
		[]string{busy, dead.URL},
		func(t *testing.T, g *fixture.Gateway, name string) {
			for _, path := range []string{"/", "/", "/call-", "/call-"} {
				for method, body := range map[string]string{http.MethodGet: "", http.MethodPost: "body"} {
					res := g.Do(harness.Request{Method: method, URL: path + name, Body: strings.NewReader(body)})
					if res.Status != http.StatusTooManyRequests {
						t.Errorf("%s %s: want the overloaded upstream's 429, got %v", method, path+name, res)
					}
					if got := res.Header.Get("Retry-After"); got != "7" {
						t.Errorf("%s %s: Retry-After = %q, want the upstream's 7", method, path+name, got)
					}
					if want := "slow down\n"; res.Body != want {
						t.Errorf("%s %s: body = %q, want the upstream's %q", method, path+name, res.Body, want)
					}
				}
			}
		},
	)

	// responseModifier sees the last response only, and a body above the limit is sent once.
	g.Service("hooked", retry, busy+"/a", busy+"/b")
	g.Route(
		"hooked",
		"hooked",
		`export const responseModifier = async (ctx) => { ctx.upstream().writeBody("1 " + new TextDecoder().decode(await ctx.upstream().readBody())) }`,
		nil,
	)

	if res := g.Do(harness.Request{URL: "/hooked"}); res.Body != "1 slow down\n" {
		t.Errorf(`GET with retries and a responseModifier: want the body modified once, "1 slow down", got %s`, res)
	}
	large := strings.Repeat("x", 200<<10)
	g.Service("large", retry, busy, up.URL)
	g.Route("large", "large", "", nil)

	for _, chunked := range []bool{false, true} {
		for _, want := range []int{http.StatusTooManyRequests, http.StatusOK} {
			body := io.Reader(strings.NewReader(large))
			if chunked {
				body = io.MultiReader(body)
			}
			res := g.Do(harness.Request{Method: http.MethodPost, URL: "/large", Body: body})
			if res.Status != want {
				t.Errorf("POST above the body limit, chunked %t: status %d, want %d", chunked, res.Status, want)
				continue
			}
			if want != http.StatusOK {
				continue
			}

			var e harness.Echo
			if err := json.Unmarshal([]byte(res.Body), &e); err != nil {
				t.Errorf("decoding the echo of a large POST, chunked %t: %v", chunked, err)
				continue
			}
			if e.BodySize != int64(len(large)) {
				t.Errorf("a large POST, chunked %t, arrived with %d bytes, want %d", chunked, e.BodySize, len(large))
			}
		}
	}
}

// totalTimeout ends a request that would otherwise wait or retry for an hour.
func TestTotalTimeout(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s,timeout 5m"))
	hangs := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(hangs.Close)

	ends := func(t *testing.T, g *fixture.Gateway, name string) {
		if res := g.Do(harness.Request{URL: "/" + name}); res.Status != http.StatusGatewayTimeout {
			t.Errorf("GET beyond totalTimeout: want 504, got %s", res)
		}
		if res := g.Do(harness.Request{URL: "/call-" + name}); res.Status != 599 ||
			!strings.Contains(res.Body, "totalTimeout") {
			t.Errorf("fetch beyond totalTimeout: want 599 with an error that names the option, got %s", res)
		}
		if _, err := harness.Talk(g.Site + "/" + name); err == nil || !strings.Contains(err.Error(), "504") {
			t.Errorf("WebSocket handshake beyond totalTimeout = %v, want an error with 504", err)
		}
	}

	forEachServiceKind(g, t, "hangs", fields{"totalTimeout": "50ms"}, []string{hangs.URL, hangs.URL + "/b"}, ends)
	insists := fields{"load_balancing": fields{"try_duration": "1h", "try_interval": "5ms"}}
	forEachServiceKind(
		g, t, "insists", fields{"totalTimeout": "50ms", "proxy": insists},
		[]string{harness.NewUpstream(t, "dead", harness.Dead).URL}, ends,
	)
}

// service().fetch continues the trace of the request, with and without Caddy's tracing.
func TestServiceFetchSendsTraceparent(t *testing.T) {
	t.Parallel()
	up, trace := harness.NewUpstream(t, "up", harness.HTTP), strings.Repeat("ab", 16)
	for site, directive := range map[string]string{"tracing": "tracing\n", "passing": ""} {
		c := harness.New(t, harness.Replace(fixture.WithLimits("cpu 10s"), "\tdgate\n}\n", directive+"\tdgate\n}\n"))
		c.Setenv("OTEL_TRACES_EXPORTER", "none")
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}

		forEachServiceKind(
			(&fixture.Gateway{Caddy: c, T: t}),
			t,
			site,
			nil,
			[]string{up.URL},
			func(t *testing.T, g *fixture.Gateway, name string) {
				for _, sampled := range []string{"-00", "-01"} {
					sent := "00-" + trace + "-" + strings.Repeat("cd", 8) + sampled
					got := g.Echo(harness.Request{
						URL: "/call-" + name, Header: http.Header{"Traceparent": {sent}},
					}).Headers["Traceparent"]
					if !strings.HasPrefix(got, "00-"+trace) {
						t.Errorf("sent %s, and the upstream got %q, want the same version and trace ID", sent, got)
					}
					if !strings.HasSuffix(got, sampled) {
						t.Errorf("sent %s, and the upstream got %q, want the same flags", sent, got)
					}
					if (got == sent) != (directive == "") {
						t.Errorf("sent %s, and the upstream got %q, want it unchanged: %t", sent, got, directive == "")
					}
				}
			},
		)
	}
}

// A redirect within a service has the same forwarding headers as the first request.
func TestServiceFetchAfterRedirect(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Service("s", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route(
		"r",
		"",
		`import { service } from "dgate"; export const requestHandler = (ctx) => service("s").fetch(ctx.request().query.get("path"))`,
		nil,
	)

	first := g.Echo(harness.Request{URL: "/r?path=/"})
	redirected := g.Echo(harness.Request{URL: "/r?path=" + url.QueryEscape("/?status=302&header=Location:/echo")})
	for _, name := range []string{"Via", "X-Forwarded-Host"} {
		if got, want := redirected.Headers[name], first.Headers[name]; got != want || redirected.Path != "/echo" {
			t.Errorf("%s of %s: %q, want %q", name, redirected.Path, got, want)
		}
	}
}
