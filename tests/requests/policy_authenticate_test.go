package requests

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// loginModule has a result for each value of the header S.
const loginModule = `
export const options = { properties: { header: { type: "string", default: "S" } } };
export const requestHandler = () => new Response("only a module step runs this hook", { status: 418 });
export const authenticate = async (ctx) => ({
	ada: () => ({ sub: "ada", roles: ["staff"], plan: "gold", email: "a@a.test", email_verified: false }),
	bob: () => ({ sub: "bob" }),
	numbered: () => ({ sub: 7 }),
	signed: async () => ({ sub: (await ctx.request().readJson()).user }),
	remote: async () => {
		await (await fetch(ctx.service().urls[0], { signal: AbortSignal.timeout(60000) })).text();
		return { sub: "remote" };
	},
	null: () => null,
	false: () => false,
	true: () => true,
	string: () => "ada",
	list: () => [{ sub: "ada" }],
	error: () => Object.assign(new Error("no"), { sub: "ada" }),
	nameless: () => ({ sub: undefined, roles: "staff" }),
	empty: () => ({ sub: "" }),
	lines: () => ({ sub: "ada\nX-Admin: 1" }),
	promised: () => ({ sub: Promise.resolve("ada") }),
	response: () => new Response("pay", { status: 402 }),
	status: () => { ctx.response().status(402); return { sub: "ada" } },
	throws: () => { throw new Error("down") },
	unawaited: () => { Promise.reject(new Error("invalid")); return { sub: "ada" } },
})[ctx.request().headers.get(ctx.options.header) || "none"]?.();`

func TestAuthenticate(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.WithLimits("cpu 10s"))
	g.SetNamespace(`"denyByDefault": true`)
	g.Module("login", loginModule)
	login := func(options fields) fields {
		options["module"] = "login"
		return fields{"authenticate": options}
	}

	g.On("/plain", fixture.Use(login(fields{"headers": fields{"X-User": "sub", "X-Email": "email"}})))
	g.On("/staff", fixture.Use(login(fields{"claims": fields{"roles": "staff"}})))
	g.On("/gold", fixture.Use(login(fields{"plans": "gold"})))
	g.On(
		"/when",
		fixture.Use(login(fields{}), fields{"caddy": "error 409", "when": "'staff' in {http.auth.user.roles}"}),
	)

	methods := []fields{login(fields{}), {"key-auth": fields{}}, login(fields{"options": fields{"header": "T"}})}
	g.On("/any", fixture.Use(
		fields{"auth": fields{"any": methods}},
		fields{"rate-limit": fields{"limit": 1, "window": "24h", "plans": fields{"gold": 2}}},
	))

	g.On("/optional", fields{"public": true, "use": []fields{{"auth": fields{"any": methods, "optional": true}}}})
	for result := range strings.FieldsSeq("false true string list error nameless empty lines") {
		g.Expect("401 GET /plain S=" + result + "\n401 GET /optional S=" + result)
	}
	g.Expect(`
		401 GET /plain
		401 GET /plain S=null
		500 GET /plain S=promised
		500 GET /optional S=promised
		402 GET /plain S=response
		402 GET /plain S=status
		500 GET /plain S=throws
		500 GET /plain S=unawaited
		200 GET /staff S=ada
		403 GET /staff S=bob
		200 GET /gold S=ada
		403 GET /gold S=bob
		409 GET /when S=ada
		200 GET /when S=bob
		200 GET /optional
		200 GET /optional S=null
		500 GET /optional S=throws
		401 GET /any
		200 GET /any S=ada
		200 GET /any S=ada
		429 GET /any S=ada
		200 GET /any key
		200 GET /any T=bob
		429 GET /any S=bob`)

	for session, want := range map[string]string{"ada": "ada", "numbered": "7", "remote": "remote"} {
		got := g.Echo(harness.Request{URL: "/plain", Header: http.Header{"S": {session}, "X-Email": {"forged"}}})
		if got.Headers["X-User"] != want || got.Headers["X-Email"] != "" {
			t.Errorf("%s: the upstream got %v", session, got.Headers)
		}
	}

	g.WantText("explain", g.CLI("explain", "GET", g.Site+"/plain"), "authenticate with module login")
	g.WantText("audit", strings.Join(strings.Fields(g.CLI("audit")), " "),
		"guarded * * /plain default/plain authenticate")

	pages := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		io.WriteString(w, r.Header.Get("X-User")+string(body))
	}))
	t.Cleanup(pages.Close)

	g.Service(
		"pages",
		fixture.Use(login(fields{"headers": fields{"X-User": "sub"}}), fixture.With("cache", fields{"ttl": "1h"})),
		pages.URL,
	)

	g.On("/cached", fields{"service": "pages"})
	for i, user := range []string{"ada", "bob", "ada", "bob"} {
		got := g.Send("GET /cached S=" + user)
		if got.Body != user || strings.Contains(got.Header.Get("Cache-Status"), "hit") != (i > 1) {
			t.Errorf("request %d, of %s: %s", i, user, got)
		}
	}

	const body = `{"user":"eve"}`
	if got := g.Do(harness.Request{
		Method: http.MethodPost, URL: "/cached", Header: http.Header{"S": {"signed"}}, Body: strings.NewReader(body),
	}); got.Body != "eve"+body {
		t.Errorf("after the hook has read the body: %s", got)
	}

	g.Module("login", `export const authenticate = () => ({ sub: "anybody" })`)
	g.Expect("200 GET /plain\n200 GET /cached")
}

