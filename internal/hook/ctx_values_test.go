package hook_test

import (
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestViewsKeepTheirClass(t *testing.T) {
	const code = `const { buffer } = Uint8Array.from({ length: 32 }, (_, i) => i), changed = [];
	const bytes = (v) => new Uint8Array(v.buffer, v.byteOffset, v.byteLength).join();
	for (const View of [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array,
		Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView, Buffer]) {
		for (const length of [0, 2]) {
			const view = new View(buffer, 8, length);
			ctx.set("v", view);
			if (!(ctx.get("v") instanceof View) || bytes(ctx.get("v")) !== bytes(view)) changed.push(View.name);
		}
	}
	s.json(changed)`

	if w, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), get()); err != nil || w.Body.String() != "[]" {
		t.Errorf("changed: %s, error %v", w.Body, err)
	}
}

func TestCallsKeepTheirInputOrThrow(t *testing.T) {
	for code, want := range map[string]string{
		`ctx.set("a", { roles: new Set([1]) })`:        "ctx.set: the Set in the property roles cannot be kept as JSON",
		`ctx.set("a", { buffer: new ArrayBuffer(2) })`: "the ArrayBuffer in the property buffer cannot be kept",
		`ctx.set("a", new Blob(["a"]))`:                "the Blob cannot be kept",
		`s.cookie("a", "b", { httponly: true })`:       "unknown option httponly; did you mean httpOnly?",
		`q.url = "/b"`:                                 "request.url is read-only: set request.path",
		`q.pathname = "/b"`:                            "set request.path",

		`ctx.set("a", new Headers({ b: "c" })); ctx.get("a").b.length`: "",
		`q.pathname = q.path`: "",
		`["a"].map(md5)`:      "",
		`ctx.set("a", [{}, q.query, q.headers, s.headers, new Date(), new URL("http://a")])`: "",
		`s.cookie("a", "b", { name: "a", value: "b", httpOnly: true, priority: undefined })`: "",
		`JSON.stringify(new Map()); return Response.json({ bytes: new ArrayBuffer(2) })`:     "",
	} {
		for _, standard := range []bool{false, true} {
			source := js.Source{Name: "test", Code: []byte(handlerModule(code)), StandardObjects: standard}
			_, err := serve(t, newPoolFromSource(t, source, js.Limits{}), post(""))
			wantFailure(t, code, err, want)
		}
	}
}

// A hook can use any value in a property of its own. A later hook fails only if it reads one that JSON has lost.
func TestLostPropertyFailsItsReader(t *testing.T) {
	for code, want := range map[string]string{
		`ctx.roles.has(1)`: "an earlier hook has set roles to a value (Set) that JSON cannot hold",
		`s.locals.cycle`:   "an earlier hook has set cycle",

		`ctx.user.toUpperCase()`:             "",
		`ctx.roles = [1]; ctx.roles.push(2)`: "",
	} {
		pool := newPool(t, handlerModule(code)+`
			export function requestModifier(ctx) {
				ctx.user = "ada";
				ctx.roles = new Set([1]);
				ctx.roles.add(2);
				const { locals } = ctx.response();
				locals.cycle = locals;
			}`, js.Limits{})

		scope := newScope(httptest.NewRecorder(), get())
		if _, err := scope.RequestModifier(borrow(t, pool)); err != nil {
			t.Fatal(err)
		}
		wantFailure(t, code, scope.RequestHandler(borrow(t, pool)), want)
	}
}
