package requests

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// sendRaw opens a connection to the site, and writes to it.
func sendRaw(g *fixture.Gateway, format string, args ...any) (net.Conn, *bufio.Reader) {
	g.T.Helper()
	conn, err := new(net.Dialer).DialContext(g.T.Context(), "tcp", strings.TrimPrefix(g.Site, "http://"))
	if err != nil {
		g.T.Fatal(err)
	}
	g.T.Cleanup(func() { _ = conn.Close() })
	fmt.Fprintf(conn, format, args...)
	return conn, bufio.NewReader(conn)
}

// The statistics and the access log have the same outcome for each way in which a request can end.
func TestStatsAndAccessLogAgreeOnOutcomes(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testStatsAndAccessLogAgreeOnOutcomes)
}

func testStatsAndAccessLogAgreeOnOutcomes(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", "\tlog\n\tdgate\n}"))
	up, arrived := harness.NewUpstream(t, "up", harness.HTTP), make(chan struct{}, 1)
	g.Service("up", nil, up.URL)
	g.Service("half", nil, "http://"+listen(t, func(c net.Conn) {
		closeAfterRequest(c)
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf")
	}))

	g.Service("hung", nil, "http://"+listen(t, func(c net.Conn) {
		closeAfterRequest(c)
		arrived <- struct{}{}
		_, _ = io.Copy(io.Discard, c)
	}))

	g.Module("tag", `export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Tag", "1") }`)
	g.Route("status", "up", "", nil)
	g.Route("broken", "half", "", nil)
	g.Route("hooked", "half", "", fields{"use": []fields{{"module": "tag"}}})
	g.Route("hung", "hung", "", fields{"use": []fields{{"module": "tag"}}})
	g.Route("thrown", "up", `export const responseModifier = () => { throw new Error("no") }`, nil)
	g.Route("guarded", "up", "", fields{"use": []fields{{"key-auth": fields{}}}})
	g.Route("garbled", "up", "", nil)

	for _, tt := range []struct{ route, query, want string }{
		{"status", "?status=404", "404 client "},
		{"status", "?status=500", "500 upstream the upstream responded with 500"},
		{"broken", "", "502 upstream .*broke off"},
		{"hooked", "", "502 upstream .*broke off"},
		{"hung", "", "499 (client|upstream) .*the client left"},
		{"thrown", "", "500 script "},
		{"guarded", "", "401 policy "},
		{"garbled", "", "400 client .*request body"},
	} {
		before := len(queryFailures(g, tt.route))
		switch tt.route {
		case "garbled":
			sendRaw(g, "POST /garbled HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\nzz\r\n")
		case "hung":
			ctx, cancel := context.WithCancel(t.Context())
			go func() { <-arrived; cancel() }()
			_, _ = harness.Do(ctx, harness.Request{URL: g.Site + "/hung"})
		default:
			_, _ = harness.Do(t.Context(), harness.Request{URL: g.Site + "/" + tt.route + tt.query})
		}

		e := g.AwaitFailures("route="+tt.route, before+1)[0]
		got := fmt.Sprint(e.Status, " ", e.Outcome, " ", e.Reason)
		if !regexp.MustCompile("^" + tt.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", tt.route, got, tt.want)
		}
		if err := g.AwaitLog(fmt.Sprintf(`"route":%q.*"outcome":%q`, tt.route, e.Outcome)); err != nil {
			t.Error(err)
		}
	}

	g.AwaitCounts("/services", "default/half 0 0 2", "default/up 1 2 1", "default/hung 0 1 0")
}

func queryFailures(g *fixture.Gateway, route string) []tail.Event {
	return fixture.QueryStats[traffic.Failures](g, "/failures?route="+route).Events
}

// Services and a reverse proxy at one address each have their own passive checks. Caddy's list and metric show them.
func TestPassiveChecksAreSeparate(t *testing.T) {
	t.Parallel()
	up, other := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	g := fixture.Start(t, harness.Replace(
		fixture.Caddyfile, "\tdgate\n}",
		"route {\nreverse_proxy /own "+up.URL+" {\nfail_duration 1h\nunhealthy_status 503\n}\ndgate\n}\n}",
	))

	for name, url := range map[string]string{"a": up.URL, "b": up.URL, "c": other.URL} {
		g.Service(
			name,
			fields{
				"proxy": fields{
					"health_checks": fields{"passive": fields{"fail_duration": "1h", "unhealthy_status": []int{503}}},
				},
			},
			url,
		)
		g.Route(name, name, "", nil)
	}

	var got []int
	for _, path := range []string{
		"/a?status=503", "/a", "/b", "/own", "/own?status=503", "/own", "/b", "/c?status=503",
	} {
		got = append(got, g.Do(harness.Request{URL: path}).Status)
	}

	if want := []int{503, 503, 200, 200, 503, 503, 200, 503}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	var list []struct {
		Address string
		Fails   int
	}

	err := json.Unmarshal([]byte(g.Do(harness.Request{URL: g.Admin + "/reverse_proxy/upstreams"}).Body), &list)
	address := strings.TrimPrefix(other.URL, "http://")
	want := fmt.Sprintf("[{%s 2} {%s 1}]", strings.TrimPrefix(up.URL, "http://"), address)
	if err != nil || fmt.Sprint(list) != want {
		t.Errorf("got %v, %v, want %s", list, err, want)
	}

	g.Shows(t, "/metrics", fmt.Sprintf("caddy_reverse_proxy_upstreams_healthy{upstream=%q} 0", address))
}