func TestAuthenticateMistakes(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.WithLimits("cpu 10s"))
	g.Module("login", loginModule)
	g.Module("only", `export const authenticate = () => {}`)
	g.Module("both", `export const authenticate = () => {}, requestModifier = () => {}`)
	g.Module("private", `function authenticate() { return { sub: "ada" } }`)

	for want, step := range map[string]fields{
		"use[0].authenticate.module is required":                 fixture.With("authenticate", fields{}),
		"use[0].authenticate.module needs the hook authenticate": fixture.With("authenticate", fields{"module": "private"}),
		"use[0].authenticate.options.header": fixture.With(
			"authenticate", fields{"module": "login", "options": fields{"header": 1}},
		),
		"use[0].auth.any[0].authenticate.module": fixture.With(
			"auth", fields{"any": []fields{fixture.With("authenticate", fields{"module": "absent"})}},
		),
		"has only the hook authenticate": {"module": "only"},
	} {
		for kind, f := range map[string]fields{
			"route": {"paths": []string{"/a"}, "service": "up"}, "service": {"urls": []string{"http://a.test"}},
		} {
			f["use"] = []fields{step}
			if err := g.TryPut(kind, "a", f); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", kind, err, want)
			}
		}
	}

	for want, step := range map[string]fields{
		"the policy authenticate does not run requestModifier": fixture.With("authenticate", fields{"module": "both"}),
		"no step runs the hook authenticate":                   {"module": "both"},
	} {
		err := g.TryPut("route", "a", fields{"paths": []string{"/a"}, "service": "up", "use": []fields{step}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a route with %v: got %v, want %s", step, err, want)
		}
	}

	g.On("/a", fixture.Use(fixture.With("authenticate", fields{"module": "only"})))
	err := g.TryPut("module", "only", fields{"payload": []byte(`export const requestModifier = () => {}`)})
	if err == nil || !strings.Contains(err.Error(), "breaks route a") {
		t.Errorf("removing the hook: %v", err)
	}

	// The name means nothing in the field modules, and on a public route.
	const handler = `function requestHandler() { return new Response("ok") }`
	for _, code := range []string{
		`export const authenticate = 1; export ` + handler,
		`export function authenticate() { return false }; export ` + handler,
		`export function authenticate() { return requestHandler() }; ` + handler,
	} {
		g.Route("old", "", code, fields{"modules": []string{"old"}})
		g.Route("page", "", "", fields{"public": true, "use": []fields{{"module": "old"}}})
		g.Expect("200 GET /old\n200 GET /page")
	}
}
