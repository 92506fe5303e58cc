package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

func fullHost(t *testing.T) hosttest.Host {
	t.Helper()
	client := fetch.New(fetch.Options{Policy: fetch.Off})
	t.Cleanup(client.Close)
	return hosttest.Host{Globals: host.Globals(host.Deps{Fetch: client})}
}

// Each operation has the same result on a host object as on a plain one.
func TestHostObjectsAreExtensible(t *testing.T) {
	h := fullHost(t)
	h.Prelude = `const k = Symbol("k"), fails = (f) => { try { f() } catch (e) { return e.name } };
	class Base { constructor(o) { return o } }
	class Stamp extends Base { #n = 3; static of(o) { return #n in o && o.#n } }
	const operations = {
		symbol: (o) => [k in o, (o[k] = 1), (o[k] += 1), o[k], k in o, Object.hasOwn(o, k), delete o[k], k in o],
		"read-only symbol": (o) => [Object.defineProperty(o, k, { value: 1 })[k], fails(() => { o[k] = 2 }), o[k]],
		"symbol accessor": (o) => Object.defineProperty(o, k, { get() { return this === o } })[k],
		hidden: (o) => [Object.defineProperty(o, "p", { value: 1 }).p, Object.keys(o).includes("p"), fails(() => { o.p = 2 }), fails(() => { delete o.p })],
		accessor: (o) => { let v; Object.defineProperty(o, "p", { get: () => v, set(x) { v = [x, this === o] }, enumerable: true }); o.p = 1; return [o.p, Object.keys(o).includes("p")] },
		"legacy accessor": (o) => { o.__defineGetter__("p", () => 1); return o.p },
		assigned: (o) => [(o.p = "1"), (o.p = "2"), o.p, "p" in o, delete o.p, "p" in o],
		inherited: (o) => { const child = Object.create(o); child[k] = 1; child.p = 2; return [child[k], child.p, k in o, "p" in o] },
		"private field": (o) => [Stamp.of(o), Stamp.of(new Stamp(o))],
	};`

	cases := map[string]hosttest.Case{
		"a shadowed property": {
			Code: `const r = Object.defineProperty(new Response("x"), "url", { value: "u" }); return [r.url, Object.keys(r).filter((k) => k === "url"), await r.text()]`,
			Want: `["u",["url"],"x"]`,
		},
		"a replaced method": {
			Code: `const p = new URLSearchParams(); p.get = () => 1; return [p.get(), new URLSearchParams().get("a")]`,
			Want: `[1,null]`,
		},
		"a form after streams and blobs": {
			Code: `new ReadableStream(); const p = new URLSearchParams("a=1"); return [await new Response(p).text(), await new Blob([p]).text()]`,
			Want: `["a=1","a=1"]`,
		},
	}

	for _, code := range []string{
		`new Request("http://a/")`, `new Request("http://a/").clone()`, `new Response()`, `Response.json(1)`,
		`new Headers()`, `new Response().headers`,
		`new URL("http://a/")`, `URL.parse("http://a/")`, `new URLSearchParams()`, `new URL("http://a/").searchParams`,
		`new TextDecoder()`,
	} {
		cases[code] = hosttest.Case{
			Code: `return Object.entries(operations).filter(([, f]) => JSON.stringify(f({})) !== JSON.stringify(f(` +
				code + `))).map(([name]) => name)`,
			Want: `[]`,
		}
	}

	h.Run(t, cases)
}

func TestWebValues(t *testing.T) {
	fullHost(t).Run(t, map[string]hosttest.Case{
		"trimmed headers": {
			Code: `return [new Headers({ a: " x\r\n" }), new Headers([["a", "\tx"]]), new Response("", { headers: { a: [" x "] } }).headers].map((h) => h.get("a"))`,
			Want: `["x","x","x"]`,
		},
		"redirects": {
			Code: `return ["https://bücher.example/a b?q=é", " /é%20 x", "https://a.example"].map((to) => Response.redirect(to).headers.get("location"))`,
			Want: `["https://xn--bcher-kva.example/a%20b?q=%C3%A9","/%C3%A9%20%20x","https://a.example"]`,
		},
		"paths beyond RFC 3986": {
			Code: `return ["/a%2Fb|c", "/a%2Fb[c]^", "/100%?q=|%#%"].map((path) => new Request("http://a" + path).url)`,
			Want: `["http://a/a%2Fb%7Cc","http://a/a%2Fb[c]%5E","http://a/100%25?q=|%#%25"]`,
		},
		"clones share no chunk": {
			Code: `return Promise.all([(b) => b, (b) => new DataView(b), (b) => Buffer.from(b)].map(async (view) => {
				const bytes = new Uint8Array([97]), r = new Response(ReadableStream.from([view(bytes.buffer)])), clone = r.clone();
				await r.text(); bytes[0] = 98; return clone.text();
			}))`,
			Want: `["a","a","a"]`,
		},
		"invalid UTF-8": {Code: `return (await new Response(new Uint8Array([255, 255, 97])).text()).length`, Want: `3`},
		"a form with a lone percent sign": {
			Code: `return (await new Response("a=5%+%C3%A9", { headers: { "content-type": "application/x-www-form-urlencoded" } }).formData()).get("a")`,
			Want: `"5% é"`,
		},
		"legacy encodings, byte by byte": {
			Code: `return [["sjis", 0x93, 0xfa, 0x96, 0x7b], ["gb2312", 0xd6, 0xd0], ["latin2", 0xb3], ["iso-2022-jp", 27, 36, 66, 0x46, 0x7c]].map(([label, ...bytes]) => {
				const d = new TextDecoder(label, { fatal: true });
				return d.encoding + " " + bytes.map((b) => d.decode(new Uint8Array([b]), { stream: true })).join("") + d.decode();
			})`,
			Want: `["shift_jis 日本","gbk 中","iso-8859-2 ł","iso-2022-jp 日"]`,
		},
		"a long legacy text": {
			Code: `return new TextDecoder("gbk").decode(new Uint8Array(20000).fill(0xd6)).length`, Want: `10000`,
		},
		"a truncated character": {
			Code: `new TextDecoder("sjis", { fatal: true }).decode(new Uint8Array([0x93]))`,
			Err:  `TypeError: decode: the bytes are not valid SHIFT_JIS`,
		},
		"an unmapped byte": {
			Code: `new TextDecoder("latin3", { fatal: true }).decode(new Uint8Array([0xa5]))`,
			Err:  `TypeError: decode: the bytes are not valid ISO-8859-3`,
		},
	})
}
