package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// handlerInBothForms returns the paths of two routes without a service: one has the module in modules, one in use.
func handlerInBothForms(g *fixture.Gateway, name, code string) []string {
	g.T.Helper()
	g.Route(name, "", code, fields{"modules": []string{name}})
	g.Route(name+"-step", "", "", fixture.Use(fields{"module": name}))
	return []string{"/" + name, "/" + name + "-step"}
}

func TestFetchHabitsInResponseModifier(t *testing.T) {
	t.Parallel()
	const whole, redacted = `{"name":"ada","ssn":"123"}`, `{"name":"ada"}`
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, whole) }))
	t.Cleanup(up.Close)
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, up.URL)
	g.Put("collection", "log", fields{"type": "document"})

	const (
		read   = `const user = await up.json(); delete user.ssn; `
		failed = "" // the body of a response with status 500
	)

	for i, tt := range []struct{ code, want, warning string }{
		{`if (!up.ok) return; ` + read + `return up.writeJson(user)`, redacted, ""},
		{read + `up.writeJson(user); return user`, redacted, ""},
		{`return new Response((await up.text()).slice(9, 12))`, "ada", ""},
		{`return up.status(201)`, whole, ""},
		{`return ctx`, whole, ""},
		{read + `return addDocument({ collection: "log", id: "a", data: user })`, whole, ""},
		{`return deleteDocument({ collection: "log", id: "a" })`, whole, ""},
		{read + `await addDocument({ collection: "log", id: "a", data: user }); return user`, failed, ""},
		{`return up.statusCode = 201`, whole, ""},
		{`return up.status = 200`, whole, ""},
		{`return !up.ok && up.writeBody("")`, whole, ""},
		{`return up.headers["x-a"] = "1"`, whole, ""},
		{`up.headers.add("x-a", "1"); return { logged: true }`, whole, ""},
		{`if (up.status !== 200) return; ` + read + `up.writeJson(user)`, redacted, ""},
		{`if (up.status === 200) up.status(201).writeBody("new")`, "new", ""},
		{`const { status } = ctx.upstream(); if (status >= 200) up.writeBody("new")`, "new", ""},
		{read + `return user`, failed, ""},
		{read + `up.headers.set("x-a", "1"); return JSON.stringify(user)`, failed, ""},
		{`return 404`, failed, ""},
		{`ctx.request().url = "/other"`, failed, ""},
		{`if (up.redirected) up.writeBody("")`, whole, "upstream has no url or redirected"},
	} {
		code := `import { addDocument, deleteDocument } from "dgate/state";` +
			"export const responseModifier = async (ctx, up) => {\n" + tt.code + "}"
		for form, list := range []func(name string) fields{
			func(name string) fields { return fields{"modules": []string{name}} },
			func(name string) fields { return fixture.Use(fields{"module": name}) },
		} {
			name := fmt.Sprintf("m%d-%d", i, form)
			g.Put("module", name, fields{"payload": []byte(code + "// " + name), "edition": 2026}) // for up.status(n)
			g.Route(name, "up", "", list(name))
			got := g.Do(harness.Request{URL: "/" + name})
			if got.Body != tt.want || (got.Status == http.StatusInternalServerError) != (tt.want == failed) {
				t.Errorf("%s: got %s, want %q", tt.code, got, tt.want)
			}

			warned := `(?i:warn).*module\.default\.` + name + `\b.*` + tt.warning
			if tt.warning == "" {
				if line := regexp.MustCompile(warned + ".*").FindString(g.Log()); line != "" {
					t.Errorf("the hook %q logged %s, want no warning", tt.code, line)
				}
			} else if err := g.AwaitLog(warned); err != nil {
				t.Fatalf("the hook %q: %v, want a warning that matches %q", tt.code, err, tt.warning)
			}
		}
	}
}

