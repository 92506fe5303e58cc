package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// fallbacks are ways in which a hook tries to serve a request that has not reached the upstream.
var fallbacks = map[string]string{
	"service":  `return service("standby").fetch("/?body=content", { method: "DELETE" })`,
	"fetch":    `await fetch("STANDBY", { method: "DELETE" }); return new Response("content")`,
	"response": `return new Response("content")`,
	"status":   `ctx.upstream()?.status(200).writeBody("content") ?? ctx.status(200).send("content")`,
	"queue":    `ctx.waitUntil(fetch("STANDBY", { method: "DELETE" })); return new Response("content", { status: 202 })`,
	"socket": `const socket = new WebSocket("STANDBY".replace("http", "ws"));
		await new Promise((done) => { socket.onopen = socket.onerror = done }); socket.close();
		return new Response("content")`,
}

// A refused request gets no content, and causes no call.
func TestRefusalIsNoFailure(t *testing.T) {
	t.Parallel()
	g, standby := fixture.Start(t, harness.DefaultCaddyfile), harness.NewUpstream(t, "standby", harness.HTTP)
	g.Service("standby", nil, standby.URL)
	down := harness.NewUpstream(t, "down", harness.Dead).URL
	g.Module("refuses", `export const requestModifier = () => new Response("no", { status: 403 })`)
	g.Module("redirects", `export const requestModifier = (ctx) => ctx.redirect("/login")`)
	g.Module("throws", `export const requestModifier = () => { throw new Error("no session") }`)
	g.Module("login", `export const authenticate = () => null`)

	guards := map[string]struct {
		step fields
		want int
	}{
		"key": {fixture.With("key-auth", fields{}), 401},
		"ip":  {fixture.With("ip", fields{"deny": []string{"127.0.0.1"}}), 403},
		"validate": {
			fixture.With("validate", fields{"query": fields{"type": "object", "required": []string{"q"}}}),
			400,
		},
		"directive": {fixture.With("caddy", "error 403"), 403},
		"module":    {fields{"module": "refuses"}, 403},
		"redirects": {fields{"module": "redirects", "guard": true}, 307},
		"throws":    {fields{"module": "throws", "guard": true}, 500},
		"login":     {fixture.With("authenticate", fields{"module": "login"}), 401},
	}

	for name, guard := range guards {
		g.Service(name, fixture.Use(guard.step), down)
	}
	g.Service("open", nil, down)
	g.Edition = 2026 // for upstream.status(n)
	for name, code := range fallbacks {
		code = strings.ReplaceAll(code, "STANDBY", standby.URL)
		g.Module(name+"-fallback", `import { service } from "dgate";
			const fallback = async (ctx) => { `+code+` };
			export const errorHandler = fallback, responseModifier = fallback;`)

		steps := fixture.Use(fields{"module": name + "-fallback"})
		for service, guard := range guards {
			g.Route("r", service, "", steps)
			got := g.Do(harness.Request{Method: http.MethodDelete, URL: "/r"})
			if got.Status != guard.want || strings.Contains(got.Body, "content") {
				t.Errorf("%s after %s: %s", name, service, got)
			}
		}
	}

	// A stop waits for background work, so that no call can arrive later.
	if err := g.Restart(); err != nil || standby.Requests() != 0 {
		t.Fatalf("refused requests have caused %d calls; restart: %v", standby.Requests(), err)
	}
	for name := range fallbacks {
		g.Route("r", "open", "", fixture.Use(fields{"module": name + "-fallback"}))
		if got := g.Do(harness.Request{Method: http.MethodDelete, URL: "/r"}); got.Body != "content" {
			t.Errorf("%s in an outage: %s", name, got)
		}
	}
}

