package requests

import (
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var stepChanges = flag.Int("steps", 60, "how many times TestStepChanges changes the steps of a route")

// plugin is a directive that only the Caddy of these tests has. It tells how many of it there are.
type plugin struct {
	Tag string `json:"tag"`
}

var plugins atomic.Int64

func init() {
	caddy.RegisterModule(new(plugin))
	httpcaddyfile.RegisterHandlerDirective("tests_plugin", func(
		h httpcaddyfile.Helper,
	) (caddyhttp.MiddlewareHandler, error) {
		p := new(plugin)
		h.Next()
		if !h.AllArgs(&p.Tag) {
			return nil, h.ArgErr()
		}
		return p, nil
	})
}

func (*plugin) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.tests_plugin", New: func() caddy.Module { return new(plugin) }}
}

func (*plugin) Provision(caddy.Context) error { plugins.Add(1); return nil }
func (*plugin) Cleanup() error                { plugins.Add(-1); return nil }

func (p *plugin) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	w.Header().Set("X-Tag", p.Tag)
	w.Header().Set("X-Plugins", strconv.FormatInt(plugins.Load(), 10))
	return next.ServeHTTP(w, r)
}

// withDirectives lets resources use more directives than the harmless ones.
func withDirectives(names string) string {
	return harness.Replace(fixture.Caddyfile, "\tdgate {\n", "\tdgate {\n\t\tdirectives "+names+"\n")
}

// Directives of Caddy work as steps as they do on a site.
func TestCaddySteps(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	guard := harness.NewUpstream(t, "guard", harness.HTTP)
	g := fixture.Start(t, withDirectives("forward_auth tests_plugin"))
	g.Service("up", nil, up.URL)

	long := strings.Repeat("a", 2000)
	const hash = "$2a$04$zn35/J4tkXSuWf1FJIfEQ.bxlQ4j6rXjDIvPXqZ1Fm9m0Hn0qa2rq"
	tests := []struct {
		name, lines string
		send        harness.Request
		want        string // in the answer
		status      int    // if it is not 200
	}{
		{
			"encode",
			"encode gzip",
			harness.Request{URL: "?body=" + long, Header: http.Header{"Accept-Encoding": {"gzip"}}},
			"Content-Encoding: gzip\n",
			0,
		},
		{"header", "header X-Frame-Options DENY", harness.Request{}, "X-Frame-Options: DENY\n", 0},
		{"rewrite", "rewrite /v2{path}?a=b", harness.Request{URL: "/x%2Fy"}, `"path": "/v2/rewrite/x%2Fy",`, 0},
		{"strip", "uri strip_prefix /strip", harness.Request{URL: "/x%2Fy"}, `"path": "/x%2Fy",`, 0},
		{"method", "method PUT", harness.Request{}, `"method": "PUT",`, 0},
		{"no-password", "basic_auth {\n\tada " + hash + "\n}", harness.Request{}, "Www-Authenticate: Basic", 401},
		{
			"too-large",
			"request_body {\n\tmax_size 5\n}",
			harness.Request{Method: "POST", Body: strings.NewReader("123456")},
			"",
			413,
		},
		{
			"guarded",
			"forward_auth " + guard.URL + " {\n\turi /?header=X-User:ada\n\tcopy_headers X-User\n}",
			harness.Request{},
			`"X-User": "ada"`,
			0,
		},
		{"refused", "forward_auth " + guard.URL + " {\n\turi /?status=403&body=no\n}", harness.Request{}, "\nno", 403},
		{"plugin", "tests_plugin a", harness.Request{}, "X-Tag: a\n", 0},
	}

	for _, tt := range tests {
		g.Route(tt.name, "up", "", fixture.Use(fixture.With("caddy", tt.lines)))
		tt.send.URL = "/" + tt.name + tt.send.URL
		answer := g.Do(tt.send)
		if answer.Status != max(tt.status, 200) || !strings.Contains(answer.String(), tt.want) {
			t.Errorf("%s: want %d with %q, got %s", tt.name, max(tt.status, 200), tt.want, answer)
		}
	}

	err := g.TryPut("route", "files", fields{
		"paths":   []string{"/files"},
		"methods": []string{"GET"},
		"service": "up",
		"use":     []any{fixture.With("caddy", "file_server")},
	})
	if err == nil {
		t.Fatal("storing a step with file_server succeeded, want an error")
	}
	if !strings.Contains(err.Error(), "use[0].caddy") {
		t.Errorf("storing a step with file_server = %v, want it to name the field use[0].caddy", err)
	}
	if !strings.Contains(err.Error(), "directives file_server") {
		t.Errorf(`storing a step with file_server = %v, want it to suggest "directives file_server"`, err)
	}
}

