package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/urlpattern"
	"github.com/dgate-io/caddy-dgate/internal/js/host/weburl"
)

func TestURLPattern(t *testing.T) {
	hosttest.Host{
		Globals: append([]js.Global{urlpattern.Global()}, weburl.Globals()...),
		Prelude: `const groups = (pathname, path) => Object.entries(new URLPattern({ pathname }).exec("https://a.example" + path).pathname.groups).map(([k, v]) => k + "=" + v).join();`,
	}.Run(t, map[string]hosttest.Case{
		"components": {
			Code: `const p = new URLPattern("https://*.example.com:443/b/:id(\\d+)"); return [p.protocol, p.hostname, p.port, p.pathname, p.search, p.hasRegExpGroups, String(p)]`,
			Want: `["https","*.example.com","","/b/:id(\\d+)","*",true,"[object URLPattern]"]`,
		},
		"exec": {
			Code: `const r = new URLPattern("/b/:id", "https://a.example").exec("7?q", "https://a.example/b/"); return [r.inputs, r.pathname, r.search, r.hash, r.port]`,
			Want: `[["7?q","https://a.example/b/"],{"input":"/b/7","groups":{"id":"7"}},{"input":"q","groups":{"0":"q"}},{"input":"","groups":{"0":""}},{"input":"","groups":{}}]`,
		},
		"no match": {
			Code: `const p = new URLPattern({ pathname: "/a" }); return [p.exec("https://a.example/b"), p.test("not a URL"), p.test("https://a.example/a", "")]`,
			Want: `[null,false,false]`,
		},
		"inputs": {
			Code: `const p = new URLPattern({ pathname: "/a" }); return [p.test(new URL("https://a.example/a")), p.test({ pathname: "/a" }), p.test("https://a.example/b/../a")]`,
			Want: `[true,true,true]`,
		},
		"ignoreCase": {
			Code: `return [undefined, { ignoreCase: true }].map((o) => new URLPattern({ pathname: "/a" }, o).test({ pathname: "/A" }))`,
			Want: `[false,true]`,
		},
		"optional": {
			Code: `return [groups("/a/:id?", "/a"), groups("/a/:rest*", "/a"), groups("/a{.:ext}?", "/a"), groups("/a:x*", "/a"), groups("/a/*", "/a/")]`,
			Want: `["id=undefined","rest=undefined","ext=undefined","x=","0="]`,
		},
		"group syntax": {
			Code: `return [groups("/:z/:a{/x}*/(\\d(?:\\)|a))/\\:/*", "/1/2/x/3a/:/4"), groups("/:user_id", "/1")]`,
			Want: `["0=3a,1=4,z=1,a=2","user_id=1"]`,
		},
		"subclass": {
			Code: `class P extends URLPattern { #x = 1 }; return new P().test("https://a.example")`, Want: `true`,
		},
		"relative": {
			Code: `new URLPattern("/a")`,
			Err:  `TypeError: URLPattern: invalid pattern /a: relative URL and no baseURL provided`,
		},
		"invalid": {
			Code: `return ["/:a/:a", "/(", "/((?=a))", "/([[a-z]--a])", "/([\\d&&1])", "/([a]--b)"].map((pathname) => { try { new URLPattern({ pathname }) } catch (e) { return e.name } })`,
			Want: `["TypeError","TypeError","TypeError","TypeError","TypeError",null]`,
		},
		"syntax": {
			Code: `new URLPattern({ pathname: "/(" })`,
			Err:  `TypeError: URLPattern: invalid pattern { pathname: '/(' }: check its brackets and group names, and escape a literal ":", "(" or "{" with a backslash`,
		},
		"long pattern": {
			Code: `new URLPattern({ search: "a".repeat(4097) })`,
			Err:  `RangeError: URLPattern: search must have at most 4096 bytes, got 4097`,
		},
		"long URL": {
			Code: `new URLPattern().test("a".repeat(16385))`,
			Err:  `RangeError: URLPattern: the URL must have at most 16384 bytes, got 16385`,
		},
	})
}
