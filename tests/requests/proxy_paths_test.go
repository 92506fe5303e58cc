package requests

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// targets has sites of all kinds on which a path can be written anew on its way.
const targets = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	dgate {
		storage memory
	}
}

http://:{$SITE_PORT} {
	handle /site/* {
		dgate_js touch.js
		reverse_proxy {$UP}
	}
	handle /rewritten/* {
		rewrite * /plain{path}
		dgate
	}
	handle_path /cut/* {
		dgate
	}
	dgate
}
`

// conn sends request targets as they are: no client writes them anew.
type conn struct {
	net.Conn
	answers *bufio.Reader
}

func dial(t testing.TB, site string) *conn {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(site, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return &conn{c, bufio.NewReader(c)}
}

// get is what the upstream got, or the status if it is not 200.
func (c *conn) get(t testing.TB, method, target string) string {
	t.Helper()
	if _, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\n\r\n", method, target); err != nil {
		t.Fatal(err)
	}

	answer, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		t.Fatalf("%s: %v", target, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatalf("%s: %v", target, err)
	}
	if answer.StatusCode != http.StatusOK {
		return answer.Status
	}

	return string(body)
}

func startTargetEchoGateway(t *testing.T) *fixture.Gateway {
	t.Helper()
	up := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) }),
	)
	t.Cleanup(up.Close)

	c := harness.New(t, targets)
	c.Setenv("UP", up.URL)
	fixture.WriteFile(
		t, c, "touch.js", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Touched", "1") }`,
	)

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}
	g.Service("up", nil, up.URL)
	g.Service("below", nil, up.URL+"/stripped/")
	g.Module("touch", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Touched", "1") }`)
	g.Module("move", `export const requestModifier = (ctx) => { const q = ctx.request(); q.path = "/v2" + q.path }`)

	for name, f := range map[string]fields{
		"plain":    {"service": "up"},
		"module":   {"service": "up", "modules": []string{"touch"}},
		"moved":    {"service": "up", "modules": []string{"move"}},
		"stripped": {"service": "below", "stripPath": true},
	} {
		f["paths"], f["methods"] = []string{"/" + name + "/*"}, []string{"*"}
		g.Put("route", name, f)
	}

	return g
}

// randomTarget is a path below a segment, and perhaps a query: anything that RFC 3986 lets be, but dot segments,
// plain or hidden.
func randomTarget(r *rand.Rand, first string) string {
	const pchar = "az09AZ-._~!$&'()*+,;=:@"
	text := func(n int, more string) string {
		var b strings.Builder
		for range r.IntN(n) {
			if r.IntN(3) == 0 {
				fmt.Fprintf(&b, []string{"%%%02x", "%%%02X"}[r.IntN(2)], r.IntN(256))
			} else {
				b.WriteByte((pchar + more)[r.IntN(len(pchar+more))])
			}
		}
		return b.String()
	}

	for {
		target := "/" + first + "/" + text(12, "/////")
		if urlpath.HasDotSegments(target) || urlpath.HasHiddenDots(target) {
			continue
		}
		if r.IntN(2) == 0 {
			target += "?" + text(6, "/?")
		}
		return target
	}
}

// Whatever a client asks for, the upstream gets the same bytes.
func TestTargetsArriveAsSent(t *testing.T) {
	t.Parallel()
	g := startTargetEchoGateway(t)
	r := seedtest.Rand(1, 2)
	for _, first := range []string{"plain", "module", "stripped", "site", "moved"} {
		prefix := map[string]string{"moved": "/v2"}[first]
		c := dial(t, g.Site)
		if got := c.get(t, "GET", "/"+first+"/a%2Fb|{é"); got != prefix+"/"+first+"/a%2Fb%7C%7B%C3%A9" {
			t.Errorf("a path with characters that need escaping arrives as %s", got)
		}
		for range 300 {
			target := randomTarget(r, first)
			if got := c.get(t, "GET", target); got != prefix+target {
				t.Errorf("%s%s arrives as %s", prefix, target, got)
			}
		}
	}
}

// Modules see dot segments resolved, as the upstream does, and cannot put any into the path.
func TestDotsInTargets(t *testing.T) {
	t.Parallel()
	g := startTargetEchoGateway(t)
	g.Module("show", `export const requestHandler = (ctx) => ctx.response().send(ctx.request().path)`)
	g.Put("route", "show", fields{
		"paths": []string{"/show/*"}, "methods": []string{"GET"}, "modules": []string{"show"},
	})

	g.Module("name", `export const requestModifier = (ctx) => { ctx.request().path = "/v2/" + ctx.pathParam("name") }`)
	g.Put("route", "name", fields{
		"paths": []string{"/name/{name}"}, "methods": []string{"GET"}, "modules": []string{"name"}, "service": "up",
	})
	g.Module("up", `export const requestModifier = (ctx) => { ctx.request().path = "/v2/" + ctx.query().get("name") }`)
	g.Put("route", "up", fields{
		"paths": []string{"/up"}, "methods": []string{"GET"}, "modules": []string{"up"}, "service": "up",
	})

	c := dial(t, g.Site)
	for target, want := range map[string]string{
		"/show/public/../secret": "/show/secret",
		"/moved/a/../b":          "/v2/moved/b",
		"/plain/a/%2e%2E/b?":     "/plain/b?",
		"/plain/../name/x":       "400 Bad Request",
		"/name/..%2Fadmin":       "400 Bad Request",
		"/name/a%2Fb":            "/v2/a%2Fb",
		"/up?name=../admin":      "500 Internal Server Error",
	} {
		if got := c.get(t, "GET", target); got != want {
			t.Errorf("%s arrives as %s, want %s", target, got, want)
		}
	}
}

// What Caddy has made of a path keeps the escapes of the client, too.
func TestRewrittenTargets(t *testing.T) {
	t.Parallel()
	g := startTargetEchoGateway(t)
	c := dial(t, g.Site)
	for _, path := range []string{"/a", "/Products('a')", "/a%2Fb/c", "/a%27b!*", "/%C3%BC(1)", "/100%25"} {
		for target, want := range map[string]string{
			"/rewritten" + path:       "/plain/rewritten" + path,
			"/cut/plain" + path:       "/plain" + path,
			"/cut/module" + path:      "/module" + path,
			"/cut/moved" + path:       "/v2/moved" + path,
			"/cut/plain" + path + "?": "/plain" + path + "?",
		} {
			if got := c.get(t, "GET", target); got != want {
				t.Errorf("%s arrives as %s, want %s", target, got, want)
			}
		}
	}
}