// A GET that makes the upstream close its connections arrives twice, however many of them are idle.
func TestAttemptsAreBounded(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	kinds := maps.Clone(fixture.ProxyKinds)

	// net/http sends all of its requests
	kinds["limited"] = fields{"transport": fields{"protocol": "http", "max_conns_per_host": 100}}
	for kind, proxy := range kinds {
		var arrivals atomic.Int32
		var together sync.WaitGroup
		g.Service(kind, fields{"retries": 5, "proxy": proxy}, "http://"+listen(t, func(c net.Conn) {
			for requests := bufio.NewReader(c); ; fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n") {
				r, err := http.ReadRequest(requests)
				if err != nil || (r.URL.Path == "/fatal" && arrivals.Add(1) > 0) {
					return
				}
				together.Done()
				together.Wait()
			}
		}))

		g.Route(kind, kind, "", nil)
		var clients sync.WaitGroup
		together.Add(10)
		for range 10 {
			clients.Go(func() { _, _ = harness.Do(t.Context(), harness.Request{URL: g.Site + "/" + kind}) })
		}

		clients.Wait()
		if got := g.Do(harness.Request{URL: "/" + kind + "/fatal"}); got.Status != http.StatusBadGateway ||
			arrivals.Load() != 2 {
			t.Errorf("%s: %d after %d arrivals", kind, got.Status, arrivals.Load())
		}
	}
}

// A stalled upload gets 504 and loses its connection, whether it is streamed or buffered.
func TestStalledUploadIsCutOff(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	for prefix, settings := range map[string]fields{
		"streamed": {"requestTimeout": "100ms"}, "retried": {"totalTimeout": "100ms", "retryOn": []int{503}},
	} {
		forEachServiceKind(
			g,
			t,
			prefix,
			settings,
			[]string{up.URL, up.URL + "/2"},
			func(t *testing.T, g *fixture.Gateway, name string) {
				g.Route("hooked-"+name, name, `export const errorHandler = () => {}`, nil)
				for _, route := range []string{name, "hooked-" + name} {
					for _, framing := range []string{
						"Content-Length: 100\r\n\r\nx",
						"Content-Length: 100000\r\n\r\nx",
						"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n",
					} {
						_, response := sendRaw(g, "POST /%s HTTP/1.1\r\nHost: a\r\n%s", route, framing)
						if all, err := io.ReadAll(response); !strings.HasPrefix(string(all), "HTTP/1.1 504") {
							t.Errorf("stalled POST /%s with %q: read %q, %v, want 504", route, framing, all, err)
						}
					}
				}
			},
		)
	}
}

// A response that overtakes its request ends the connection, so the rest of the body is never taken for a request.
// Other responses keep it.
func TestUnreadBodiesAndKeepAlive(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)

	g.Service("early", nil, "http://"+listen(t, func(c net.Conn) {
		if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			_, _ = r.Body.Read(make([]byte, 1))
			fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n")
			_, _ = io.Copy(io.Discard, c)
		}
	}))

	g.Route("up", "up", "", nil)
	g.Route("early", "early", "", nil)
	g.Route("guarded", "up", "", fields{"use": []fields{{"key-auth": fields{}}}})
	g.Route("short", "", `export const requestHandler = () => new Response("x")`, nil)
	g.Route("long", "", `export const requestHandler = () => new Response("x".repeat(10000))`, nil)

	for _, route := range []string{"up", "guarded", "short", "long"} {
		_, responses := sendRaw(
			g,
			"POST /%s HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\n%sGET /short HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
			route,
			strings.Repeat("x", 9000),
		)
		if all, err := io.ReadAll(responses); strings.Count(string(all), "HTTP/1.1 ") != 2 {
			t.Errorf("POST /%s and a GET on one connection: read %.300q, %v, want two responses", route, all, err)
		}
	}

	const smuggled = "GET /up HTTP/1.1\r\nHost: a\r\n\r\n"
	before := up.Requests()
	conn, responses := sendRaw(g, "POST /early HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\nx")
	res, err := http.ReadResponse(responses, nil) //nolint:bodyclose // it has none
	if err != nil {
		t.Fatalf("reading the early response to an unfinished POST: %v", err)
	}
	if res.StatusCode != http.StatusNoContent {
		t.Fatalf("an unfinished POST: want the upstream's early 204, got %v", res)
	}
	if !res.Close {
		t.Fatalf("an unfinished POST: want Connection: close in the early response, got %v", res)
	}

	fmt.Fprint(conn, smuggled)
	if rest, _ := io.ReadAll(responses); len(rest) > 0 || up.Requests() != before {
		t.Errorf(
			"a GET in the rest of the body got %q and made %d upstream requests, want neither",
			rest,
			up.Requests()-before,
		)
	}
}

