package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// summarize shows the status of a response, the values of some headers, and its body unless that is an echo.
func summarize(a *harness.Answer, headers ...string) string {
	parts := []string{fmt.Sprint(a.Status)}
	for _, name := range headers {
		parts = append(parts, strings.Join(a.Header.Values(name), ","))
	}
	if a.Body != "" && !strings.Contains(a.Body, `"upstream"`) {
		parts = append(parts, strings.TrimSpace(a.Body))
	}
	return strings.Join(parts, " | ")
}

var headerModule = fixture.HeaderModule

func TestHeadersOfHooks(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g := fixture.Start(t, harness.DefaultCaddyfile)
		g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
		for name, tt := range fixture.HeaderRules {
			g.Route(name, "up", headerModule(tt.Before, tt.After), nil)
			got := g.Do(harness.Request{URL: "/" + name + fixture.UpstreamHeaders})
			if diff := cmp.Diff(tt.Want, summarize(got, "X-A", "Set-Cookie", "Server")); diff != "" {
				t.Errorf("%s: response after the route's hooks (-want +got):\n%s", name, diff)
			}
		}

		g.Service("down", nil, harness.NewUpstream(t, "down", harness.Dead).URL)
		want := "502 | hook"
		if g.InModules() {
			want = "502 | "
		}

		for name, after := range map[string]string{"down": "", "down-modified": "void 0"} {
			g.Route(name, "down", headerModule(`ctx.setHeader("X-A", "hook")`, after), nil)
			if got := summarize(g.Do(harness.Request{URL: "/" + name}), "X-A"); got != want {
				t.Errorf("status and X-A of /%s, whose upstream is down = %q, want %q", name, got, want)
			}
		}
	})
}

func TestHeadersOfSiteHooks(t *testing.T) {
	t.Parallel()
	up, sites := harness.NewUpstream(t, "up", harness.HTTP), ""
	for name := range fixture.HeaderRules {
		sites += fmt.Sprintf("dgate_js /%s %[1]s.ts\n", name)
	}

	g := &fixture.Gateway{Caddy: harness.New(t, harness.Replace(
		harness.DefaultCaddyfile, "\tdgate\n}", sites+"reverse_proxy "+up.URL+"\n}",
	)), T: t}
	for name, tt := range fixture.HeaderRules {
		fixture.WriteFile(t, g.Caddy, name+".ts", headerModule(tt.Before, tt.After))
	}

	if err := g.Start(); err != nil {
		t.Fatal(err)
	}
	for name, tt := range fixture.HeaderRules {
		got := g.Do(harness.Request{URL: "/" + name + fixture.UpstreamHeaders})
		if diff := cmp.Diff(tt.Want, summarize(got, "X-A", "Set-Cookie", "Server")); diff != "" {
			t.Errorf("%s: response after the site's hooks (-want +got):\n%s", name, diff)
		}
	}
}

// Only the upstream's values give way to those of a hook: not what later steps set, and not what a cache must know.
func TestHeadersOfHooksBesideSteps(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(t, harness.DefaultCaddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)
	g.Module("outer", headerModule(`ctx.setHeader("X-A", "outer"); ctx.setHeader("Vary", "Cookie")`, ""))
	g.Module("inner", headerModule(`ctx.setHeader("X-A", "inner")`, ""))
	g.Module("undo", headerModule(`ctx.response().headers.del("X-A")`, ""))

	outer := fields{"module": "outer"}
	for name, tt := range map[string]struct {
		later fields
		want  string
	}{
		"module":  {fields{"module": "inner"}, "200 | inner | Cookie,Accept"},
		"removal": {fields{"module": "undo"}, "200 | up | Cookie,Accept"},
		"cors":    {fixture.With("cors", fields{"origins": []string{"https://a.test"}}), "200 | outer | Cookie,Origin,Accept"},
	} {
		g.Route(name, "up", "", fixture.Use(outer, tt.later))
		got := g.Do(harness.Request{
			URL: "/" + name + "?header=X-A:up&header=Vary:Accept", Header: http.Header{"Origin": {"https://a.test"}},
		})
		if got := summarize(got, "X-A", "Vary"); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}

	g.Module("lifetime", headerModule(`ctx.setHeader("Cache-Control", "max-age=5")`, ""))
	g.Route("cached", "up", "", fixture.Use(fields{"module": "lifetime"}, fixture.With("cache", fields{"ttl": "1h"})))
	for control, wantRequests := range map[string]int{"public,max-age=3600": 1, "private": 2} {
		before := up.Requests()
		for range 2 {
			got := summarize(g.Do(harness.Request{URL: "/cached?header=Cache-Control:" + control}), "Cache-Control")
			if got != "200 | max-age=5" {
				t.Errorf("GET of an upstream that says %s = %q, want 200 with the hook's max-age=5", control, got)
			}
		}
		if got := up.Requests() - before; got != wantRequests {
			t.Errorf("%s: the upstream got %d requests, want %d", control, got, wantRequests)
		}
	}
}

