package hook_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// responseHook returns a function that runs code as the responseModifier of one request.
func responseHook(tb testing.TB, standard bool, code string) func() error {
	tb.Helper()
	code = `export function responseModifier(ctx, u) { const q = ctx.request(), h = q.headers; ` + code + `}`
	vm := borrow(
		tb,
		newPoolFromSource(tb, js.Source{Name: "test", Code: []byte(code), StandardObjects: standard}, js.Limits{}),
	)
	r, w, in := get(), httptest.NewRecorder(), newScopeInfo()
	r.Header = http.Header{"X-A": {"1", "2"}, "X-Empty": {""}, "X-None": nil, ":protocol": {"websocket"}}
	header := http.Header{"Set-Cookie": {"a=1", "b=2"}}
	return func() error {
		resp := &http.Response{StatusCode: http.StatusOK, Header: header, Body: http.NoBody}
		return hook.NewScope(w, r, in).ResponseModifier(vm, resp)
	}
}

func TestStandardObjects(t *testing.T) {
	for _, tt := range []struct{ code, older, standard string }{
		{`[h, u.headers, u.trailer].map((h) => h instanceof Headers)`, `[false,false,false]`, `[true,true,true]`},
		{`["x-a", "x-b", "x-empty", "x-none"].map((n) => h.get(n))`, `["1","","",""]`, `["1, 2",null,"",null]`},
		{`[...h.keys()]`, `"X-A","X-Empty"`, `["host","x-a","x-empty"]`},
		{`Object.fromEntries(h)`, `"X-A":"1, 2"`, `{"host":"example.com:8080","x-a":"1, 2","x-empty":""}`},
		{`[h.get("Host"), h.has("host")]`, `["",false]`, `["example.com:8080",true]`},
		{`[new Headers(h), h.clone(), u.headers].map((h) => h.has("host"))`, `[false,false,f`, `[true,true,false]`},
		{`(h.set("host", "b.test"), q.host)`, `"example.com:8080"`, `"b.test"`},
		{`(h.set("host", "a/b"), q.host)`, `"example.com:8080"`, `is not a host`},
		{`(h.append("host", "b.test"), q.host)`, `"example.com:8080"`, `only one host`},
		{`(h.forEach((_, name) => h.delete(name)), [...h.keys()])`, `[]`, `["host"]`},
		{`(h.set("x-a", "a\nb"), h.get("x-a"))`, `"a b"`, `not a valid header value`},
		{`[...u.headers]`, `["Set-Cookie","b=2"]`, `[["set-cookie","a=1"],["set-cookie","b=2"]]`},
		{`(q.query = "a=", [q.query.get("a"), q.query.get("b")])`, `["",""]`, `["",null]`},
		{`[u.status, u.statusCode]`, `[200,200]`, `[200,200]`},
		{`(u.status = 404, [u.statusCode, u.ok])`, `[404,false]`, `[404,false]`},
		{`new Response("", u).status`, `200`, `200`},
	} {
		for standard, want := range map[bool]string{false: tt.older, true: tt.standard} {
			got := errorMessage(responseHook(t, standard, `throw new Error(JSON.stringify(`+tt.code+`))`)())
			if !strings.Contains(got, want) {
				t.Errorf("%s with standard objects %t: got %s, want %s", tt.code, standard, got, want)
			}
		}
	}
}

func TestStandardHeadersEndWithTheirRequest(t *testing.T) {
	run := responseHook(t, true, `Headers.prototype.get.call(globalThis.kept ??= h, "host")`)
	if first, second := run(), run(); first != nil || !strings.Contains(errorMessage(second), "request is finished") {
		t.Errorf("got %v, and then %v", first, second)
	}
}

const editHeaders = `h.set("x-b", h.get("x-empty") || q.query.get("q")); h.has("x-a"); u.headers.delete("server")`

func TestStandardObjectsCostNoMore(t *testing.T) {
	allocations := func(standard bool) float64 {
		run := responseHook(t, standard, editHeaders)
		return testing.AllocsPerRun(100, func() {
			if err := run(); err != nil {
				t.Fatal(err)
			}
		})
	}
	if older, standard := allocations(false), allocations(true); standard > older {
		t.Errorf("%v allocations with standard objects, and %v without", standard, older)
	}
}

func BenchmarkEdition(b *testing.B) {
	for name, code := range map[string]string{"edit": editHeaders, "loop": `for (const [name] of u.headers);`} {
		for _, standard := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/standard=%t", name, standard), func(b *testing.B) {
				run := responseHook(b, standard, code)
				b.ReportAllocs()
				for b.Loop() {
					if err := run(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
