package js

import (
	"testing"
	"time"
)

// A built-in that is added or guarded on first use does not depend on the words in a module.
func TestBuiltinsUnderComputedNames(t *testing.T) {
	const get = `const get = (o, ...parts) => o[parts.join("")]; `
	evalAll(t, map[string][2]string{
		"iterator helpers": {`const it = new Set([1]).values(); return typeof it.map`, "function"},
		"fromAsync": {
			get + `return await get(Array, "from", "Async")([Promise.resolve(1)], function (x) { return x + this }, 2)`,
			"3",
		},
		"dispose": {
			get + `return typeof get(Symbol, "disp", "ose") + typeof get(Symbol, "asyncDisp", "ose")`, "symbolsymbol",
		},
		"captureStackTrace": {
			get +
				`const o = {}; get(TypeError, "capture", "StackTrace")(o); return o.stack.split("\n")[1].trim().split(" ")[1]`,
			"requestHandler",
		},
		"locale of a number": {get + `return get(1234.5, "toLoc", "aleString").call(1234.5, "de")`, "1.234,5"},
		"locale of a BigInt": {get + `return get(1234n, "toLoc", "aleString").call(1234n, "de")`, "1.234"},
		"locale of an array": {get + `return get([], "toLoc", "aleString").call([1234, null, 5], "de")`, "1.234,,5"},
		"locale of a date": {
			get + `const d = new Date(0); return get(d, "toLoc", "aleDateString").call(d, "de", { timeZone: "UTC" })`,
			"1.1.1970",
		},
		"locale of a compare": {
			get + `return get("", "locale", "Compare").call("10", "9", "en", { numeric: true })`, "1",
		},
	})
}

// Guards and lazy properties do not show.
func TestGuardsAreTransparent(t *testing.T) {
	const thrown = `const thrown = (f) => { try { f() } catch (e) { return e.name } }; `
	evalAll(t, map[string][2]string{
		"own methods": {
			`return [Array.prototype.hasOwnProperty("map"), Object.hasOwn(String.prototype, "split"), Object.hasOwn(Array.prototype, "nope")]`,
			"true,true,false",
		},
		"descriptors": {
			`const d = Object.getOwnPropertyDescriptor(Array.prototype, "slice"); return [d.value.name, d.writable, d.enumerable, Reflect.getOwnPropertyDescriptor(Array, "from").configurable]`,
			"slice,true,false,true",
		},
		"names": {
			`return [Object.getOwnPropertyNames(Array.prototype).includes("reduce"), Reflect.ownKeys(String.prototype).includes("repeat")]`,
			"true,true",
		},
		"assigned method": {
			`Array.prototype.fill = 1; return Object.getOwnPropertyDescriptors(Array.prototype).fill.value`, "1",
		},
		"prototypes": {
			`return [Object.getPrototypeOf(Array.prototype) === Object.prototype, Reflect.getPrototypeOf(Object) === Function.prototype]`,
			"true,true",
		},
		"frozen prototype": {`Object.freeze(Array.prototype); return [1, 2].map(x => x * 2).join()`, "2,4"},
		"own globals": {
			`return [Object.hasOwn(globalThis, "Map"), Object.getOwnPropertyDescriptor(globalThis, "Set").enumerable]`,
			"true,false",
		},
		"deleted global": {
			`WeakSet.name; delete globalThis.WeakSet; return [typeof WeakSet, "WeakSet" in globalThis]`,
			"undefined,false",
		},
		"static members": {
			`const d = Object.getOwnPropertyDescriptor(ArrayBuffer, "isView"); return [d.writable, d.configurable, Uint8Array.length, RegExp.length]`,
			"true,true,3,2",
		},
		"symbols as text": {
			thrown + `return [thrown(() => "a".padEnd(3, Symbol())), thrown(() => [Symbol()].join())]`,
			"TypeError,TypeError",
		},
		"length read once": {
			`let n = 0; const o = { get length() { return ++n } }; [].join.call(o); return n`, "1",
		},
		"typed length": {
			`return Object.defineProperty(new Uint8Array(2), "length", { value: 5 }).join()`, "0,0",
		},
		"own pattern": {
			`const s = new String("a"), is = (o) => o === s; return [s.replace({ [Symbol.replace]: is }), s.split({ [Symbol.split]: is }), s.search({ [Symbol.search]: is })]`,
			"true,true,true",
		},
		"replace of a subclass": {
			`const s = new String("a"); class R extends RegExp { [Symbol.replace](o) { return o === s } } return s.replaceAll(new R("a", "g"), "")`,
			"true",
		},
		"split, own exec": {
			`let n = 0; class R extends RegExp { exec(s) { n++; return super.exec(s) } } return "a,b".split(new R(",")).join("|") + n`,
			"a|b3",
		},
		"split, no RegExp": {
			`const o = { flags: "", constructor: { [Symbol.species]: function () { return /,/y } } }; return RegExp.prototype[Symbol.split].call(o, "a,b").join("|")`,
			"a|b",
		},
		"transfer": {
			thrown +
				`const b = new ArrayBuffer(2); return [thrown(() => b.transfer(2 ** 29)), b.transfer(3).byteLength, b.detached]`,
			"RangeError,3,true",
		},
		"order of conversions": {
			`let log = ""; const o = (n, v) => ({ valueOf() { log += n; return v } }); return [o("a", 1) << o("b", 2), o("c", 2n) ** o("d", 3n), log]`,
			"4,8,abcd",
		},
		"shift by an object": {thrown + `return thrown(() => 1n << { valueOf: () => 2n ** 21n })`, "RangeError"},
		"constant globals":   {thrown + `return thrown(() => delete globalThis["Na" + "N"])`, "TypeError"},
		"async yield*": {
			`async function* a() { yield 1; yield* (function* () { yield* [2] })() } async function* b() { yield* a() } return await Array.fromAsync(b())`,
			"1,2",
		},
		"sums": {
			`let a = "a", n = 1, o = { s: "x" }, i = 0; a += a; n += n; [o][i++].s += a + a; return [a, n, o.s, i, n + n + a, (n + n) * 2, 1n + BigInt(n)]`,
			"aa,2,xaaaa,1,4aa,8,3",
		},
	})
}