// What HTTP/2 does differently is not taken for a failure, and an upstream that refuses streams is passed over.
func TestHTTP2Upstreams(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "2")
		fmt.Fprint(w, "ok")
		if r.URL.Path == "/open" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}))

	up.Config.Protocols = new(http.Protocols)
	up.Config.Protocols.SetUnencryptedHTTP2(true)
	up.Start()
	defer up.Close()
	refusing := listen(t, func(c net.Conn) {
		_, _ = io.ReadFull(c, make([]byte, len(http2.ClientPreface)))
		frames := http2.NewFramer(c, c)
		_ = frames.WriteSettings()
		for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
			if frame.Header().Type == http2.FrameHeaders {
				_ = frames.WriteRSTStream(frame.Header().StreamID, http2.ErrCodeRefusedStream)
			}
		}
	})

	working := "h2c://" + up.Listener.Addr().String()
	g.Service("up", fields{"proxy": fields{"flush_interval": -1}}, working)
	g.Route("up", "up", "", nil)
	for _, request := range []string{
		"GET /up/open HTTP/1.1", "GET /up HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c",
	} {
		conn, responses := sendRaw(g, "%s\r\nHost: a\r\n\r\n", request)
		res, err := http.ReadResponse(responses, nil) //nolint:bodyclose // with the connection
		if err != nil {
			t.Errorf("reading the response to %q: %v", request, err)
		} else if got := http1test.Outcome(res); got != "200 ok" {
			t.Errorf("the response to %q is %q, want 200 ok: %v", request, got, res)
		}
		_ = conn.Close()
	}

	g.AwaitCounts("/routes", "default/up 2 0 0")
	for name, body := range map[string]string{"empty": "", "full": strings.Repeat("x", 8000)} {
		g.Service(name, nil, "h2c://"+refusing, working)
		g.Route(name, name, "", nil)

		res := g.Do(harness.Request{Method: http.MethodPost, URL: "/" + name, Body: strings.NewReader(body)})
		if res.Body != "ok" {
			t.Errorf("POST /%s after a refused stream: want ok from the next upstream, got %s", name, res)
		}
		if h := serviceHealth(g, name); h.Upstreams[0].Fails != 1 {
			t.Errorf("health after POST /%s = %+v, want one failure of the refusing upstream", name, h)
		}
	}
}

// A request body that a module or an error route gets is whole, or fails.
func TestBodiesOutsideTheProxy(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, strings.NewReplacer(
		"\tdgate\n}", "\tdgate\nhandle_errors 502 {\nreverse_proxy "+up.URL+"\n}\n}",
		"grace_period", "servers {\ntimeouts {\nread_body_idle 1s\n}\n}\ngrace_period",
	).Replace(fixture.Caddyfile))

	g.Route("echo", "", `export default { fetch: (request) => new Response(request.body, { status: 400 }) }`, nil)
	if res := g.Do(harness.Request{
		Method: http.MethodPost, URL: "/echo", Body: strings.NewReader("body"),
	}); res.Status != http.StatusBadRequest || res.Body != "body" {
		t.Errorf("a module that echoes with 400: %s", res)
	}

	g.Service("closing", nil, "http://"+listen(t, closeAfterRequest))
	g.Route("closing", "closing", "", nil)
	if res := g.Do(harness.Request{
		Method: http.MethodPost, URL: "/closing", Body: io.MultiReader(strings.NewReader("body")),
	}); res.Status != http.StatusBadGateway {
		t.Errorf("an error route after the body was sent: %s", res)
	}

	g.Service("up", fields{"requestTimeout": "100ms"}, up.URL)
	g.Route("reading", "up", `export const requestModifier = async (ctx) => { await ctx.request().readBody() }`, nil)
	g.Route("passing", "", `import { service } from "dgate"
		export default { fetch: (request) => service("up").fetch("/", { method: "POST", body: request.body }) }`, nil)
	g.Route("fetching", "", `export default {
		fetch: (request) => fetch("`+up.URL+`", { method: "POST", body: request.body }) }`, nil)
	g.Service("patient", nil, up.URL)
	g.Route("origin", "patient", `export default { fetch: (request) => fetch(request) }`, nil)
	for _, route := range []string{"reading", "passing", "fetching", "origin"} {
		sendRaw(g, "POST /%s HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nx", route)
		if e := g.AwaitFailures("route="+route, 1)[0]; e.Status != http.StatusRequestTimeout || e.Outcome != "client" {
			t.Errorf("a stalled upload: %+v", e)
		}
	}
}
