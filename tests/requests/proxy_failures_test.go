package requests

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Each kind of failure gives the client its own status.
func TestResponsesToFailedRequests(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testResponsesToFailedRequests)
}

func testResponsesToFailedRequests(t *testing.T) {
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Service("dead", nil, dead.URL)
	g.Service("unknown", nil, "http://no-such-host.invalid")
	g.Service("slow", fields{"requestTimeout": "100ms", "retries": 0}, up.URL)
	g.Service("patient", fields{"requestTimeout": "1m", "retries": 0}, up.URL)

	tests := map[string]struct {
		service, code string
		path          string // after that of the route
		want          int
		body          string
	}{
		"neither service nor module":      {want: 501},
		"a module without requestHandler": {code: `export const requestModifier = () => {}`, want: 501},
		"upstream refuses":                {service: "dead", want: 502},
		"upstream refuses, with a module": {
			service: "dead", code: `export const requestModifier = () => {}`, want: 502,
		},
		"upstream has no address": {service: "unknown", want: 502},
		"upstream is late":        {service: "slow", path: "/?delay=1m", want: 504},
		"upstream is in time":     {service: "patient", path: "/?delay=10ms&body=x", want: 200, body: "x"},
		"fetchUpstream throws": {
			service: "up", code: `export const fetchUpstream = () => { throw new Error("x") }`, want: 500,
		},
		"fetchUpstream returns an empty string": {
			service: "up", code: `export const fetchUpstream = () => ""`, want: 500,
		},
		"fetchUpstream returns a bad URL": {
			service: "up", code: `export const fetchUpstream = () => "http://a b"`, want: 500,
		},
		"fetchUpstream returns another scheme": {
			service: "up", code: `export const fetchUpstream = () => "file:///etc/passwd"`, want: 500,
		},
		"requestModifier throws": {
			service: "up", code: `export const requestModifier = () => { throw new Error("x") }`, want: 500,
		},
		"requestModifier rejects": {
			service: "up", code: `export const requestModifier = async () => { throw new Error("x") }`, want: 500,
		},
		"requestHandler throws": {
			code: `export const requestHandler = () => { throw new Error("x") }`, want: 500,
		},
		"requestHandler throws before it has sent": {
			code: `export const requestHandler = (ctx) => { ctx.response().send({a: 1}) }`, want: 500,
		},
		"errorHandler answers a thrown error": {
			code: `export const requestHandler = () => { throw new TypeError("boom") }
			export const errorHandler = (ctx, e) => ctx.response().status(418).send(e.name + ": " + e.message)`, want: 418,
			body: "TypeError: boom",
		},
		"errorHandler gets what was thrown": {code: `export const requestHandler = () => { throw {code: 7} }
			export const errorHandler = (ctx, e) => ctx.response().status(409).json(e)`, want: 409, body: `{"code":7}`},
		"errorHandler writes nothing after a throw": {
			code: `export const requestHandler = () => { throw new Error("x") }
			export const errorHandler = () => {}`, want: 500,
		},
		"errorHandler throws": {code: `export const requestHandler = () => { throw new Error("x") }
			export const errorHandler = () => { throw new Error("y") }`, want: 500},
		"errorHandler answers for an upstream": {
			service: "dead", code: `export const errorHandler = (ctx, e) =>
			ctx.response().status(503).send(/connection refused/.test(e.message) ? "closed" : e.message)`, want: 503,
			body: "closed",
		},
		"errorHandler may be late": {
			service: "dead", code: `export const errorHandler = async (ctx, e) => {
			await new Promise((r) => setTimeout(r, 5)); ctx.response().status(503).send("later") }`, want: 503,
			body: "later",
		},
		"errorHandler writes nothing for an upstream": {
			service: "dead", code: `export const errorHandler = () => {}`, want: 502,
		},
		"errorHandler hears of fetchUpstream": {
			service: "up", code: `export const fetchUpstream = () => { throw new Error("no upstream today") }
			export const errorHandler = (ctx, e) => ctx.response().status(500).send(e.message)`, want: 500,
			body: "no upstream today",
		},
		"responseModifier throws": {
			service: "up", code: `export const responseModifier = () => { throw new Error("x") }`, want: 500,
		},
		"responseModifier throws, errorHandler answers": {
			service: "up", code: `export const responseModifier = () => { throw new Error("x") }
			export const errorHandler = (ctx, e) => ctx.response().status(502).send("bad: " + e.message)`, want: 502,
			body: "bad: x",
		},
		"a promise that nothing settles": {
			code: `export const requestHandler = () => new Promise(() => {})`, want: 500,
		},
		"a promise that settles too late": {
			code: `export const requestHandler = () => new Promise((r) => setTimeout(r, 60000))`, want: 500,
		},
		"an endless loop": {code: `export const requestHandler = () => { for (;;); }`, want: 500},
		"an endless loop of microtasks": {
			code: `export const requestHandler = async () => { for (;;) await null }`, want: 500,
		},
		"errorHandler after an endless loop": {
			code: `export const requestHandler = () => { for (;;); }; export const errorHandler = (ctx) => ctx.response().status(500).send("sorry")`,
			want: 500,
			body: "sorry",
		},
		"endless recursion": {
			code: `const f = () => f() + 1; export const requestHandler = () => f()`, want: 500,
		},
		"nothing written": {code: `export const requestHandler = () => {}`, want: 204},
		"a status alone": {
			code: `export const requestHandler = (ctx) => { ctx.response().status(418) }`, want: 418,
		},
		"an answer before the upstream": {
			service: "up",
			code:    `export const requestModifier = (ctx) => ctx.response().status(401).send("denied")`,
			want:    401,
			body:    "denied",
		},
		"an answer before fetchUpstream is due": {
			service: "up",
			code:    `export const fetchUpstream = (ctx) => { ctx.response().status(402).send("pay") }`,
			want:    402,
			body:    "pay",
		},
	}

	for name, tt := range tests {
		route := strings.ReplaceAll(strings.ReplaceAll(name, " ", "-"), ",", "")
		g.Route(route, tt.service, tt.code, nil)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := harness.Get(g.Site + "/" + route + tt.path)
			if err != nil {
				t.Fatal(err)
			}
			if got.Status != tt.want || got.Body != tt.body {
				t.Errorf("%d %q, want %d %q", got.Status, got.Body, tt.want, tt.body)
			}
		})
	}
}

