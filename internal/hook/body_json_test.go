package hook_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// longIDs has two ids that are the same float64.
const longIDs = `[{"id":1234567890123456789,"price":1.50},{"id":1234567890123456790,"price":1e400}]`

// longBodies are a body that is parsed at once, and one that is lazy.
var longBodies = map[string]string{
	"small": `{"items":` + longIDs + `}`,
	"large": `{"pad":"` + strings.Repeat("x", 600) + `","items":` +
		strings.ReplaceAll(longIDs, ",", ","+strings.Repeat(" ", 600)) + `}`,
}

func TestJSONNumbersPassThrough(t *testing.T) {
	tests := map[string]struct{ code, want string }{
		"json":            {`s.json(b.items)`, longIDs},
		"request body":    {`q.writeJson(b.items.map(i => ({ ...i }))); s.send(q.body)`, longIDs},
		"Response":        {`s.send(await Response.json((await new Response(q.body).json()).items).text())`, longIDs},
		"JSON.stringify":  {`s.send(JSON.stringify(b.items))`, strings.Replace(longIDs, "1.50", "1.5", 1)},
		"structuredClone": {`s.json(structuredClone(b).items)`, longIDs},
		"as a string": {
			`s.json([JSON.stringify(b.items[1].id), String(b.items[1].id)])`,
			`["1234567890123456790","1234567890123456800"]`,
		},
		"type in errors": {`try { s.send(b.items) } catch (e) { s.json(e.message.includes("type Array")) }`, `true`},
	}

	for name, tt := range tests {
		pool := newPool(t, handlerModule(`const b = q.readJson(); `+tt.code), js.Limits{})
		for size, body := range longBodies {
			t.Run(name+"/"+size, func(t *testing.T) {
				if w, err := serve(t, pool, post(body)); err != nil || w.Body.String() != tt.want {
					t.Errorf("got %s, %v, want %s", w.Body, err, tt.want)
				}
			})
		}
	}
}

func TestJSONNumbersMoveBetweenVMs(t *testing.T) {
	pool := newPool(t, `
export const requestModifier = (ctx) => {
	const { items } = ctx.request().readJson();
	ctx.set("items", items);
	ctx.set("id", items[1].id);
	ctx.items = items;
};
export const responseModifier = async (ctx) => {
	const b = await ctx.upstream().readJson();
	ctx.upstream().writeJson([ctx.get("items"), ctx.get("id"), ctx.items, b.items]);
};`, js.Limits{})

	for size, body := range longBodies {
		t.Run(size, func(t *testing.T) {
			r := post(body)
			s := newScope(httptest.NewRecorder(), r)
			if _, err := s.RequestModifier(borrow(t, pool)); err != nil {
				t.Fatal(err)
			}

			resp := &http.Response{
				StatusCode:    http.StatusOK,
				Header:        http.Header{},
				Body:          io.NopCloser(strings.NewReader(body)),
				ContentLength: -1,
				Request:       r,
			}
			if err := s.ResponseModifier(borrow(t, pool), resp); err != nil {
				t.Fatal(err)
			}
			if got, want := readAll(
				t, resp.Body,
			), "["+longIDs+",1234567890123456790,"+longIDs+","+longIDs+"]"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
