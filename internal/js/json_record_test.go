package js

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// recordSteps returns a function that applies operations to the items of a list and to their copies. Each operation is
// four numbers, which select a step, two objects and a key.
const recordSteps = `(() => {
	const symbol = Symbol("s");
	const keys = ["a", "b", "secret", "inner", "new", "", "1", "é", "\ud800", "\ufffd", "toJSON", symbol];
	const steps = [
		({ secret, ...r }) => r,
		function ({ a: x, b, ...r }, p) { var b; p.new = [x, b]; return r },
		(o) => { const { a = 5, inner, ...r } = o, s = r; return { inner, ...s, was: a } },
		(o, p) => { const f = []; for (let { secret, ...r } of [o, p]) f.push(() => r); return f[0]() },
		({ a, ...r }) => { function r() {} return typeof r },
		({ ...r }, p, k, later = r) => later,
		(o, p, k) => { const { [k]: _, ...r } = o; return r },
		(o) => ({ ...o }),
		(o) => ({ ...o, secret: undefined, new: 1 }),
		(o) => ({ b: 0, ...o }),
		(o) => ({ new: 0, secret: 1, new: 2, ...o, "é": 1, "1": 2 }),
		(o, p) => ({ ...o, b: 1, ...p }),
		(o, p, k) => ({ ...{ [k]: 1, b: 2 }, ...o }),
		(o, p, k) => ({ ...o, ...null, ...{ z: 2, [k]: 1 }, ...p.a }),
		(o) => ({ a: delete o.b, ...o, new: delete o.secret }),
		(o) => ({ ...o, f: () => 1 }).f.name,
		(o) => o.inner,
		(o) => delete o.inner.secret,
		(o, p, k) => o[k],
		(o, p, k) => [k in o, Object.hasOwn(o, k), o.inner === p.inner].join(),
		(o, p, k) => delete o[k],
		(o, p, k) => o[k] = p.a,
		(o, p, k) => o[k] = p,
		(o) => { for (let i = 0; i < 30; i++) o["k" + i] = i },
		(o, p, k) => Reflect.defineProperty(o, k, { value: 3 }),
		(o, p, k) => Reflect.defineProperty(o, k, { enumerable: false }),
		(o, p, k) => Reflect.defineProperty(o, k, { get: () => 4, enumerable: true }),
		(o) => Object.freeze(o),
		(o) => Object.setPrototypeOf(o, { get new() { return "inherited" } }),
		(o, p) => Object.assign(o, p),
		(o) => { o.a = { toJSON: () => Reflect.deleteProperty(o, "secret") } },
		(o) => [Object.keys(o), Object.values(o), Object.entries(o)],
		(o) => { let all = ""; for (const k in o) { all += k; Reflect.deleteProperty(o, "b") } return all },
		(o) => JSON.stringify(o),
		(o) => JSON.stringify(o, null, 1),
		(o) => {
			let calls = 0;
			const p = new Proxy(o, { ownKeys: (t) => (calls++, Reflect.ownKeys(t)) }), { a, ...r } = p;
			return [r, { ...p }, calls];
		},
	];
	return (list, plan, write) => {
		const objects = [list[0], list[1]], log = [];
		const attempt = (f) => { try { return f() } catch (e) { return e.name } };
		for (let i = 0; i + 3 < plan.length; i += 4) {
			const pick = (from, n) => from[plan[i + n] % from.length];
			const v = attempt(() => pick(steps, 0)(pick(objects, 1), pick(objects, 2), pick(keys, 3)));
			if (Object(v) === v) objects.push(v);
			else log.push(write(v));
		}
		for (const o of [list, ...objects]) log.push(attempt(() => write(o)), objects.indexOf(o));
		for (const o of objects) log.push(attempt(() => write(Object.getOwnPropertyDescriptors(o))), symbol in o);
		return log.join("\n");
	};
})()`

