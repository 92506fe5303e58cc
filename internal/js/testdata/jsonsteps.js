// The operations that TestLazyJSONIsOrdinary applies to parsed values. Each gets an array or
// object o, a key k and a value v. The host provides write (WriteJSON), inspect (console.log)
// and functions that are not strict.
(function (write, inspect, sloppy) {
	"use strict";
	const symbol = Symbol("s");
	const names = new Map();
	let hasGetters = false;
	// show describes a value without looking into it. Objects are numbered, which shows their identity.
	function show(v) {
		if (Object(v) !== v) return typeof v + " " + (typeof v === "number" ? write(v) + Object.is(v, -0) : String(v));
		if (!names.has(v)) names.set(v, names.size);
		return typeof v + " #" + names.get(v) + (Array.isArray(v) ? "[]" : "");
	}
	const list = items => Array.from(items, show).join();
	const describe = d => d && list([d.value, d.writable, d.enumerable, d.configurable, typeof d.get]);
	const method = (name, ...args) => (o, k, v) => {
		// goja's fast path lets an ordinary array grow that is not extensible. A lazy one throws, as specified.
		if (!Object.isExtensible(o) && (name === "splice" || name === "unshift")) return;
		const result = Array.prototype[name].call(o, ...args.map(arg => (arg === method ? v : arg)));
		return result !== o && Array.isArray(result) && name !== "pop" && name !== "shift" ? list(result) : result;
	};
	const withProperty = (prototype, key, descriptor, f) => {
		Object.defineProperty(prototype, key, { ...descriptor, configurable: true });
		try { return f(); } finally { delete prototype[key]; }
	};
	const steps = {
		get: (o, k) => o[k],
		getIndex: (o, k) => o[k.length % 3],
		set: (o, k, v) => (o[k] = v),
		setSloppy: sloppy.set,
		setIndex: (o, k, v) => (o[k.length] = v),
		setLength: (o, k) => (o.length = k.length % 4),
		has: (o, k) => k in o,
		hasOwn: (o, k) => Object.hasOwn(o, k),
		remove: (o, k) => delete o[k],
		removeSloppy: sloppy.remove,
		removeAndAdd: (o, k, v) => (delete o[k], (o[k] = v)),
		descriptor: (o, k) => describe(Object.getOwnPropertyDescriptor(o, k)),
		define: (o, k, value) => Object.defineProperty(o, k, { value }),
		hide: (o, k) => Reflect.defineProperty(o, k, { enumerable: false }),
		// goja converts an array to a string when it cannot delete an element, and getters then see a lazy one's target as this.
		getter: (o, k) => Object.defineProperty(o, k, { get() { return Array.isArray(this) ? "element" : show(this); }, enumerable: true }),
		freeze: Object.freeze,
		seal: Object.seal,
		preventExtensions: Object.preventExtensions,
		state: o => list([Object.isFrozen(o), Object.isSealed(o), Object.isExtensible(o)]),
		symbol: (o, k, v) => list([o[symbol], symbol in o, (o[symbol] = v), o[symbol]]),
		keys: o => list(Object.keys(o)),
		ownKeys: o => list(Reflect.ownKeys(o)),
		values: o => list(Object.values(o)),
		forIn: o => { const keys = []; for (const k in o) keys.push(k); return list(keys); },
		spread: (o, k, v) => write({ ...o, [k]: v }),
		// When destructuring an ordinary object, goja passes getters a wrapper as this. A lazy one passes itself, as specified.
		rest: (o, k) => { if (hasGetters) return; const { [k]: _, ...rest } = o; return write(rest); },
		iterate: o => list(o),
		assign: o => write(Object.assign({}, o)),
		assignTo: (o, k, v) => Object.assign(o, { [k]: v }),
		kind: o => list([Object.prototype.toString.call(o), o instanceof Array, o instanceof Object, Object.getPrototypeOf(o), o.constructor]),
		text: o => String(o),
		collections: o => list([new Set([o, o]).size, new WeakMap([[o, 1]]).get(o), [o].indexOf(o)]),
		inherit: (o, k, v) => { const child = Object.create(o); return list([child[k], Reflect.set(child, k, v), Object.keys(child).join(), o[k]]); },
		prototype: o => Object.setPrototypeOf(o, { b: 7, get c() { return show(this); }, set c(v) { this.d = v; } }),
		noPrototype: o => Object.setPrototypeOf(o, null),
		wrap: (o, k) => list([new Proxy(o, {})[k], write(new Proxy(o, {}))]),
		push: method("push", method),
		pop: method("pop"),
		shift: method("shift"),
		unshift: method("unshift", method),
		splice: method("splice", 1, 1, method, method),
		slice: method("slice", 1),
		reverse: method("reverse"),
		sort: method("sort", (a, b) => (typeof a).length - (typeof b).length),
		map: method("map", x => x),
		filter: method("filter", x => x),
		flat: method("flat", 2),
		includes: method("includes", method),
		concat: o => list([1].concat(o, o)),
		clone: o => write(structuredClone(o)),
		inspect: o => inspect(o),
		write: o => write(o),
		stringify: o => JSON.stringify(o),
		indent: o => JSON.stringify(o, null, 2),
		replacer: o => { const calls = []; return JSON.stringify(o, function (k, v) { calls.push(this[k] === v, k, v); return v; }) + list(calls); },
		select: (o, k) => JSON.stringify(o, [k, "a", 1]),
		toJSON: o => { o.toJSON = k => k; },
		toJSONReturns: o => write([{ toJSON: () => o }]),
		toJSONOfObjects: o => withProperty(Object.prototype, "toJSON", { value(k) { return Array.isArray(this) ? this : k; } }, () => write(o)),
		toJSONOfArrays: o => withProperty(Array.prototype, "toJSON", { value() { return this.length; } }, () => write(o)),
		toJSONChanges: (o, k, v, root) => { o[k] = { toJSON() { Reflect.set(root, "b", 1); Reflect.deleteProperty(o, "c"); Reflect.set(o, 2, 3); return 1; } }; },
		toJSONEnumerates: (o, k) => { o[k] = { toJSON: () => Object.keys(o) }; },
		toJSONAddsToJSON: (o, k) => { o[k] = { toJSON() { Array.prototype.toJSON = () => "array"; } }; },
		setter: (o, k, v) => withProperty(Object.prototype, "z", { set(x) { show(this); } }, () => list([Reflect.set(o, "z", 1), Object.hasOwn(o, "z")])),
	};
	const attempt = f => { try { return show(f()); } catch (e) { return "threw " + e.name; } };
	const walk = (o, path) => path.reduce((o, k) => (Object.hasOwn(o, k) && typeof o[k] === "object" && o[k]) || o, o);
	function dump(v, seen) {
		// A step can store a built-in such as Object, whose guarded methods are listed in the order of their first use.
		if (typeof v !== "object" || v === null || seen.has(v)) return show(v);
		seen.add(v);
		return show(v) + "{" + Reflect.ownKeys(v).map(k => {
			const d = Object.getOwnPropertyDescriptor(v, k);
			return String(k) + ":" + describe(d) + dump(d.value, seen);
		}) + "}";
	}
	return {
		names: Object.keys(steps),
		step(root, name, path, key, value) {
			hasGetters ||= name === "getter" || name === "prototype";
			path = path.split("/").slice(1);
			const values = [1, "text", undefined, { x: [1.5] }, () => root, () => walk(root, [key]), () => root[key]];
			let v = values[value % values.length];
			v = typeof v === "function" ? v() : v;
			// A cycle through a proxy has an error of its own.
			if (key === "__proto__" && Object(v) === v) v = {};
			const o = walk(root, path);
			// goja validates a value for a read-only length and throws a RangeError. A lazy array does not, as specified.
			const readOnly = key === "length" && Object.getOwnPropertyDescriptor(o, key)?.writable === false;
			const result = attempt(() => steps[name](o, key, readOnly && name === "setSloppy" ? 1 : v, root));
			return readOnly ? result.replace("threw RangeError", "threw TypeError") : result;
		},
		finish: root => [attempt(() => write(root)), attempt(() => JSON.stringify(root)), dump(root, new Set())].join("\n"),
	};
})
