package requests

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const passingWorker = `export default { fetch: (request) => fetch(request) }`

func TestWorkerOrigin(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testWorkerOrigin)
}

func testWorkerOrigin(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.WithLimits("fetch off"))
	g.Put("secret", "key", fields{"data": "sesame"})

	g.Route("front", "", `export default { fetch(request, env, ctx) {
		if (request.url.endsWith("/throws")) { ctx.passThroughOnException(); throw new Error("bug"); }
		const copy = new Request(request.url.replace("/old", "/new"), request);
		copy.headers.set("X-User", "root");
		copy.headers.set("X-Key", "guess");
		return fetch(copy);
	} }`, nil)

	g.Service("up", fields{
		"identityHeaders": fields{"X-User": "sub"}, "credential": fields{"secret": "key", "header": "X-Key"},
	}, up.URL+"/base")
	sent := http.Header{
		"Host": {"shop.test"}, "X-Api-Key": {g.Consumer("ada")},
		"Cf-Connecting-Ip": {"192.0.2.7"}, "X-Forwarded-For": {"192.0.2.7"},
	}

	for preserve, host := range map[bool]string{true: "shop.test", false: strings.TrimPrefix(up.URL, "http://")} {
		g.Route("front", "up", "", fields{
			"modules": []string{"front"}, "hosts": []string{"shop.test"}, "preserveHost": preserve,
			"use": []any{fixture.With("key-auth", fields{})},
		})

		for path, want := range map[string]string{"/same": "/same", "/old": "/new", "/throws": "/throws"} {
			e := g.Echo(
				harness.Request{Method: "POST", URL: "/front" + path, Header: sent, Body: strings.NewReader("x")},
			)
			if got := [...]string{e.Host, e.Path, e.Body}; got != [...]string{host, "/base" + want, "x"} {
				t.Errorf("%s: the upstream got %q", path, got)
			}

			headers := map[string]string{"X-User": "ada", "X-Key": "sesame", "X-Forwarded-For": "127.0.0.1"}
			if path != "/throws" {
				headers["Cf-Connecting-Ip"] = "127.0.0.1"
			}
			for name, want := range headers {
				if e.Headers[name] != want {
					t.Errorf("%s: %s is %q, want %q", path, name, e.Headers[name], want)
				}
			}
		}
	}
}

func TestWorkerOriginStreams(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testWorkerOriginStreams)
}

func testWorkerOriginStreams(t *testing.T) {
	t.Parallel()
	g := startWorkerGateway(t)
	const transforming = `export default { async fetch(request) {
		const response = await fetch(request, { body: request.body.pipeThrough(new TransformStream()) });
		return new Response(response.body.pipeThrough(new TransformStream()), response);
	} }`

	client := func(worker, path string, http2 bool) *workerClient {
		c := newWorkerClient(t, g.Site+"/front"+path, http2)
		_, upstream, _ := strings.Cut(c.url, "?up=")
		g.Service("up", nil, upstream)
		g.Route("front", "up", worker, nil)
		return c
	}

	for _, worker := range []string{passingWorker, transforming} {
		for _, http2 := range []bool{false, true} {
			c := client(worker, "/echo", http2)
			g.WantText(fmt.Sprint(worker, http2), c.duplex()+" "+c.echoBodySizes()+".", "200 first,second whole.")
		}
	}

	g.WantText("WebSocket", client(passingWorker, "/socket", false).talkWebSocket(), "[one two] <nil>")
}

func TestCacheDoesNotAnswerForWorker(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testCacheDoesNotAnswerForWorker)
}

func testCacheDoesNotAnswerForWorker(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.DefaultCaddyfile)
	g.Route("front", "up", `export default {
		fetch: (request) => request.headers.has("X-Pass") ? fetch(request) : new Response(null, { status: 403 }),
	}`, fixture.Use(fixture.With("cache", fields{})))
	const path = "/front?header=Cache-Control:max-age=600"
	g.Echo(harness.Request{URL: path, Header: http.Header{"X-Pass": {"1"}}})
	if got := g.Do(harness.Request{URL: path}); got.Status != http.StatusForbidden {
		t.Errorf("the second client got %s", got)
	}
}