func randomItem(r *rand.Rand, depth int) string {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	keys := []string{"a", "b", "secret", "inner", ""}[:3+r.IntN(3)]
	if r.IntN(5) == 0 {
		keys = append(keys, pick("secret", `s\u0065cret`, "inner", "1", "é", "__proto__", "toJSON"))
	}

	var members []string
	for _, i := range r.Perm(len(keys)) {
		value := pick(`1`, `1.50`, `9007199254740993`, `null`, `"}\",é"`, `"\u0041\ud800"`, `[ 1,{}]`)
		if keys[i] == "inner" && depth > 0 {
			value = fmt.Sprintf(pick("%s", "%s", "[%s]"), randomItem(r, depth-1))
		}
		members = append(members, `"`+keys[i]+pick(`":`, `":`, `" : `)+value)
	}

	return "{" + strings.Join(members, ",") + "}"
}

// recordComparison returns a check that compiled code does the same with records, and with ordinary objects, as goja's
// own spread and rest do with ordinary objects.
func recordComparison(tb testing.TB) func(t *testing.T, seed uint64, plan []byte) {
	vm := newTestVM(tb, newTestEngine(), unhurried,
		"globalThis.steps = "+recordSteps+"; export const requestHandler = () => {}")
	lowered, original := vm.rt.Get("steps"), must(vm.rt.RunString(`"use strict";`+recordSteps))
	write := vm.rt.ToValue(func(call goja.FunctionCall) goja.Value {
		data, err := vm.StringifyExactly(call.Argument(0))
		vm.Must(err)
		return vm.rt.ToValue(string(data))
	})

	return func(t *testing.T, seed uint64, plan []byte) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := "[" + randomItem(r, 4) + "," + randomItem(r, 1) + "]"
		run := func(steps goja.Value, lazyFrom int) string {
			fn, _ := goja.AssertFunction(steps)
			vm.codec().MinLazySize, vm.codec().MinRecordSize = lazyFrom, 16
			list := must(vm.ParseBody([]byte(text)))
			return must(fn(nil, list, vm.rt.ToValue(plan[:min(len(plan), 48)]), write)).String()
		}

		want := run(original, math.MaxInt)
		for _, lazyFrom := range []int{len(text), math.MaxInt} { // the first makes only the list lazy
			if got := run(lowered, lazyFrom); got != want {
				t.Fatalf("%s, lazy from %d, plan %v:\ngot  %s\nwant %s", text, lazyFrom, plan, got, want)
			}
		}
	}
}

func TestRecordsAreOrdinary(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	compare := recordComparison(t)
	random := rand.NewChaCha8([32]byte{})
	for seed := range uint64(600) {
		plan := make([]byte, 4*(seed%12))
		random.Read(plan)
		compare(t, seed, plan)
	}
}

func FuzzRecords(f *testing.F) {
	f.Add(uint64(1), []byte{0, 0, 0, 0, 17, 2, 0, 0, 21, 1, 0, 8, 11, 2, 1, 0})
	f.Fuzz(recordComparison(f))
}

// compiledChange returns the function that code evaluates to in a module.
func compiledChange(tb testing.TB, code string) (*VM, goja.Callable) {
	vm := newTestVM(tb, newTestEngine(), unhurried,
		"globalThis.change = "+code+"; export const requestHandler = () => {}")
	change, _ := goja.AssertFunction(vm.rt.Get("change"))
	return vm, change
}

func TestCopiesOfRecordsStayUnparsed(t *testing.T) {
	for _, code := range []string{
		`({ sku, ...r }) => r`,
		`function ({ sku, ...r }, index) { return r }`,
		`i => { const { sku = 1, ...r } = i; return r }`,
		`i => { for (const { sku, ...r } of [i]) return r }`,
		`i => ({ a: 1, b: 2, ...i, ...(i.id && { c: 3 }), d: 4 })`,
	} {
		vm, change := compiledChange(t, "b => [b.items[0]].map("+code+")[0]")
		item := must(change(nil, must(vm.ParseJSON([]byte(pageOf(1000))))))
		if !jsjson.IsLazy(item.(*goja.Object)) || vm.watchdogSlot.lazyFieldsRead.Load() > 1 {
			t.Errorf("%s has parsed the item", code)
		}
	}
}

// The heap limit grows with the size of the body, so the smallest objects must not take more memory than they need.
func TestTinyItemsAreNotRecords(t *testing.T) {
	vm, first := compiledChange(t, "list => list[0]")
	list := must(vm.ParseJSON([]byte("[" + strings.Repeat(`{"a":1},`, 100) + "{}]")))
	if jsjson.IsLazy(must(first(nil, list)).(*goja.Object)) {
		t.Error("the item is a record")
	}
}