// Why a request got 500 or more is in one line of the log, at level error, although Caddy keeps errors
// that handle_errors answers to itself, and in a header where Caddy is being debugged.
func TestFailuresAreLogged(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testFailuresAreLogged)
}

func testFailuresAreLogged(t *testing.T) {
	g := fixture.Start(
		t,
		strings.NewReplacer(
			"\tdgate\n}", "\tdgate\n\thandle_errors {\n\t\trespond sorry\n\t}\n}", "grace_period",
			"debug\n\tgrace_period",
		).Replace(fixture.Caddyfile),
	)

	dead, cut := harness.NewUpstream(t, "dead", harness.Dead).URL, "http://"+startRawServer(t, func(net.Conn) {})
	g.Service("dead", nil, dead)
	g.Service("cut", fields{"retries": 0}, cut)
	g.Service("slow", fields{"retries": 0, "requestTimeout": "10ms"}, "http://"+startRawServer(t, neverRespond))
	g.Service("proxied", fields{"proxy": fields{"flush_interval": -1}}, dead)

	tests := map[string]struct {
		service, code string
		status        int
		logger, why   string
	}{
		"script": {
			code:   `export const requestHandler = () => { throw new Error("oh no") }`,
			status: 500,
			logger: "dgate.module.default.script",
			why:    "Error: oh no",
		},
		"dead": {service: "dead", status: 502, logger: "http.handlers.dgate", why: "connection refused"},
		"module": {
			service: "dead",
			code:    `export const requestModifier = () => {}`,
			status:  502,
			logger:  "http.handlers.dgate",
			why:     "connection refused",
		},
		"cut": {
			service: "cut",
			status:  502,
			logger:  "http.handlers.dgate",
			why:     strings.TrimPrefix(cut, "http://") + ": EOF",
		},
		"slow": {
			service: "slow",
			status:  504,
			logger:  "http.handlers.dgate",
			why:     "no response headers within requestTimeout",
		},
		"proxied": {service: "proxied", status: 502, logger: "http.handlers.dgate", why: "connection refused"},
	}

	for name, tt := range tests {
		g.Route(name, tt.service, tt.code, nil)
		got := g.Do(harness.Request{URL: "/" + name})
		if got.Status != tt.status {
			t.Errorf("GET /%s: want %d, got %s", name, tt.status, got)
		}
		if got.Body != "sorry" {
			t.Errorf("GET /%s: body = %q, want sorry from handle_errors", name, got.Body)
		}
		if !strings.Contains(got.Header.Get("X-DGate-Error"), tt.why) {
			t.Errorf("GET /%s: want %q in X-DGate-Error, got %s", name, tt.why, got)
		}

		var lines []string
		for line := range strings.Lines(g.Log()) {
			if strings.Contains(line, `"level":"error"`) && strings.Contains(line, `"route":"`+name+`"`) {
				lines = append(lines, line)
			}
		}
		if len(lines) != 1 {
			t.Errorf("GET /%s logged the errors %q, want exactly one", name, lines)
			continue
		}
		if !strings.Contains(lines[0], tt.why) {
			t.Errorf("GET /%s logged %q, want the cause %q", name, lines[0], tt.why)
		}
		if !strings.Contains(lines[0], `"logger":"`+tt.logger+`"`) {
			t.Errorf("GET /%s logged %q, want the logger %s", name, lines[0], tt.logger)
		}
	}
}