// splitURL returns the host and port of a test server.
func splitURL(server string) (host, port string) {
	host, port, _ = net.SplitHostPort(strings.TrimPrefix(server, "http://"))
	return host, port
}

// serveElsewhere serves handler on another loopback address than the gateway's, and returns its URL.
func serveElsewhere(t *testing.T, handler http.Handler) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "http://" + listener.Addr().String()
}

// callingWorker makes the call that the query names, and responds with its error, if any.
const callingWorker = `const socket = (url) => new Promise((done, fail) => {
	const ws = new WebSocket(String(url).replace("http", "ws"));
	ws.onopen = () => { ws.close(); done(new Response("open")); };
	ws.onerror = fail;
});
export default { fetch(request, env, ctx) {
	const to = ctx.queryParam("to");
	const own = new URL("/leaf", request.url), moved = new URL(own);
	moved.port = ctx.queryParam("port");
	return {
		request: () => fetch(new Request(request.clone())),
		own: () => fetch(own),
		ownSocket: () => socket(own),
		header: () => fetch("http://" + request.headers.get("Host") + "/leaf"),
		moved: () => fetch(moved),
		movedSocket: () => socket(moved),
		constant: () => fetch(to),
		constantSocket: () => socket(to),
		constantWithBase: () => fetch(new URL(to, request.url)),
		constantHost: () => fetch(Object.assign(new URL(own), { host: new URL(to).host })),
	}[ctx.queryParam("call")]().catch((e) => new Response(e.message, { status: 502 }));
} }`

// A client's Host never selects the server that the gateway connects to. It neither leads a call to a server, nor
// diverts one that is meant for that server.
func TestHostNeverSelectsServer(t *testing.T) {
	t.Parallel()
	random := seedtest.Rand(6, 6)
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	origin, private := harness.NewUpstream(t, "origin", harness.HTTP), harness.NewUpstream(t, "private", harness.HTTP)
	near, far := private.URL, serveElsewhere(t, private)
	_, nearPort := splitURL(near)
	_, farPort := splitURL(far)
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("origin", nil, origin.URL)
	g.Module("worker", callingWorker)

	worker := []string{"worker"}
	g.Route("leaf", "origin", "", nil)
	g.Route("front", "origin", "", fields{"modules": worker})
	g.Route("named", "origin", "", fields{"modules": worker, "hosts": []string{"localhost", "127.0.0.1"}})
	g.Route("alone", "", "", fields{"modules": worker})
	g.Route("step", "origin", "", fixture.Use(fields{"module": "worker"}))

	for range 400 {
		route, to := pick("front", "named", "alone", "step"), pick(near, far)
		calls := []string{
			"request", "own", "ownSocket", "header", "constant", "constantSocket", "constantWithBase", "constantHost",
		}

		host, named := pick("127.0.0.1", "localhost", "LocalHost."), near
		host += pick(":", ":0") + nearPort
		if route != "named" && random.IntN(2) == 0 {
			host, named = pick("127.0.0.2", "127.0.0.2.", "127.2", "0x7f.2", "2130706434")+":"+farPort, far
			if random.IntN(2) == 0 {
				host, calls = strings.TrimSuffix(host, ":"+farPort), []string{"moved", "movedSocket", "constant"}
			}
		}

		call := pick(calls...)
		query := url.Values{"call": {call}, "to": {to + "/leaf"}, "port": {farPort}}
		atOrigin, atPrivate := origin.Requests(), private.Requests()
		got := g.Do(harness.Request{URL: "/" + route + "?" + query.Encode(), Header: http.Header{"Host": {host}}})
		atOrigin, atPrivate = origin.Requests()-atOrigin, private.Requests()-atPrivate

		ok := got.Status == http.StatusBadGateway && atOrigin+atPrivate == 0
		switch inFront := route == "front" || route == "named"; {
		case call == "own", call == "request" && inFront:
			ok = atOrigin == 1 && atPrivate == 0
		case strings.HasPrefix(call, "constant"):
			arrived := atOrigin == 0 && atPrivate == 1
			ok = arrived || (ok && to == named)
		}
		if !ok {
			t.Fatalf("route %s, Host %s, %v: the origin got %d, the private server %d, and the client %s",
				route, host, query, atOrigin, atPrivate, got)
		}
	}
}