func TestProxyingHookPassesRedirectsOn(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/home" {
			w.Header().Set("Set-Cookie", "sid=1")
			http.Redirect(w, r, "/home", http.StatusFound)
		}
	}))
	t.Cleanup(up.Close)

	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, up.URL)
	const passed, followed = "302 /home sid=1", "200  "
	for call, want := range map[string]string{
		`fetch(url, ctx.request())`:                                        passed,
		`fetch(url, ctx.request)`:                                          passed,
		`fetch(new Request(url, ctx.request()))`:                           passed,
		`service("up").fetch("/login", ctx.request())`:                     passed,
		`service("up").fetch(ctx.request())`:                               passed,
		`fetch(new Request(url, ctx.request()), { redirect: "follow" })`:   followed,
		`fetch(url, Object.assign(ctx.request(), { redirect: "follow" }))`: followed,
		`fetch(url, { headers: ctx.request().headers })`:                   followed,
	} {
		code := `import { service } from "dgate"; const url = "` + up.URL + `/login";
		export const requestHandler = (ctx) => ` + call
		for _, path := range handlerInBothForms(g, "proxy", code) {
			a := g.Do(harness.Request{Method: http.MethodPost, URL: path, Body: strings.NewReader("user=ada")})
			got := fmt.Sprintf("%d %s %s", a.Status, a.Header.Get("Location"), a.Header.Get("Set-Cookie"))
			if got != want {
				t.Errorf("%s at %s: got %q, want %q", call, path, got, want)
			}
		}
	}
}

// A service that gets the client's request from a script sees the same X-Forwarded-* headers as on a plain route.
func TestServiceFetchForwardsLikeRoute(t *testing.T) {
	t.Parallel()
	for name, caddyfile := range map[string]string{"client": harness.DefaultCaddyfile, "trusted proxy": fixture.CanarySite} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testServiceFetchForwards(t, fixture.Start(t, caddyfile))
		})
	}
}

func testServiceFetchForwards(t *testing.T, g *fixture.Gateway) {
	arrivals := make(chan [3]string, 1)
	up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		value := func(name string) string { return strings.Join(r.Header["X-Forwarded-"+name], ", ") }
		if r.URL.Path == "/seen" {
			arrivals <- [3]string{value("For"), value("Proto"), value("Host")}
		}
	}))
	t.Cleanup(up.Close)
	g.Service("up", nil, up.URL)
	g.Route("plain", "up", "", nil)

	forged := http.Header{
		"X-Forwarded-For": {"192.0.2.7", "192.0.2.8"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"a.test"},
	}
	check := func(code string, paths []string, sent http.Header, want [3]string) {
		t.Helper()
		for _, path := range paths {
			for _, method := range []string{http.MethodGet, http.MethodPost} {
				if a := g.Do(harness.Request{Method: method, URL: path, Header: sent}); a.Status >= 300 {
					t.Fatalf("%s %s = %s, want a status below 300 from the module:\n%s", method, path, a, code)
				}
				if diff := cmp.Diff(want, receive(t, arrivals, "the request to the upstream")); diff != "" {
					t.Errorf("%s %s with %v: %s (-want +got):\n%s", method, path, sent, code, diff)
				}
			}
		}
	}

	plain := func(sent http.Header) [3]string {
		g.Do(harness.Request{URL: "/plain/seen", Header: sent})
		return receive(t, arrivals, "the request to the upstream")
	}
	const (
		head = `import { service } from "dgate"; const send = (init) => service("up").fetch("/seen", init);
			const later = () => new Promise((done) => setTimeout(done, 1));`
		handler = head + `export const requestHandler = (ctx) => { const q = ctx.request(); `
		worker  = head + `export default { fetch: (q) => `
	)

	for _, code := range []string{
		handler + `return send(q) }`,
		handler + `return send({ headers: q.headers.clone() }) }`,
		handler + `const headers = new Headers(q.headers); ctx.waitUntil(later().then(() => send({ headers }))) }`,
		worker + `service("up").fetch(new Request(new Request("http://x/seen", q).clone())) }`,
		worker + `send({ headers: q.headers }) }`,
	} {
		paths := handlerInBothForms(g, "passes", code)
		check(code, paths, forged, plain(forged))
		check(code, paths, nil, plain(nil))
	}

	for _, hook := range []string{"requestModifier", "responseModifier"} {
		code := head + "export const " + hook + ` = async (ctx) => { await send({ headers: ctx.request().headers }) }`
		check(code, routeAndStep(g, strings.ToLower(hook), code), forged, plain(forged))
	}
	code := handler + `return send({ headers: Object.fromEntries(q.headers) }) }`
	check(code, handlerInBothForms(g, "copies", code), forged, plain(forged))

	code = handler + `q.headers.set("X-Forwarded-For", "203.0.113.1"); return send(q) }`
	want := plain(forged)
	want[0] = "203.0.113.1"
	check(code, handlerInBothForms(g, "sets", code), forged, want)

	code = handler + `return send({ headers: { accept: q.headers.get("accept") } }) }`
	check(
		code,
		handlerInBothForms(g, "own", code),
		forged,
		[3]string{"", "http", strings.TrimPrefix(up.URL, "http://")},
	)
}

