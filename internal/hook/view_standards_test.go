package hook_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Snippets of other people's code. Those that do not use DGate's response s have the same results in Node.js 26.
func TestSnippetsAgreeWithNode(t *testing.T) {
	tests := map[string]struct{ code, want string }{
		"a number for a locale": {`return [5, 0.5].map(n => n.toLocaleString("en-US"))`, `["5","0.5"]`},
		"a percentage":          {`return typeof (0.5).toLocaleString("de-DE", { style: "percent" })`, `"string"`},
		"an array for a locale": {`return [1.5, 2, null, undefined, "x"].toLocaleString("en-US")`, `"1.5,2,,,x"`},
		"a date for a locale": {
			`return typeof new Date(0).toLocaleDateString("en-US", { month: "long" })`, `"string"`,
		},
		"bytes for a locale": {`return new Uint8Array([1, 2]).toLocaleString("en-US")`, `"1,2"`},
		"texts for a locale": {
			`return ["a".localeCompare("b", "de"), "ß".toLocaleUpperCase("de"), "É".toLocaleLowerCase("fr")]`,
			`[-1,"SS","é"]`,
		},
		"half a surrogate, params": {`return new URLSearchParams({ ["a\ud83d"]: "1" }).toString()`, `"a%EF%BF%BD=1"`},
		"half a surrogate, text":   {`return [...new TextEncoder().encode("\ud83d")]`, `[239,191,189]`},
		"half a surrogate, body":   {`return await new Response("a\ud83d").text() === "a\ufffd"`, `true`},
		"members of a subclass": {
			`class R extends Request { get url() { return "mine " + super.url } }; class U extends URL {}
			const r = new R("http://a/b", { method: "PUT", body: "x" }), u = new U("http://a/b"); u.search = "?c=1";
			return [r.url, r.method, await r.text(), r.bodyUsed, u.href, String(u), u.searchParams.get("c"), (await new (class extends Response {})("y").text())]`,
			`["mine http://a/b","PUT","x",true,"http://a/b?c=1","http://a/b?c=1","1","y"]`,
		},
		"a URL with more": {
			`const u = new URL("http://a/"); u.extra = 6; return [u.extra, "extra" in u, delete u.extra, u.extra === undefined]`,
			`[6,true,true,true]`,
		},
		"cookies, both ways": {
			`return [s.getCookie("a").value, s.getCookie("b").value, s.getCookies().length]`, `["{\"x\":1}","é",2]`,
		},
		"a trimmed header": {
			`s.headers.set("a", " x\t"); s.headers.b = " y "; return [s.headers.get("a"), s.headers.get("b")]`,
			`["x","y"]`,
		},
		"an encoded location": {`s.location("/é a"); return s.headers.get("location")`, `"/%C3%A9%20a"`},
		"a view in a blob":    {`return new Blob([s.headers]).size > 0`, `true`},
		"any text as a target": {
			`s.redirect("/größe a?b=c d"); return`, `<a href="/gr%C3%B6%C3%9Fe%20a?b=c%20d">Temporary Redirect</a>.`,
		},
	}

	for class, args := range map[string]string{
		"Headers": "", "URL": "'http://a/'", "URLSearchParams": "'a=1'", "Request": "'http://a/'", "Response": "'x'",
		"TextDecoder": "",
		"TextEncoder": "", "AbortController": "", "EventTarget": "", "Event": "'x'", "ReadableStream": "",
		"TransformStream": "",
	} {
		tests["a class of one's own of "+class] = struct{ code, want string }{`
			class A extends ` + class +
			` { #n = 5; own = 1; get five() { return this.#n } method() { return this.five + 1 } }
			const a = new A(` + args + `); a.extra = 6;
			return [a.five, a.own, a.method(), a.extra, a instanceof A, a instanceof ` + class + `]`, `[5,1,6,6,true,true]`}
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := get()
			r.Header.Set("Cookie", `a={"x":1}; b=é`)
			w, err := serve(
				t,
				newPool(
					t,
					handlerModule(`const v = await (async () => { `+tt.code+` })(); if (!s.headersSent) s.json(v)`),
					js.Limits{},
				),
				r,
			)
			if err != nil || strings.TrimSpace(w.Body.String()) != tt.want {
				t.Errorf("got %s (%v), want %s", w.Body, err, tt.want)
			}
		})
	}
}