func TestFetchOwnHost(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testFetchOwnHost)
}

func testFetchOwnHost(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.DefaultCaddyfile)
	_, sitePort := splitURL(g.Site)
	_, farPort := splitURL(serveElsewhere(t, harness.NewUpstream(t, "far", harness.HTTP)))
	call := func(host, path string) string {
		return g.Do(harness.Request{URL: path + "&port=" + farPort, Header: http.Header{"Host": {host}}}).Body
	}

	g.Route("leaf", "", `export const requestHandler = () => new Response("a sibling")`, nil)
	g.Route("alone", "", callingWorker, nil)
	for _, host := range []string{"127.0.0.1:" + sitePort, "localhost:" + sitePort} {
		g.WantText(host, call(host, "/alone?call=own"), "a sibling")
		g.WantText(host, call(host, "/alone?call=request"), "loop detected after 10 hops: to reach the")
	}

	g.Route("front", "up", callingWorker, fields{"hosts": []string{"localhost"}})
	g.WantText("in front", call("localhost:"+sitePort, "/front?call=own"), `"up"`)
	g.WantText("in front", call("localhost:"+sitePort, "/front?call=ownSocket"), "open")

	const far, refusal = "127.0.0.2", "list its name in the hosts of the route"
	g.Module("reader", `export const requestModifier = (ctx) => { ctx.set("host", ctx.request().host); }`)
	g.Route("later", "", `export const requestHandler = (ctx) =>
		fetch("http://" + ctx.get("host") + ":" + ctx.queryParam("port")).catch((e) => new Response(e.message))`,
		fixture.Use(fields{"module": "reader"}))

	g.WantText("from an earlier hook", call(far, "/later?"), refusal)
	g.Route("url", "", `export const requestHandler = (ctx) =>
		fetch("http://" + new URL(ctx.request().url).host + ":" + ctx.queryParam("port"))
			.catch((e) => new Response(e.message))`, nil)
	g.WantText("from the URL", call(far, "/url?"), refusal)
	g.Route("named", "", callingWorker, fields{"hosts": []string{far}})
	g.WantText("route", call(far, "/named?call=moved"), `"far"`)
	g.Put("domain", "d", fields{"patterns": []string{far}})
	g.WantText("domain", call(far, "/alone?call=moved"), `"far"`)
	g.Put("domain", "d", fields{"patterns": []string{"127.*"}})
	g.WantText("wildcard", call(far, "/alone?call=moved"), refusal)
	g.RestartWith(harness.Replace(harness.DefaultCaddyfile, "http://:", "http://"+far+":"))
	g.WantText("site", call(far, "/alone?call=moved"), `"far"`)
}

// As in a container, the request arrives at another address than the one that its Host names.
func TestFetchOwnHostThroughLoopback(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	_, sitePort := splitURL(g.Site)
	_, farPort := splitURL(serveElsewhere(t, harness.NewUpstream(t, "far", harness.HTTP)))
	call := func(port string) string {
		sent := http.Header{"Host": {"127.0.0.2:" + port}}
		return g.Do(harness.Request{URL: "/alone?call=header", Header: sent}).Body
	}

	g.Route("leaf", "", `export const requestHandler = () => new Response("a sibling")`, nil)
	g.Route("alone", "", callingWorker, nil)
	g.WantText("bound to one address", call(sitePort), "not known to be this gateway")
	g.RestartWith(harness.Replace(harness.DefaultCaddyfile, "default_bind 127.0.0.1", ""))
	g.WantText("own port", call(sitePort), "a sibling")
	g.WantText("other port", call(farPort), "use the port that Caddy listens on")
}