func TestShapesAreBounded(t *testing.T) {
	vm, change := compiledChange(t, `b => { for (let n = 0; n < 20000; n++) ({ ...b.items[0] })["k" + n] = n }`)
	checkRetainsLittle(t, func() any { return must(change(nil, must(vm.ParseJSON([]byte(pageOf(1000)))))) })
}

// A module may keep a parsed list for later calls, which have no allowance from its body.
func TestReadingRecordsRaisesCPULimit(t *testing.T) {
	vm, _, _ := jsonVM(t)
	item := `{"id":1,"pad":"` + strings.Repeat("x", 500) + `"}`
	list := must(vm.ParseBody([]byte("[" + strings.Repeat(item+",", 99) + item + "]")))
	read, _ := goja.AssertFunction(must(vm.rt.RunString(`(list, n) => { while (n--) list[n % 100].id }`)))
	for reads, want := range map[int]int{1: 1, fieldsPerCPU: 2, 2 * maxFields: 4} {
		vm.watchdogSlot.begin(t.Context())
		must(read(nil, list, vm.rt.ToValue(reads)))
		if got := int(vm.watchdogSlot.cpuLimit() / vm.watchdogSlot.baseCPULimit); got != want {
			t.Errorf("after %d reads, the limit is %d times cpu, want %d", reads, got, want)
		}
	}
}

// Each of these scripts makes 15 or more allocations per item if the items get proxies.
func TestCallbacksNeedNoObjectPerItem(t *testing.T) {
	const items = 400
	const maxPerItem = 12
	data := []byte(pageOf(items * 250))
	for _, code := range []string{
		`l.map(i => ({ id: i.id, tags: i.tags, city: i.seller.city }))`,
		`l.map(function (i) { const next = i["count"] + 1; return { name: i?.name, next } })`,
		`l.map(i => i.active ? { ...i, seen: true } : i)`,
		`l.map(({ sku, ...rest }) => rest)`,
		`l.map(i => { const { sku, ...rest } = i; return rest })`,
		`l.map(i => { delete i.sku; return i })`,
		`l.map(({ count }) => ({ twice: 2 * count }))`,
		`l.filter(i => i.active).map(i => ({ id: i.id }))`,
		`l.forEach(i => { i.seen = true })`,
		`l.reduce((sum, i) => sum + i.count, 0)`,
		`l.sort((a, b) => a.count - b.count)`,
		`l.slice(1).map(i => ({ id: i.id }))`,
	} {
		vm, change := compiledChange(t, "({ items: l }) => "+code)
		allocs := testing.AllocsPerRun(2, func() {
			if _, err := vm.Stringify(must(change(nil, must(vm.ParseBody(data))))); err != nil {
				t.Fatal(err)
			}
		})
		if got := allocs / items; got > maxPerItem {
			t.Errorf("%s: got %.1f allocations per item, want at most %d", code, got, maxPerItem)
		}
	}
}

func TestTablesOfTheTopLevelAreOrdinary(t *testing.T) {
	parse := fmt.Sprintf("JSON.parse(%q).items", pageOf(40<<10))
	_, lists := compiledChange(t, "(table => () => ({ table, inHook: "+parse+" }))("+parse+")")
	result := must(lists(nil)).(*goja.Object)

	for name, want := range map[string]bool{"table": false, "inHook": true} {
		if got := jsjson.IsLazy(result.Get(name).(*goja.Object)); got != want {
			t.Errorf("%s is lazy: got %v, want %v", name, got, want)
		}
	}
}

// A script may call includes once for each item of another list, so it must not go through the traps of a proxy.
func TestFilteredListsAreSearchedDirectly(t *testing.T) {
	vm, filter := compiledChange(t, `b => b.items.filter(i => i.active)`)
	list := must(filter(nil, must(vm.ParseJSON([]byte(pageOf(2000))))))
	if vm.codec().BackingArray(list.(*goja.Object), false) == nil {
		t.Error("got no backing array, want one")
	}
}