// WebSockets and event streams pass through policies and scripts, also when these are replaced meanwhile.
func TestStreamsThroughSteps(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, withDirectives("tests_plugin"))
	g.Service("up", nil, up.URL)
	g.Module("around", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-A", "a") }
		export const errorHandler = () => new Response("failed")`)

	steps := []any{
		fixture.With("cors", fields{"origins": "*"}), fixture.With("ip", fields{"allow": "127.0.0.1"}),
		fixture.With("caddy", "encode gzip\ntests_plugin a"),
		fixture.With("cache", fields{"ttl": "1m"}), fixture.With("mirror", fields{"to": up.URL, "share": "1%"}),
		fixture.With("module", "around"),
	}

	g.Route("steps", "up", "", fixture.Use(steps...))
	flights := []*fixture.Flight{fixture.StreamFlight(g, "/steps"), fixture.SocketFlight(g, "/steps")}
	for _, f := range flights {
		if err := <-f.Begun; err != nil {
			t.Fatal(f.Name, err)
		}
	}

	g.Route("steps", "up", "", fixture.Use(fixture.With("caddy", "tests_plugin b")))
	if answer := g.Do(harness.Request{URL: "/steps"}); answer.Header.Get("X-Tag") != "b" ||
		answer.Header.Get("X-Plugins") != "2" {
		t.Errorf("the new step runs beside the old one: %s", answer)
	}

	for _, f := range flights {
		close(f.Land)
		if err := <-f.Landed; err != nil {
			t.Error(f.Name, err)
		}
	}

	awaitSinglePlugin(g, "/steps")
	if err := g.LoadConfig(harness.Replace(
		withDirectives("tests_plugin"), "storage memory", "storage memory\n\t\ttags again",
	)); err != nil {
		t.Fatal(err)
	}

	awaitSinglePlugin(g, "/steps") // that of the new configuration
}

// awaitSinglePlugin waits until there is only one plugin, the one that answers.
func awaitSinglePlugin(g *fixture.Gateway, url string) {
	g.T.Helper()
	if err := harness.Await(func() error {
		if n := g.Do(harness.Request{URL: url}).Header.Get("X-Plugins"); n != "1" {
			return fmt.Errorf("%s plugins are left", n)
		}
		return nil
	}); err != nil {
		g.T.Error(err)
	}
}

// The steps of a route are changed again and again while requests go through them. None fails, each runs
// steps that are at least as new as its sending, and nothing is left behind. With `-args -steps 1000` it takes
// half a minute.
func TestStepChanges(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)

	// where the log is on the heap
	g := fixture.Start(t, harness.Replace(withDirectives("tests_plugin"), "storage memory", ""))
	g.Service("up", nil, up.URL)
	change := func(i int) {
		steps := []any{
			fixture.With("ip", fields{"allow": []string{"127.0.0.1", "10.0.0." + strconv.Itoa(i%200)}}),
			fixture.With(
				"caddy",
				fmt.Sprintf("tests_plugin %d", i),
			),
			fixture.With("cache", fields{"ttl": fmt.Sprint(i+1, "s")}),
		}
		g.Route("changing", "up", "", fixture.Use(steps[:2+i%2]...))
	}

	change(0)
	g.ChangeUnderLoad("X-Tag", *stepChanges, change)
	awaitSinglePlugin(g, "/changing")
}

var (
	_ caddy.CleanerUpper          = (*plugin)(nil)
	_ caddyhttp.MiddlewareHandler = (*plugin)(nil)
)
