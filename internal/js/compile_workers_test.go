package js

import (
	"strings"
	"testing"
)

func TestWarningsAboutWorkers(t *testing.T) {
	e := newTestEngine()
	for code, want := range map[string]string{
		`ctx.passThroughOnException()`:                   "",
		`request.cf?.country`:                            "request.cf is undefined",
		`ctx.req.raw.cf`:                                 "request.cf is undefined",
		`({ cf: { cacheTtl: 5 } })`:                      "option cf of fetch is ignored",
		`({ fetch() { setTimeout(ctx, 5) } })`:           "sets a timer",
		`({ fetch() { ctx.id = setTimeout(ctx, 5) } })`:  "",
		`response.webSocket`:                             "response.webSocket is undefined",
		`({ headers: { "content-encoding": "br" } })`:    "br does not compress",
		`response.headers.set("Content-Encoding", "br")`: "br does not compress",
		`[ctx.cf, { "Content-Encoding": "gzip" }]`:       "",
	} {
		got := strings.Join(warningsOf(e, ts("export const requestHandler = (request, response, ctx) =>\n"+code)), "\n")
		if want == "" && got != "" {
			t.Errorf("warnings about %s = %q, want none", code, got)
		}
		if want != "" && !strings.HasPrefix(got, "main.ts:2:") {
			t.Errorf("warnings about %s = %q, want the first in line 2 of main.ts", code, got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("warnings about %s = %q, want one containing %q", code, got, want)
		}
	}
}

// These warnings are only for Workers.
func TestWarningsAboutWorkerBehavior(t *testing.T) {
	e := newTestEngine()
	const globals = "let hits = 0; globalThis.fetch = globalThis.ReadableStream = globalThis.CompressionStream = null; "
	for code, want := range map[string]string{
		`[new CompressionStream("gzip"), { "Content-Encoding": "gzip" }]`:                           "compresses gzip data again",
		`[new CompressionStream("gzip"), { "Content-Encoding": "gzip" }, { encodeBody: "manual" }]`: "",
		`new ReadableStream({ start(c) { c.error(1) } })`:                                           "before its first chunk",
		`new ReadableStream({ start(c) { console.error(1); c.enqueue(1); c.error(1) } })`:           "",
		`ctx.waitUntil(request.text().then(ctx))`:                                                   "delays the response",
		`ctx.waitUntil(ctx(await request.text()))`:                                                  "",
		`fetch("/", { body: request.body })`:                                                        "307 or 308",
		`fetch("/", { body: request.body, redirect: "manual" })`:                                    "",
		`fetch("/", request)`: "",
		`hits++`:              "counts per VM",
		`hits += 1`:           "counts per VM",
		`(hits) => hits++`:    "",
		`hits ??= 1`:          "",
	} {
		got := strings.Join(
			warningsOf(e, ts(globals+"export default { async fetch(request, ctx) {\nreturn "+code+"} }")), "\n",
		)
		if want == "" && got != "" {
			t.Errorf("warnings about %s in a Worker = %q, want none", code, got)
		}
		if want != "" && !strings.HasPrefix(got, "main.ts:2:") {
			t.Errorf("warnings about %s in a Worker = %q, want the first in line 2 of main.ts", code, got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("warnings about %s in a Worker = %q, want one containing %q", code, got, want)
		}

		if got := warningsOf(
			e, ts(globals+"export const requestHandler = async (request, ctx) => "+code),
		); len(got) > 0 {
			t.Errorf("warnings about %s outside a Worker = %q, want none", code, got)
		}
	}
}

func TestWarningsAboutHeaders(t *testing.T) {
	e := newTestEngine()
	const headers = "const { headers, query } = ctx.request(); "
	for code, want := range map[string]string{
		`if (ctx.request().headers.get("a") === null) return`:                        "never null",
		headers + `const token = headers.get("a"); if (null == token) return`:        "never null",
		headers + `return query.get("limit") ?? "20"`:                                "use ||",
		`return ctx.query().get("limit") ?? 20`:                                      "use ||",
		headers + `for (const [name] of headers) name.startsWith("x-internal-")`:     "like X-Internal-",
		headers + `for (const name of [...headers.keys()]) if (name == "te") return`: "like Te",
		headers + `headers.forEach((value, name) => name !== "cookie")`:              "like Cookie",
		`let v = ctx.response().getCookie("ab"); if (v !== "a") v = "b"`:             "getCookie returns an object",

		headers + `return headers.get("a") === null || headers.get("b") === ""`: "never null",
		headers + `const a = headers.get("a"); return a === null || ctx.a`:      "never null",

		headers + `const a = headers.get("a"); return a === null || !a`:                         "",
		headers + `const a = headers.get("a"); return ctx.a && a !== null && a.startsWith("b")`: "",
		headers + `return headers.get("a") === null || headers.get("a") === ""`:                 "",
		headers + `for (const [name] of headers) name === "te" || name === "Te"`:                "",
		headers + `return [query.get("a") ?? undefined, Number(query.get("b") ?? 0)]`:           "",
		`return ctx.response().getCookie("ab")?.value === "a"`:                                  "",
		headers + `return headers.get("a") ?? ""`:                                               "",
		headers + `let a = headers.get("a"); a ||= null; return a === null`:                     "",
		`return (await ctx.options.load()).headers.get("a") === null`:                           "",
		`return new Map(ctx.request().headers).get("a") ?? "b"`:                                 "",
		headers + `for (const [name, value] of headers) name == "Te" || value == "te"`:          "",
		headers + `for (const name of headers.keys()) name.toLowerCase() == "te"`:               "",
		headers + `for (const [n] of headers) n; for (const n of ["a"]) n == "a"`:               "",
	} {
		got := strings.Join(warningsOf(e, ts("export const requestModifier = async (ctx) => { "+code+" }")), "\n")
		if !strings.Contains(got, want) {
			t.Errorf("warnings about %s = %q, want one containing %q", code, got, want)
		}
		if want == "" && got != "" {
			t.Errorf("warnings about %s = %q, want none", code, got)
		}
	}
}

func TestGuardsThatAdmitMissingValues(t *testing.T) {
	e := newTestEngine()
	const (
		start  = `export const requestModifier = async (ctx) => { const { headers } = ctx.request(); `
		token  = `const token = headers.get("x-token"); `
		refuse = ` return new Response("no", { status: 401 });`
	)
	for code, want := range map[string]bool{
		`if (headers.get("x-token") === "")` + refuse:                                true,
		`if ("" == ctx.query().get("key")) throw new Error("no key")`:                true,
		token + `if (token === "") return false; headers.set("x-user", token)`:       true,
		token + `if (token === "") return Response.redirect("https://a.test/")`:      true,
		token + `if (token === "") { ctx.response().status(403).send(); return }`:    true,
		token + `if (token === "")` + refuse + `headers.set("a", "Bearer " + token)`: true,
		token + `if (token === "")` + refuse + "console.log(`got ${token}`)":         true,
		`var token = headers.get("x-token"); if (token === "")` + refuse:             true,
		token + `if (token !== "") return;` + refuse:                                 true,
		token + `if (token !== "") {} else` + refuse:                                 true,
		token + `if (token === "" || !headers.get("x-other"))` + refuse:              true,
		token + `return token === "" ? new Response(null, { status: 401 }) : true`:   true,

		`if (!headers.get("x-token"))` + refuse:                                      false,
		`if ((headers.get("x-token") ?? "") === "")` + refuse:                        false,
		`if (!headers.has("x-token") || headers.get("x-token") === "")` + refuse:     false,
		token + `if (token === null || token === "")` + refuse:                       false,
		token + `if (token === "")` + refuse + `if (token !== "secret")` + refuse:    false,
		token + `if (token === "")` + refuse + `await ctx.options.verify(token)`:     false,
		`if (!headers.has("X-Token") || headers.get("x-token") === "")` + refuse:     false,
		token + `if (token === "")` + refuse + `await ctx.options.verify({ token })`: false,
		token + `if (token === "")` + refuse + `await ctx.options.verify(ctx)`:       false,
		token + `if (token === "")` + refuse + `new Headers().set("a", token)`:       false,
		token + `if (token === "") return new Response("empty", { status: 400 })`:    false,
		`if (ctx.query().get("raw") === "") return fetch("https://a.test/")`:         false,
		token + `if (token !== "")` + refuse:                                         false,
		token + `if (token === "") headers.delete("x-token")`:                        false,
		`if (ctx.query().get("ping") === "") return new Response("pong")`:            false,
		`if (ctx.query().get("raw") === "") return; headers.set("a", "b")`:           false,
		`if (new Map().get("a") === "")` + refuse:                                    false,
	} {
		source := ts(start + code + " }")
		if got := strings.Join(warningsOf(e, source), "\n"); strings.Contains(got, "test !value") {
			t.Errorf("warnings about %s with the original's API = %q, want none about the guard", code, got)
		}

		source.StandardObjects = true
		got := strings.Join(warningsOf(e, source), "\n")
		if strings.Contains(got, "test !value") != want {
			t.Errorf("warnings about %s = %q, want one about the guard: %t", code, got, want)
		}
	}
}