func TestServiceFailureHasCode(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("dead", nil, harness.NewUpstream(t, "dead", harness.Dead).URL)
	for _, call := range []string{"fetch", `service("dead").fetch`} {
		g.Route("front", "dead", `import { service } from "dgate";
		export default { fetch: (request) => `+call+`(request).catch((e) => new Response(e.cause?.code)) }`, nil)
		for _, method := range []string{"GET", "POST"} {
			g.WantText(call+" "+method, g.Do(harness.Request{Method: method, URL: "/front"}).Body, "ECONNREFUSED")
		}
	}
}

func TestUncaughtOriginFailure(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testUncaughtOriginFailure)
}

func testUncaughtOriginFailure(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("dead", nil, harness.NewUpstream(t, "dead", harness.Dead).URL)
	silent := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	g.Service("silent", fields{"requestTimeout": "50ms"}, serveElsewhere(t, silent))
	const throwing = `export default { fetch: (request) => fetch(request).catch(() => { throw new Error("bug"); }) }`

	for _, c := range []struct {
		service, worker string
		want            int
	}{
		{"dead", passingWorker, http.StatusBadGateway},
		{"silent", passingWorker, http.StatusGatewayTimeout},
		{"dead", throwing, http.StatusInternalServerError},
	} {
		g.Route("front", c.service, c.worker, nil)
		for _, r := range []harness.Request{
			{Method: "GET", URL: "/front"},
			{Method: "POST", URL: "/front", Body: strings.NewReader("x")},
		} {
			if got := g.Do(r); got.Status != c.want {
				t.Errorf("%s to %s: got %s, want %d", r.Method, c.service, got, c.want)
			}
		}
	}
}

func TestUpstreamAsResponseOptions(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.DefaultCaddyfile)
	g.Route("copy", "up", `export const responseModifier = (ctx, upstream) => new Response("", upstream)`, nil)
	g.ExpectStatus(g.Site+"/copy", http.StatusOK)
}

func TestBackgroundFailures(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testBackgroundFailures)
}

func testBackgroundFailures(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	dead := harness.NewUpstream(t, "dead", harness.Dead).URL
	g.Put("module", "job", fields{"schedule": "@yearly", "payload": []byte(`export default { scheduled(_, env, ctx) {
		ctx.waitUntil(fetch("` + dead + `").catch((e) => { throw new Error(e.cause.code); }));
	} }`)})

	g.ExpectCLIError("ECONNREFUSED", "schedule", "run", "job")

	const code = `export const requestHandler = (ctx) => {
		ctx.waitUntil(new Promise((done) => setTimeout(done, 5)).then(() => { %s }));
	}`
	const throws = `throw new Error("outer", { cause: new RangeError("inner") })`
	g.Route("late", "", fmt.Sprintf(code, ""), nil)

	for work, failures := range map[string]uint64{"return 1": 0, throws: 20} {
		module := fields{"name": "late", "payload": fmt.Appendf(nil, code, work)}
		id := g.Try("canary=100", fixture.Operation{Kind: "module", Put: module}).ID
		for range 20 {
			g.ExpectStatus(g.Site+"/late", http.StatusNoContent)
		}
		g.AwaitReport(id, func(r *candidate.Report) bool {
			counted := r.Canary.Requests == 20 && r.Canary.Failures == failures
			return counted && (r.State == candidate.Aborted) == (failures > 0)
		})
		g.CLI("candidate", "abort")
	}

	if err := g.AwaitLog(`caused by: RangeError: inner.*late\.ts:2:`); err != nil {
		t.Error(err)
	}
}