// An answer that the gateway has begun to pass on cannot be taken back: the connection is cut.
func TestUpstreamDiesInTheMiddle(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Route("cut", "up", "", nil)
	_, err := harness.Get(g.Site + "/cut?abort")
	if err == nil {
		t.Error("half an answer looked like a whole one")
	}
}

// Several URLs take turns, and one that refuses connections is passed over.
func TestBalanceAndRetry(t *testing.T) {
	t.Parallel()
	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	dead := harness.NewUpstream(t, "dead", harness.Dead)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("both", nil, a.URL, b.URL)
	g.Service("failover", fields{"retries": 0}, dead.URL, a.URL)
	g.Service("patient", fields{"requestTimeout": "50ms", "retries": 2}, a.URL, b.URL)
	g.Service("direct", fields{"requestTimeout": "50ms", "retries": 0}, a.URL, b.URL)
	for _, name := range []string{"both", "failover", "patient", "direct"} {
		g.Route(name, name, "", nil)
	}

	t.Run("round robin", func(t *testing.T) {
		got := map[string]int{}
		for range 10 {
			got[g.Echo(harness.Request{URL: "/both"}).Upstream]++
		}
		if diff := cmp.Diff(map[string]int{"a": 5, "b": 5}, got); diff != "" {
			t.Errorf("turns (-want +got):\n%s", diff)
		}
	})

	t.Run("a refused connection costs no request, whatever the method", func(t *testing.T) {
		for range 4 {
			e := g.Echo(harness.Request{Method: "POST", URL: "/failover", Body: strings.NewReader("once")})
			if e.Upstream != "a" || e.Body != "once" {
				t.Errorf("echo of %s with body %q", e.Upstream, e.Body)
			}
		}
	})

	tests := map[string]struct {
		method, body string
		route        string
		want         int // attempts; after a timeout, at most one for each upstream
	}{
		"GET is tried again":               {route: "patient", want: 2},
		"HEAD is tried again":              {method: "HEAD", route: "patient", want: 2},
		"PUT without a body":               {method: "PUT", route: "patient", want: 2},
		"DELETE without a body":            {method: "DELETE", route: "patient", want: 2},
		"PUT with a body is not":           {method: "PUT", body: "x", route: "patient", want: 1},
		"POST is not":                      {method: "POST", route: "patient", want: 1},
		"PATCH is not":                     {method: "PATCH", body: "x", route: "patient", want: 1},
		"GET is not, if there are no more": {route: "direct", want: 1},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			before := a.Requests() + b.Requests()
			req := harness.Request{Method: tt.method, URL: "/" + tt.route + "?delay=1m"}
			if tt.body != "" {
				req.Body = strings.NewReader(tt.body)
			}
			if got := g.Do(req); got.Status != http.StatusGatewayTimeout {
				t.Errorf("status %d, want 504", got.Status)
			}

			// On a busy machine, an upstream may count an attempt only after it has timed out.
			g.Eventually(func() error {
				if got := a.Requests() + b.Requests() - before; got != tt.want {
					return fmt.Errorf("%d attempts, want %d", got, tt.want)
				}
				return nil
			})
		})
	}
}

