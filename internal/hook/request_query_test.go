package hook_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// TestQueryOfClients has clients choose names that every object has a member of: hooks that use
// the members must not fail, and the parameters are still there for those who ask for them.
func TestQueryOfClients(t *testing.T) {
	tests := map[string]struct{ code, want string }{
		"hasOwnProperty": {`[q.query.hasOwnProperty("a"), q.query.hasOwnProperty("b")]`, `[true,false]`},
		"valueOf":        {`q.query.valueOf() === q.query`, `true`},
		"constructor":    {`typeof q.query.constructor`, `"function"`},
		"__proto__":      {`typeof q.query.__proto__`, `"object"`},
		"toString":       {`typeof q.query.toString()`, `"string"`},
		"JSON": {
			`q.query`,
			`{"a":"b","hasOwnProperty":"1","valueOf":"2","constructor":"3","__proto__":"4","toString":"5","get":"6","toJSON":"7"}`,
		},
		"asked for": {
			`[q.query.get("valueOf"), q.query.getAll("__proto__"), q.query.has("constructor")]`, `["2",["4"],true]`,
		},
		"assigned": {
			`(() => { try { q.query.valueOf = 5 } catch (e) { return e.message } })()`,
			`"query.valueOf is a method; use query.set(\"valueOf\", value)"`,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := httptest.NewRequest(
				"GET", "/?a=b&hasOwnProperty=1&valueOf=2&constructor=3&__proto__=4&toString=5&get=6&toJSON=7", nil,
			)
			w, err := serve(t, newPool(t, handlerModule(`s.json(`+tt.code+`)`), js.Limits{}), r)
			if err != nil || w.Body.String() != tt.want {
				t.Errorf("got %s, error %v, want %s", w.Body, err, tt.want)
			}
		})
	}
}

// Long queries are indexed. They must behave like short ones, also after a change.
func TestQueryIndex(t *testing.T) {
	const code = `const p = q.query, seen = [p.keys(), p.getAll("a")];
		p.delete("x"); seen.push(p.a); p.set("a", "3"); seen.push(p.a); p.add("b", "4"); s.json([...seen, p.has("x"), p])`
	const want = `[["x","a","y"],["1","2"],"1","3",false,{"a":"3","y":"","b":"4"}]`
	for _, n := range []int{1, 100} {
		r := httptest.NewRequest("GET", "/?a=%zz&x&a=1&a=2"+strings.Repeat("&y", n), nil)
		w, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), r)
		if err != nil || w.Body.String() != want {
			t.Errorf("%d: got %s, error %v, want %s", n, w.Body, err, want)
		}
	}
}

// The query has an index and keeps deleted entries. URLSearchParams has neither, so it serves as a model.
func TestQueryAgainstSearchParams(t *testing.T) {
	const code = `const model = new URLSearchParams("q=1&q=2&z=+x");
	for (let i = 0, n = 1; i < 300; i++) {
		n = n * 16807 % 2147483647;
		const op = ["append", "append", "set", "delete"][n % 4], name = "k" + n % 23;
		const [got, want] = [q.query, model].map((p) => {
			op === "delete" ? p.delete(name) : p[op](name, String(i));
			return JSON.stringify([p.has(name), p.getAll(name), p.getAll("k" + i % 23)]);
		});
		if (got !== want) throw new Error([i, op, name, got, want].join(" "));
	}
	s.send(String(model))`

	r := get()
	w, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), r)
	if err != nil || r.URL.RawQuery != w.Body.String() {
		t.Errorf("got %s, error %v, want %s", r.URL.RawQuery, err, w.Body)
	}
}