func TestRefusalCanBeReworded(t *testing.T) {
	t.Parallel()
	logged := make(chan string, 1)
	audit := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { logged <- r.URL.Path }))
	t.Cleanup(audit.Close)
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", fixture.Use(fixture.With("key-auth", fields{})), harness.NewUpstream(t, "up", harness.HTTP).URL)

	for i, tt := range []struct{ code, want string }{
		{`return new Response("sorry", { status: error.status })`, "401 | true | sorry"},
		{`return new Response("hidden", { status: 404 })`, "404 | true | hidden"},
		{`ctx.json({ error: 1 })`, `401 | true | {"error":1}`},
		{`return Response.redirect("https://id.test/", 302)`, "302 | true"},
		{`return new Response("outdated", { status: 503 })`, "401 | true"},
		{`ctx.waitUntil(fetch("` + audit.URL + `/refused")); await new Promise((done) => setTimeout(done))`, "401 | true"},
	} {
		name := fmt.Sprint("r", i)
		g.Module(name, "export const errorHandler = async (ctx, error) => { "+tt.code+" }")
		g.Route(name, "up", "", fixture.Use(fields{"module": name, "public": true}))
		got := g.Do(harness.Request{URL: "/" + name})
		got.Header.Set("Challenged", fmt.Sprint(got.Header.Get("WWW-Authenticate") != ""))
		if got := summarize(got, "Challenged"); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.code, got, tt.want)
		}
	}

	// Unless it is public, a route's module waits for the service's login, and so does not see that refusal.
	g.Route("waits", "up", "", fixture.Use(fields{"module": "r0"}))
	g.Service("bare", nil, harness.NewUpstream(t, "bare", harness.HTTP).URL)
	g.Route("listed", "bare", "", fixture.Use(fields{"module": "r0"}, fixture.With("key-auth", fields{})))
	for path, want := range map[string]string{"/waits": "401", "/listed": "401 | sorry"} {
		if got := summarize(g.Do(harness.Request{URL: path})); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}

	if path := receive(t, logged, "the entry for the audit log"); path != "/refused" {
		t.Errorf("the audit log got %s", path)
	}
	if log := g.Log(); !strings.Contains(log, "cannot respond with 503") || strings.Contains(log, "a hook failed") {
		t.Errorf("want a warning, and no failure:\n%s", log)
	}

	// An upstream's own 401 is no refusal, and a guard's errorHandler cannot open the route.
	g.Service("open", nil, harness.NewUpstream(t, "open", harness.HTTP).URL)
	g.Route("renews", "open", `export const responseModifier = () => new Response("renewed")`, nil)
	g.Module("guard", `export const requestModifier = () => { throw new Error("down") };
		export const errorHandler = (ctx) => new Response("sorry", { status: +ctx.queryParam("as") })`)
	g.Route("guard", "open", "", fixture.Use(fields{"module": "guard", "guard": true}))

	for path, want := range map[string]string{
		"/renews?status=401": "200 | renewed", "/guard?as=200": "500", "/guard?as=503": "503 | sorry",
	} {
		if got := summarize(g.Do(harness.Request{URL: path})); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestRefusalIsNoFailureOfSite(t *testing.T) {
	t.Parallel()
	g := &fixture.Gateway{Caddy: harness.New(t, harness.Replace(
		harness.DefaultCaddyfile, "\tdgate\n}", "route {\ndgate_js fallback.ts\nerror /closed 403\ndgate\n}\n}",
	)), T: t}

	fixture.WriteFile(t, g.Caddy, "fallback.ts", `export const errorHandler = () => new Response("content")`)
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}
	g.Service("down", nil, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Route("open", "down", "", nil)
	g.Route("guarded", "down", "", fixture.Use(fixture.With("key-auth", fields{})))

	for path, want := range map[string]string{"/closed": "403", "/guarded": "401", "/open": "200 | content"} {
		if got := summarize(g.Do(harness.Request{URL: path})); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

// A client must not avoid a guard by making an earlier hook fail.
func TestFailureBeforeGuardIsRefusal(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Module("m", `export const requestModifier = (ctx) => { ctx.request().readJson() };
		export const errorHandler = () => new Response("content")`)

	step, guard := fields{"module": "m"}, fixture.With("key-auth", fields{})
	g.Route("before", "up", "", fixture.Use(step, guard))
	g.Route("after", "up", "", fixture.Use(guard, step))
	g.Route("open", "up", "", fixture.Use(step))
	key := http.Header{"Authorization": {"Bearer " + g.Consumer("ada")}}

	for path, want := range map[string]string{"/before": "500", "/after": "200 | content", "/open": "200 | content"} {
		got := g.Do(harness.Request{Method: http.MethodPost, URL: path, Header: key, Body: strings.NewReader("{")})
		if summarize(got) != want {
			t.Errorf("%s: got %s, want %s", path, summarize(got), want)
		}
	}
}

// A promise that a module keeps must not pass the failure of a refused request on to admitted ones.
func TestRefusedCallIsNotKept(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(t, harness.DefaultCaddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("down", fixture.Use(fixture.With("key-auth", fields{})), harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Route("r", "down", `let page;
		export const errorHandler = async (ctx, error) => {
			page ??= fetch("`+up.URL+`?body=sorry").then((response) => response.text());
			return new Response(await page, { status: error.status });
		}`, nil)

	key := http.Header{"Authorization": {"Bearer " + g.Consumer("ada")}}
	refused, admitted := g.Do(harness.Request{URL: "/r"}), g.Do(harness.Request{URL: "/r", Header: key})
	if summarize(refused) != "401" || summarize(admitted) != "502 | sorry" {
		t.Errorf("refused: %s; admitted: %s", summarize(refused), summarize(admitted))
	}
}

func TestStepServesRefused(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Module("refuses", `export const requestModifier = () => new Response(null, { status: 401 })`)
	g.Module("fallback", `export const responseModifier = () => new Response("content")`)
	g.Module("page", `import { service } from "dgate";
		const page = async (ctx) => new Response(
			await (await service("up").fetch("/?body=page")).text(), { status: +ctx.queryParam("as") });
		export const errorHandler = page, responseModifier = page;`)

	page, key := fields{"module": "page", "servesRefused": true}, fixture.With("key-auth", fields{})
	g.Route("error", "up", "", fixture.Use(page, key))
	g.Route("response", "up", "", fixture.Use(page, fields{"module": "refuses"}))
	g.Route("plain", "up", "", fixture.Use(fields{"module": "page"}, key))
	g.Route("public", "up", "", fixture.Use(fields{"module": "page", "public": true}, key))
	g.Route("both", "up", "", fixture.Use(fields{"module": "page", "public": true, "servesRefused": true}, key))
	g.Route("outer", "up", "", fixture.Use(fields{"module": "fallback"}, page, key))
	g.Route("after", "up", "", fixture.Use(key, page))

	for path, want := range map[string]string{
		"/error?as=401":    "401 | page",
		"/error?as=200":    "403", // before a guard, a success also needs public
		"/both?as=200":     "200 | page",
		"/response?as=200": "200 | page",
		"/plain?as=401":    "401",
		"/public?as=401":   "401",
		"/outer?as=401":    "401 | page",
	} {
		if got := summarize(g.Do(harness.Request{URL: path})); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
	g.WantText("audit", strings.Join(strings.Fields(g.CLI("audit", "-o", "table")), " "),
		"conditional * * /error ", "guarded * * /after ", "guarded * * /plain ",
		"default/error: module page has servesRefused", "default/after: module page has servesRefused")

	for _, tt := range []struct {
		step fields
		want string
	}{
		{fields{"module": "page", "servesRefused": 1}, "must be true or false"},
		{fields{"key-auth": fields{}, "servesRefused": true}, "is only for a module"},
		{fields{"module": "refuses", "servesRefused": true}, "needs a hook that sees refusals"},
		{fields{"module": "page", "servesRefused": true, "origin": true}, "cannot be combined with servesRefused"},
	} {
		err := g.TryPut("route", "bad", fields{"paths": []string{"/bad"}, "service": "up", "use": []any{tt.step}})
		g.WantText(fmt.Sprint(tt.step), fmt.Sprint(err), tt.want)
	}
}