// goja allocates the result of + only when it is read, so the watchdog does not see it grow.
func TestLazyStringsCountAsHeap(t *testing.T) {
	for name, code := range map[string]string{
		"+=":       `for (let i = 0; i < 8; i++) s += s`,
		"+":        `const part = s; for (let i = 0; i < 256; i++) s = "<" + s + part + ">"`,
		"property": `const o = { s }; for (let i = 0; i < 8; i++) o.s += o.s`,
		"argument": `const f = (s, n) => n ? f(s + s || "", n - 1) : s; f(s, 8)`,
		"caught":   `try { for (let i = 0; i < 8; i++) s += s } catch {}`,
	} {
		t.Run(name, func(t *testing.T) {
			res := call(
				t, newTestEngine(), Limits{CPU: time.Minute, Heap: 1 << 30},
				ts(`export function requestHandler() { let s = "x".repeat(8 << 20); `+code+` }`),
			)
			if res.err == nil || res.err.Kind != Heap {
				t.Errorf("got %v, want an error of kind heap", res.err)
			}
		})
	}
}

func TestLegacyAccessors(t *testing.T) {
	evalAll(t, map[string][2]string{
		"defined": {
			`const o = {}; let v; o.__defineSetter__("x", (n) => { v = n * 2 }); o.__defineGetter__("x", () => v); o.x = 4; return [o.x, Object.keys(o)]`,
			"8,x",
		},
		"inherited": {
			`const get = () => 1, o = Object.create(Object.defineProperty({}, "x", { get })); return [o.__lookupGetter__("x") === get, typeof o.__lookupSetter__("x")]`,
			"true,undefined",
		},
		"invalid": {`try { ({}).__defineGetter__("x") } catch (e) { return e.name }`, "TypeError"},
	})
}

func TestSplitLimit(t *testing.T) {
	got := eval(t, `export function requestHandler() { const s = "x".repeat(5000002); let calls = 0;
		return [2, -1, 1e9, { valueOf: () => calls++ ? -1 : 3 }].map((n) => { try { return s.split("x", n).length } catch (e) { return e.name } }).join() }`)
	if want := "2,RangeError,RangeError,3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