// The client names a port, and perhaps a host, that is not the one at which its request arrives.
func TestFetchOwnURLThroughMappedPort(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testFetchOwnURLThroughMappedPort)
}

func testFetchOwnURLThroughMappedPort(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.DefaultCaddyfile)
	other := harness.NewUpstream(t, "other", harness.HTTP)
	_, port := splitURL(other.URL)
	g.Route("leaf", "", `export const requestHandler = (ctx) => new Response("leaf of " + ctx.request().host)`, nil)
	g.Route("moved", "", `export const requestHandler = () => Response.redirect("/leaf")`, nil)
	const sibling = `export default { fetch: (q) => fetch(new URL("/leaf", q.url)) }`

	for _, code := range []string{
		sibling,
		`export default { fetch: (q) => fetch(new URL("/moved", q.url).href) }`,
		`export default { fetch(q) { const u = new URL(q.url); u.pathname = "/leaf";
			return fetch(new Request(u, q)) } }`,
		`export const requestHandler = (ctx) => fetch(String(URL.parse("../leaf", ctx.request().url)))`,
	} {
		for _, path := range handlerInBothForms(g, "page", code) {
			for _, host := range []string{"127.0.0.1:" + port, "localhost:" + port, "shop.invalid"} {
				got := g.Do(harness.Request{URL: path, Header: http.Header{"Host": {host}}})
				g.WantText(code, got.Body, "leaf of "+host)
			}
		}
	}

	mapped := http.Header{"Host": {"localhost:" + port}}
	g.Route("front", "up", sibling, fields{"hosts": []string{"localhost"}})
	g.WantText("in front", g.Do(harness.Request{URL: "/front", Header: mapped}).Body, `"up"`)

	// The client can send the very text of a constant, but the gateway must not answer for that server.
	g.Route("equal", "", `export default { fetch: (q) => q.url &&
		fetch(new URL("/leaf", "http://localhost:`+port+`/equal")).catch((e) => new Response(e.message)) }`, nil)
	g.WantText(
		"constant",
		g.Do(harness.Request{URL: "/equal", Header: mapped}).Body,
		"fetch new URL(path, request.url)",
	)

	if n := other.Requests(); n != 0 {
		t.Errorf("the server that the client named got %d requests", n)
	}
}

// A constant stays although the client has sent the same, but a copy does not, however the script has got it.
func TestServiceFetchKeepsOwnForwardedProto(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("X-Forwarded-Proto"))
	}))
	t.Cleanup(up.Close)

	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, up.URL)
	const head = `import { service } from "dgate"; const name = "x-forwarded-proto";
		const send = (value) => service("up").fetch("/", { headers: { [name]: value } });`
	check := func(code string, f fields, want string) {
		t.Helper()
		g.Route("r", "", head+code, f)
		sent := http.Header{"X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"a.test"}}
		if got := g.Do(harness.Request{URL: "/r", Header: sent}); got.Body != want {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}

	for _, tt := range []struct{ value, want string }{
		{`"https"`, "https"},
		{`h.get("x-forwarded-host") && "https"`, "https"},
		{`h.get(name)`, "http"},
		{`h[name]`, "http"},
		{`h.values(name)[0]`, "http"},
		{`h.clone().get(name)`, "http"},
		{`new Headers([...h]).get(name)`, "http"},
		{`new Response("", { headers: h }).headers.get(name)`, "http"},
	} {
		code := `const value = (h) => ` + tt.value + ";"
		check(code+`export const requestHandler = (ctx) => send(value(ctx.request().headers))`, nil, tt.want)
		check(code+`export default { fetch: (q) => send(value(q.headers)) }`, nil, tt.want)
	}

	g.Module("reads", head+`export const requestModifier = (ctx) => { ctx.set("p", ctx.request().headers.get(name)) }`)
	check(`export const requestHandler = (ctx) => send(ctx.get("p"))`, fixture.Use(fields{"module": "reads"}), "http")
}
