package host_test

import (
	"context"
	"testing"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/asynchooks"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

const asyncHooksPrelude = `import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
const a = new AsyncLocalStorage(), b = new AsyncLocalStorage(), get = () => a.getStore() ?? null;`

func asyncHooksHost() hosttest.Host {
	io := native.Function("io", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return js.Async(vm, func(context.Context) (int, error) {
			return 0, nil
		}, func(*js.VM, int) goja.Value { return nil })
	})
	return hosttest.Host{
		Modules: []js.Module{asynchooks.Module()},
		Globals: append(stream.Globals(), io),
		Prelude: asyncHooksPrelude,
		Limits:  js.Limits{CPU: 20 * time.Second},
	}
}

func TestAsyncLocalStorage(t *testing.T) {
	asyncHooksHost().Run(t, map[string]hosttest.Case{
		"a transform does not get the store of a slow reader": {
			Code: `const t = new TransformStream({ transform(_, c) { c.enqueue(get()) } }), seen = [];
				const reader = a.run("pipe", () => ReadableStream.from([1, 2, 3, 4]).pipeThrough(t)).getReader();
				while (seen.length < 3) { await io(); seen.push((await a.run("reader", () => reader.read())).value) }
				return seen`,
			Want: `["pipe","pipe","pipe"]`,
		},
		"nested": {
			Code: `return [a.run(1, () => b.run(2, (x) => [get(), b.getStore(), a.run(3, get), a.exit(get), get(), x], 4)), get()]`,
			Want: `[[1,2,3,null,1,4],null]`,
		},
		"throws":      {Code: `try { a.run(1, () => { throw 0 }) } catch {} return get()`, Want: `null`},
		"after await": {Code: `await a.run(1, async () => { await io() }); return get()`, Want: `null`},
		"enterWith": {
			Code: `const before = Promise.resolve().then(get); a.enterWith(1); await io(); return [await before, get()]`,
			Want: `[null,1]`,
		},
		"timer enters": {
			Code: `setTimeout(() => a.enterWith(1)); return new Promise((done) => setTimeout(() => done(get())))`,
			Want: `null`,
		},
		"interval": {
			Code: `const seen = []; return new Promise((done) => a.run(1, () => setInterval(() => { if (seen.push(get()) === 2) done([...seen]); a.enterWith(2) })))`,
			Want: `[1,1]`,
		},
		"disable": {
			Code: `return a.run(1, async () => { a.disable(); await 0; return [get(), a.run(2, get)] })`,
			Want: `[null,2]`,
		},
		"default": {
			Code: `const c = new AsyncLocalStorage({ defaultValue: 1, name: "c" }); return [c.getStore(), c.run(2, () => c.getStore()), c.name]`,
			Want: `[1,2,"c"]`,
		},
		"captured": {
			Code: `const [s, f, r, g] = a.run(1, () => [AsyncLocalStorage.snapshot(), AsyncLocalStorage.bind(get), new AsyncResource("x"), AsyncResource.bind(function (x) { return [this.n, x, get()] })]);
			return a.run(2, () => [s(get), f(), r.runInAsyncScope(get), g.call({ n: 3 }, 4), g.length, get()])`,
			Want: `[1,1,1,[3,4,1],1,2]`,
		},
		"no function": {Code: `a.run(1)`, Err: `TypeError: AsyncLocalStorage.run: expected a function, got undefined`},
	})
}

// TestAsyncLocalStorageInterleaved runs seeded tasks that wait in every way. Each sees only its own store, and using a
// storage does not change the order of microtasks.
func TestAsyncLocalStorageInterleaved(t *testing.T) {
	const tasks = `const shared = Promise.resolve();
	const micro = [
		async (see) => { await 0; see() },
		(see) => shared.then(see),
		(see) => Promise.reject().catch(see).finally(see),
		(see) => new Promise((done) => queueMicrotask(() => done(see()))),
		async (see) => { await { then: (done) => done(see()) } },
		async (see) => ({ then: (done) => done(see()) }),
		(see) => shared.then(() => ({ then: (done) => done(see()) })),
		async (see) => { for await (const _ of (async function* () { see(); yield 1; see() })()) see() },
	];
	const macro = [(see) => io().then(see), (see) => new Promise((done) => setTimeout(() => done({ then: (done) => done(see()) })))];
	async function play(ways, enter) {
		let seed = 1, wrong = 0;
		const order = [], random = (n) => (seed = seed * 48271 % 2147483647) % n;
		await Promise.all(Array.from({ length: 30 }, (_, id) => {
			const store = id % 5 ? id : null, see = () => { order.push(id); if (get() !== store) wrong++ };
			const task = async () => { for (let i = 0; i < 30; i++) { await ways[random(ways.length)](see); see() } };
			return store ? enter(store, task) : task();
		}));
		return { wrong, order: order.join() };
	}
	const run = (store, task) => a.run(store, task);`

	asyncHooksHost().Run(t, map[string]hosttest.Case{
		"stores": {
			Code: tasks +
				`return [(await play(micro, run)).wrong, (await play([...micro, ...macro], run)).wrong, get()]`,
			Want: `[0,0,null]`,
		},
		"order": {
			Code: tasks + `return (await play(micro, (_, task) => task())).order === (await play(micro, run)).order`,
			Want: `true`,
		},
	})
}

// TestAsyncLocalStorageInSharedVM has each call leave its store behind in every way that a script can.
func TestAsyncLocalStorageInSharedVM(t *testing.T) {
	h := asyncHooksHost()
	engine := js.NewEngine(js.Options{Hooks: []string{"test"}, Modules: h.Modules, Globals: h.Globals})
	program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(asyncHooksPrelude + `
	a.enterWith("top level");
	let calls = 0, resume, snapshot, late;
	export async function test() {
		const seen = [get()];
		a.enterWith(++calls);
		if (resume) { resume(); seen.push(snapshot(get), ...await late) }
		snapshot = AsyncLocalStorage.snapshot();
		late = new Promise((done) => resume = done).then(async () => [get(), await { then: (done) => done(get()) }, get()]);
		await io();
		return [...seen, get()];
	}`)}}, h.Limits)
	if err != nil {
		t.Fatal(err)
	}

	pool := engine.NewPool(program, h.Limits, nil)
	defer pool.Close()
	vm, err := pool.Get(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Put(vm)

	for _, want := range []string{`[null,1]`, `[null,null,null,null,null,2]`, `[null,null,null,null,null,3]`} {
		run := vm.Start(t.Context(), 0, nil)
		v, err := run.Wait()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := vm.Stringify(v); err != nil || string(got) != want {
			t.Errorf("stores = %s, %v, want %s", got, err, want)
		}
		run.End()
	}
}
