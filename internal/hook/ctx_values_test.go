package hook_test

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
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

func TestIgnoredValuesWarn(t *testing.T) {
	const omitted = "becomes {} in JSON"
	const lostBytes = "convert the bytes to a string"
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	engine := js.NewEngine(hook.WithHookNames(js.Options{
		Modules: []js.Module{storage.New().Module()}, Globals: host.Globals(host.Deps{Fetch: client}),
	}))

	for _, tt := range []struct{ code, want string }{
		{`setCache("a", Promise.resolve(1))`, omitted},
		{`ctx.set("a", { roles: new Set([1]) })`, omitted},
		{`setCache("a", new ArrayBuffer(2))`, lostBytes},
		{`setCache("a", { logo: new DataView(new ArrayBuffer(2)) })`, lostBytes},
		{`setCache("a", [new Uint8Array(2)])`, lostBytes},
		{`setCache("a", new Float64Array(2))`, lostBytes},
		{`setCache("a", new Blob(["a"]))`, lostBytes},
		{`setCache("a", new File(["a"], "a.txt"))`, lostBytes},
		{`ctx.set("a", { logo: new ArrayBuffer(2) })`, lostBytes},
		{`ctx.set("a", new ArrayBuffer(2)); JSON.stringify(new ArrayBuffer(2))`, ""},
		{`setCache("a", [{}, Object.create(null), [1], Buffer.from("a"), new Proxy({}, {})])`, ""},
		{`ctx.user = new Map([[1, 2]])`, omitted},
		{`setCache("a", 1, { expirationTtl: 60 })`, "setCache: an unknown option"},
		{`ctx.response().cookie("a", "b", { httponly: true })`, "response.cookie: an unknown option"},
		{`(1).toLocaleString("en", { roundingMode: "floor" })`, "Intl ignores the option roundingMode"},
		{
			`setCache("a", [{ d: new Date() }, [], Object.assign(new Set(), { toJSON: () => 1 })], { ttl: 1 }); JSON.stringify(new Map());
		ctx.response().cookie("a", "b", { httpOnly: true }); new Intl.Collator("en", { ignorePunctuation: false, caseFirst: undefined })`, "",
		},
	} {
		lim := js.Limits{CPU: 10 * time.Second}
		code := `import { setCache } from "dgate/storage"; export function requestHandler(ctx) { for (const _ of [1, 2]) { ` + tt.code + ` } }`
		program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, lim)
		if err != nil {
			t.Fatal(err)
		}

		core, logs := observer.New(zap.WarnLevel)
		pool := engine.NewPool(program, lim, zap.New(core))
		t.Cleanup(pool.Close)
		if _, err := serve(t, pool, get()); err != nil {
			t.Fatal(err)
		}

		got := logs.All()
		if want := min(len(tt.want), 1); len(got) != want {
			t.Errorf("running %s twice logged %v, want %d warnings", tt.code, got, want)
		}
		if len(got) > 0 && !strings.Contains(got[0].Message, tt.want) {
			t.Errorf("%s logged %q, want a warning containing %q", tt.code, got[0].Message, tt.want)
		}
	}
}