func TestRequestOfHooks(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g := fixture.Start(t, harness.DefaultCaddyfile)
		g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
		g.Route("r", "up", `
			export const options = { type: "object", properties: { host: { type: "string", default: "inner.test" } } };
			export const requestModifier = (ctx) => {
				const request = ctx.request();
				request.host = ctx.options.host;
				request.headers.set("X-Seen", "[" + request.headers.get("X-DGate-Route") + "]");
			}`, nil)

		e := g.Echo(harness.Request{URL: "/r", Header: http.Header{"X-Dgate-Route": {"admin"}}})
		if e.Host != "inner.test" || e.Headers["X-Seen"] != "[null]" {
			t.Errorf("the upstream got the host %s, and the hook saw the route %s", e.Host, e.Headers["X-Seen"])
		}
	})
}

// These are the rows of the table in docs/reference/migrating.md.
func TestReleasedDifferencesOfForms(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g := fixture.Start(t, harness.DefaultCaddyfile)
		g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
		const modifier = "export const responseModifier = async (ctx, up) => "

		get := func(name, code, query string) string {
			g.Route(name, "up", code, nil)
			got, err := harness.Get(g.Site + "/" + name + query)
			if err != nil {
				return "aborted"
			}
			return summarize(got)
		}

		g.Route("path", "up", `export const requestModifier = (ctx) => { ctx.request().path += "" }`, nil)
		g.Route("socket", "up", modifier+`{ throw new Error("ran") }`, nil)
		_, refused := harness.Talk(g.Site+"/socket", "a")
		got := []string{
			get("body", modifier+`{ up.writeBody(up.body + "!") }`, "?body=a"),
			get("events", modifier+`{ up.writeBody(await up.readBody()) }`, "?body=a&type=text/event-stream"),
			get("truncated", modifier+`{ await up.readBody() }`, "?abort"),
			fmt.Sprint("runs on 101: ", refused != nil),
			get("handler", `export const requestHandler = () => new Response("hook")`, "?body=service"),
			g.Echo(harness.Request{URL: "/path/a"}).Path,
		}

		want := []string{"500", "500", "aborted", "runs on 101: false", "200 | hook", "/a"}
		if g.InModules() {
			want = []string{"200 | a!", "200 | a", "502", "runs on 101: true", "200 | service", "/a"}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("results of body, events, truncated, socket, handler and path (-want +got):\n%s", diff)
		}
	})
}

// A module in the field modules keeps a client from all upstreams by choosing none, and so does a route without a
// service.
func TestUpstreamThatIsNotChosen(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		code := `const tenants = { a: "` + ups["a"].URL + `" };
			export const fetchUpstream = (ctx) => tenants[ctx.request().headers.get("X-To")];`
		g.Route("r", "own", code, nil)
		g.Route("worded", "own", code+`export const errorHandler = () => new Response("", { status: 404 })`, nil)
		g.Route("bare", "", code, nil)

		got := []int{
			g.Do(sentTo("a", "/r")).Status, g.Do(sentTo("x", "/r")).Status, g.Do(sentTo("x", "/worded")).Status,
			g.Do(sentTo("a", "/bare")).Status, ups["own"].Requests(),
		}
		want := []int{200, 200, 200, 200, 2}
		if g.InModules() {
			want = []int{200, 500, 404, 501, 0}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("four statuses, then the requests to the route's own service (-want +got):\n%s", diff)
		}
	})
}

