package hook_test

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestViewsOfferFetchAPIMembers(t *testing.T) {
	for _, tt := range []struct{ code, want string }{
		{`return [q.url, ctx.request.url === q.url]`, `["http://example.com/t/7/a/b?q=1&q=2&z=+x",true]`},
		{`q.path = "/a b"; q.query = "n=1"; q.host = "h"; return q.url`, `"http://h/a%20b?n=1"`},
		{`q.query.del("q"); return new URL(q.url).search`, `"?z=+x"`},
		{`return [await q.json(), await q.text(), q.readJson()]`, `[{"b":1},"{\"b\":1}",{"b":1}]`},
		{`q.body = "{"; return q.json().catch((e) => e.name)`, `"SyntaxError"`},
		{`return Object.keys({ ...q }).includes("url")`, `false`},
		{
			`q.json = 2; q.text = 3; q.arrayBuffer = 4; return [q.json, q.text, q.arrayBuffer]`,
			`[2,3,4]`,
		},
		{`return [u.ok, u.status(299).ok, u.status(300).ok]`, `[true,true,false]`},
		{`u.body = ""; return u.json()`, `{}`},
		{`u.json({})`, "to replace it, call writeJson"},
		{`u.text("x")`, "to replace it, call writeBody"},
		{`u.ok = false`, "upstream.ok cannot be set; status"},
		{`return [u.status, u.status(201).status, ({ status() { return this.n }, n: 7 }).status()]`, `[200,201,7]`},
	} {
		if got := evalInModifier(t, true, tt.code); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.code, got, tt.want)
		}
	}
}

func TestOwnPropertyHidesFetchMember(t *testing.T) {
	pool := newPool(t, `export const requestModifier = (ctx) => { ctx.request().json = ctx.request().readJson() };
		export const requestHandler = (ctx) => ctx.json(ctx.request().json.a)`, js.Limits{})
	w := httptest.NewRecorder()
	s := newScope(w, post(`{"a":1}`))
	if _, err := s.RequestModifier(borrow(t, pool)); err != nil {
		t.Fatal(err)
	}
	if err := s.RequestHandler(borrow(t, pool)); err != nil || w.Body.String() != "1" {
		t.Errorf("got %q and the error %v", w.Body, err)
	}
}

func TestRejectedReadKeepsItsCause(t *testing.T) {
	pool := newPool(t, handlerModule(`await q.text()`), js.Limits{})
	if _, err := serve(t, pool, post(strings.Repeat("x", 1<<17))); !errors.Is(err, hook.ErrBodyTooLarge) {
		t.Errorf("got %v", err)
	}
}

// Like host, url does not keep a cache from sharing the response.
func TestURLIsNotClientSpecific(t *testing.T) {
	pool := newPool(t, `export const requestModifier = (ctx) => { ctx.set("url", ctx.request().url) }`, js.Limits{})
	s := newScope(httptest.NewRecorder(), get())
	if _, err := s.RequestModifier(borrow(t, pool)); err != nil || s.MayHaveReadClientData() {
		t.Errorf("ReadClient is %t, and the error is %v", s.MayHaveReadClientData(), err)
	}
}