// A client that leaves is not waited for, by the upstream or by a script.
func TestClientDisconnectCancelsRequest(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testClientDisconnectCancelsRequest)
}

func testClientDisconnectCancelsRequest(t *testing.T) {
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	g.Route("plain", "up", "", nil)
	g.Route("script", "up", `export const responseModifier = (ctx) => {}`, nil)

	for i, route := range []string{"plain", "script"} {
		err := sendAndDisconnect(t, g.Site+"/"+route+"?delay=1h", func() bool { return up.Requests() == i+1 })
		if err == nil {
			t.Fatal("there was an answer")
		}
		if err := harness.Await(func() error {
			if up.Gone() != i+1 {
				return errors.New("the upstream still works for nobody")
			}
			return nil
		}); err != nil {
			t.Errorf("%s: %v", route, err)
		}
	}
}

// Neither a script nor a service can use the gateway's own admin API, by whatever name; and where
// scripts may connect to holds for the upstreams that they choose, too.
func TestForbiddenAddressesAreUnreachable(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testForbiddenAddressesAreUnreachable)
}

func testForbiddenAddressesAreUnreachable(t *testing.T) {
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 2s\n\t\t\tfetch public"))
	_, port, _ := strings.Cut(strings.TrimPrefix(g.Admin, "http://"), ":")
	g.Service("up", nil, up.URL)

	for name, host := range map[string]string{
		"ip": "127.0.0.1", "name": "localhost", "any": "0.0.0.0", "mapped": "[::ffff:127.0.0.1]",
	} {
		admin := "http://" + host + ":" + port
		g.Service("admin-"+name, nil, admin)
		g.Route("service-"+name, "admin-"+name, "", nil)
		g.Route("script-"+name, "up", `export const fetchUpstream = () => "`+admin+`/config/"`, nil)
		g.Route(
			"fetch-"+name, "", `export const requestHandler = async (ctx) => { await fetch("`+admin+`/config/") }`, nil,
		)

		for route, want := range map[string]int{"service-" + name: 502, "script-" + name: 502, "fetch-" + name: 500} {
			if got := g.Do(harness.Request{URL: "/" + route}); got.Status != want || got.Body != "" {
				t.Errorf("%s: %d %q, want %d", route, got.Status, got.Body, want)
			}
		}
	}

	g.Route(
		"private", "up", `export const fetchUpstream = () => "`+harness.NewUpstream(t, "other", harness.HTTP).URL+`"`,
		nil,
	)
	if got := g.Do(harness.Request{URL: "/private"}); got.Status != 502 {
		t.Errorf("a script chose a private address, and got %d", got.Status)
	}

	g.Route("own", "up", `export const fetchUpstream = (ctx) => ctx.service().urls[0]`, nil)
	if got := g.Do(harness.Request{URL: "/own"}); got.Status != 200 {
		t.Errorf("a script chose the service's own address, and got %d", got.Status)
	}
}

// A configuration that moves Caddy's admin endpoint and then fails leaves it where it has moved to.
// It is out of reach there, too.
func TestAdminIsUnreachableAfterFailedReload(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	busy, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close() //nolint:errcheck // nobody uses it

	moved := g.Env()["RAFT_ADDR"]
	text := harness.Replace(fixture.Caddyfile, "{$ADMIN_ADDR}", moved) + "\nhttp://:" +
		strings.TrimPrefix(busy.Addr().String(), "127.0.0.1:") + " {\n\trespond hi\n}\n"
	if err := g.LoadConfig(text); err == nil || !strings.Contains(err.Error(), "400 Bad Request") {
		t.Fatalf("loading a configuration whose port is in use: want 400, got %v", err)
	}

	g.Admin = "http://" + moved
	g.Service("admin", nil, g.Admin)
	g.Route("service", "admin", "", nil)
	g.Route("fetch", "", `export const requestHandler = async (ctx) => { await fetch("`+g.Admin+`/config/") }`, nil)
	for route, want := range map[string]int{"service": 502, "fetch": 500} {
		if got := g.Do(harness.Request{URL: "/" + route + "/config/"}); got.Status != want || got.Body != "" {
			t.Errorf("GET /%s/config/ = %d %q, want %d and no body", route, got.Status, got.Body, want)
		}
	}
}