func TestHeadersThatHooksAdd(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g := fixture.Start(t, harness.DefaultCaddyfile)
		g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
		g.Route("r", "up", headerModule(`const h = ctx.response().headers;
			h.append("x-a", "1"); h.add("X-A", "2"); h.set("Vary", "Origin");
			ctx.request().headers.add("X-B", "1"); h.set("X-B", "1"); h.add("X-B", "2")`, ""), nil)

		want := "200 | 1,2,up | Origin,Cookie | 1,2"
		if g.InModules() {
			want = "200 | 1,2 | Origin | 1,2"
		}
		answer := g.Do(harness.Request{URL: "/r?header=X-A:up&header=Vary:Cookie&header=X-B:up"})
		if diff := cmp.Diff(want, summarize(answer, "X-A", "Vary", "X-B")); diff != "" {
			t.Errorf("status, X-A, Vary and X-B after the hook added values (-want +got):\n%s", diff)
		}
	})
}

func TestRequestsOfTheFetchAPIInHooks(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(t, harness.DefaultCaddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)
	g.Route("passed", "", `export const requestHandler = (ctx) => fetch("`+up.URL+`", ctx.request())`, nil)
	e := g.Echo(harness.Request{Method: http.MethodPost, URL: "/passed", Body: strings.NewReader("a")})
	if kind, typed := e.Headers["Content-Type"]; typed || e.Body != "a" {
		t.Errorf("a body without a type arrives as %q of the type %q", e.Body, kind)
	}

	g.Route("returned", "up", `export const requestModifier = (ctx) => new Request(ctx.request().url + "/a")`, nil)
	g.Do(harness.Request{URL: "/returned"})
	if err := g.AwaitLog("requestModifier returned a Request, which has no effect"); err != nil {
		t.Error(err)
	}

	g.Route("encoded", "up", `export const requestModifier = (ctx) => { ctx.request().path = encodeURI("/a b") }`, nil)
	g.Do(harness.Request{URL: "/encoded"})
	if err := g.AwaitLog("request.path was set to a percent-encoded value"); err != nil {
		t.Error(err)
	}
}

// The client gets a whole response, so the log must not call it incomplete.
func TestRescuedResponseModifierAbortsNothing(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("r", "up", `export const responseModifier = () => { throw new Error("bad") };
		export const errorHandler = () => new Response("fallback")`, nil)

	got := summarize(g.Do(harness.Request{URL: "/r?body=a"}))
	if err := g.AwaitLog("errorHandler responded"); err != nil {
		t.Fatalf("GET /r = %q, want the log to say that errorHandler responded: %v", got, err)
	}
	if got != "200 | fallback" {
		t.Fatalf("GET with a responseModifier that throws = %q, want errorHandler's 200 | fallback", got)
	}
	if log := g.Log(); strings.Contains(log, "incomplete response") {
		t.Errorf("the log reports an incomplete response, want none after errorHandler responded:\n%s", log)
	}
}

func TestFallbackGetsRequestOfRoute(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g := fixture.Start(t, harness.DefaultCaddyfile)
		g.Service("down", nil, harness.NewUpstream(t, "down", harness.Dead).URL)
		g.Service("standby", nil, harness.NewUpstream(t, "standby", harness.HTTP).URL+"/base")
		const code = `import { service } from "dgate";
			export const errorHandler = (ctx) => service("standby").fetch(ctx.request())`
		g.Route("strip", "down", code, nil)
		g.Route("keep", "down", code, fields{"stripPath": false})
		g.Route("rewrite", "down", code, fields{
			"paths": []string{"/rewrite/{id}"}, "stripPath": false, "rewrite": "/users/{id}",
		})

		for path, want := range map[string]string{
			"/strip/a%23b": "/base/a%23b", "/keep/a": "/base/keep/a", "/rewrite/7": "/base/users/7",
		} {
			if e := g.Echo(harness.Request{URL: path + "?q=1"}); e.Path != want || e.Query != "q=1" {
				t.Errorf("%s arrives as %s?%s", path, e.Path, e.Query)
			}
		}
	})
}

// The usual way to edit headers in a Worker needs a null body for the statuses that allow none.
func TestWorkerCopiesResponseWithoutBody(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("r", "up", `export default { async fetch(request) {
		const response = await fetch(request);
		return new Response(response.body, response);
	} }`, nil)

	for _, status := range []int{http.StatusNoContent, http.StatusNotModified} {
		for _, body := range []string{"", "content"} {
			req := harness.Request{Method: "PUT", URL: fmt.Sprint("/r?status=", status), Body: strings.NewReader(body)}
			if got := g.Do(req); got.Status != status {
				t.Errorf("%d for the body %q: %s", status, body, got)
			}
		}
	}
}
