package requests

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"regexp"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

//nolint:dupword // the handler prints two properties, and both can be undefined
func TestErrorHandlerGetsPropertiesOfErrors(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	down := harness.NewUpstream(t, "down", harness.Dead).URL
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)

	// module stores a module, and returns a step that runs it.
	count := 0
	module := func(code string) fields {
		count++
		name := fmt.Sprint("m", count)
		g.Module(name, code)
		return fields{"module": name}
	}
	modifier := func(code string) string { return "export const requestModifier = async (ctx) => {" + code + "};" }
	check := func(name, want string, route fields) {
		t.Helper()
		g.Route("r", "up", "", route)
		if got := summarize(g.Do(harness.Request{URL: "/r"})); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}

	const (
		handler = `export const errorHandler = (ctx, error) =>
			new Response(typeof error.code + " " + error.code, { status: error.status });`
		waitUntil = `ctx.waitUntil(new Promise((done) => setTimeout(done, 50)));`
	)
	shared := module(handler)

	for code, want := range map[string]string{
		`throw Object.assign(new Error("no"), { status: 422, code: "Größe" })`:        "422 | string Größe",
		`throw { status: 409, code: 7n }`:                                             "409 | bigint 7",
		`throw { get broken() { throw 1 }, get status() { return 410 }, code: null }`: "410 | object null",
		`await fetch("` + down + `").catch((e) => { e.code = false; throw e })`:       "500 | boolean false",
		`await new Promise(() => {})`:                                                 "500 | undefined undefined",
	} {
		check(code+" in the same module", want, fixture.Use(module(handler+modifier(code))))
		check(code+" after waitUntil", want, fixture.Use(module(handler+modifier(waitUntil+code))))
		check(code+" in another module", want, fixture.Use(shared, module(modifier(code))))
	}

	// These copies have only the status that the client would get.
	for _, code := range []string{
		`throw "text"`,
		`throw { status: undefined, code: {} }`,
		`throw Object.defineProperty(new Error(), "code", { value: "hidden" })`,
		`throw { code: 1, get status() { for (;;); } }`,
	} {
		check(code, "500 | undefined undefined", fixture.Use(shared, module(modifier(code))))
	}

	const throws401 = `throw Object.assign(new Error("expired"), { status: 401, code: "key" })`
	sdk := module(modifier(throws401))
	late := module("export function responseModifier() {" + throws401 + "}")
	login := fixture.With("authenticate", module("export function authenticate() {"+throws401+"}"))
	fallback := module(`export const errorHandler = () => new Response("content")`)

	check("responseModifier", "401 | string key", fixture.Use(shared, late))
	check("authenticate", "401 | string key", fixture.Use(shared, login))
	check("the default response for a thrown status", "500", fixture.Use(sdk))
	check("a success after a thrown status", "200 | content", fixture.Use(fallback, sdk))

	const page = `500 | {"message":"back soon","status":500}`
	sorry := module(errorPageOfGuide(t))
	guard := fields{"module": sdk["module"], "guard": true}

	check("sorry.ts for an SDK's 401", page, fixture.Use(sorry, sdk))
	check("sorry.ts for an SDK's 401 in a guard", page, fixture.Use(sorry, guard))
	check("sorry.ts for a missing key", "401", fixture.Use(sorry, fixture.With("key-auth", fields{})))
	check("sorry.ts for a directive's 404", "404", fixture.Use(sorry, fields{"caddy": "error 404"}))
}

// Users copy these handlers, and a thrown value can have any status.
func TestSampleHandlersUseOnlyErrorStatuses(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Module("guide", errorPageOfGuide(t))
	for name, file := range map[string]string{
		"init":   "../../caddymodule/command/template/proxy.ts",
		"portal": "../../examples/portal/login.ts",
	} {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		g.Module(name, string(code))
	}

	g.Module("sdk", `export const requestModifier = (ctx) => {
		throw Object.assign(new Error("no"), { status: JSON.parse(ctx.query().get("status")) });
	};`)

	// Each map says what the client gets for a thrown status, which is given as JSON.
	for handler, tt := range map[string]struct {
		usable   map[string]string
		fallback string
	}{
		"init": {
			usable: map[string]string{
				"400": `400 | {"message":"try again later"}`,
				"599": `599 | {"message":"try again later"}`,
			},
			fallback: `500 | {"message":"try again later"}`,
		},
		"guide": {
			usable:   map[string]string{"599": `599 | {"message":"back soon","status":599}`},
			fallback: `500 | {"message":"back soon","status":500}`,
		},
		"portal": {usable: map[string]string{"400": "303"}, fallback: "500"},
	} {
		route := fixture.Use(fields{"module": handler}, fields{"module": "sdk"})
		route["paths"] = []string{"/oauth2/callback"} // the only path that the portal's handler acts on
		g.Route("r", "up", "", route)

		responses := maps.Clone(tt.usable)
		for _, status := range []string{"200", "399", "600", "404.5", `"503"`, `"UNAVAILABLE"`, "null"} {
			responses[status] = tt.fallback
		}

		for status, want := range responses {
			got := summarize(g.Do(harness.Request{URL: "/oauth2/callback?status=" + url.QueryEscape(status)}))
			if got != want {
				t.Errorf("the handler of %s, for the status %s: got %s, want %s", handler, status, got, want)
			}
		}
	}
}

// errorPageOfGuide returns the code of sorry.ts in the guide to hooks.
func errorPageOfGuide(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/hooks.md")
	if err != nil {
		t.Fatal(err)
	}

	match := regexp.MustCompile("(?s)```ts sorry.ts\n(.*?)```").FindSubmatch(guide)
	if match == nil {
		t.Fatal("the guide has no sorry.ts")
	}
	return string(match[1])
}
