// expect(value), with the matchers that Jest and Vitest have, by the same names.
(function ({ inspect: whole, same, compare }) {
	const isObject = (v) => v !== null && typeof v === "object";
	const names = (object) => Object.keys(object).sort();
	const isPlain = (v) => v !== null && typeof v === "object" && [Object.prototype, null].includes(Object.getPrototypeOf(v));

	// An Asymmetric stands for any value that passes its test, as in toEqual({ id: expect.any(String) }).
	class Asymmetric {
		#test;
		constructor(label, test) {
			this.label = label;
			this.#test = test;
		}
		accepts(v) { return this.#test(v); }
	}

	function hasAsymmetric(v, seen = new Set()) {
		if (v instanceof Asymmetric) return true;
		if (!isObject(v) || seen.has(v) || ArrayBuffer.isView(v)) return false;
		seen.add(v);
		return (v instanceof Map || v instanceof Set ? [...v.values()] : Object.values(v)).some((item) => hasAsymmetric(item, seen));
	}

	// fill copies an expected value, and replaces each Asymmetric that accepts the actual value with that value. Only
	// real differences remain, for the comparison and for its message.
	function fill(actual, expected, above = []) {
		if (expected instanceof Asymmetric) return expected.accepts(actual) ? actual : expected;
		if (!isObject(actual) || !hasAsymmetric(expected)) return expected;
		const cycle = above.find(([original]) => original === expected);
		if (cycle) return cycle[1];
		if (expected instanceof Set) return actual instanceof Set ? fillSet(actual, expected) : expected;
		const copy = expected instanceof Map ? new Map() : Array.isArray(expected) ? [] : Object.create(Object.getPrototypeOf(expected));
		above = [...above, [expected, copy]];
		if (expected instanceof Map) {
			for (const [key, v] of expected) copy.set(key, fill(actual instanceof Map ? actual.get(key) : undefined, v, above));
		}
		for (const key of Object.keys(expected)) copy[key] = fill(actual[key], expected[key], above);
		return copy;
	}

	// fillSet pairs each expected item with the first actual one that is left.
	function fillSet(actual, expected) {
		const left = [...actual].filter((v) => !expected.has(v));
		return new Set([...expected].map((item) => {
			const i = actual.has(item) ? -1 : left.findIndex((v) => strictEqual(v, item));
			return i < 0 ? item : left.splice(i, 1)[0];
		}));
	}

	const strictEqual = (a, b) => same(a, fill(a, b), true);
	const looseEqual = (a, b) => same(without(a), without(fill(a, b)), true);

	function inspect(v, above = []) {
		if (v instanceof Asymmetric) return v.label;
		if (v instanceof Error) return String(v); // without its stack
		if (!(Array.isArray(v) || isPlain(v)) || above.includes(v) || !hasAsymmetric(v)) return whole(v);
		const items = Object.keys(v).map((key) => (Array.isArray(v) ? "" : key + ": ") + inspect(v[key], [...above, v])).join(", ");
		return Array.isArray(v) ? `[ ${items} ]` : `{ ${items} }`;
	}

	// lines writes a value with each property on a line of its own, sorted, so that two of them can be compared.
	function lines(v, indent = "", above = []) {
		const list = Array.isArray(v);
		if ((!list && !isPlain(v)) || above.includes(v)) return inspect(v);
		const items = names(v).map((key) => {
			const label = list ? "" : (/^[\w$]+$/.test(key) ? key : JSON.stringify(key)) + ": ";
			return `${indent}  ${label}${lines(v[key], indent + "  ", [...above, v])},\n`;
		});
		const [open, close] = list ? "[]" : "{}";
		return items.length === 0 ? open + close : `${open}\n${items.join("")}${indent}${close}`;
	}

	const difference = (actual, expected) => {
		const [a, b] = [actual, expected].map((v) => (typeof v === "string" ? v : lines(v)));
		return a !== b && (a.includes("\n") || b.includes("\n")) ? "\n" + compare(b, a) : "";
	};

	// without drops properties that are undefined, which toEqual does not tell from missing ones.
	function without(v, seen = new Map()) {
		if (seen.has(v)) return seen.get(v);
		if (!Array.isArray(v) && !isPlain(v)) return v;
		const copy = Array.isArray(v) ? [] : {};
		seen.set(v, copy);
		for (const key of Object.keys(v)) {
			if (v[key] !== undefined || Array.isArray(v)) copy[key] = without(v[key], seen);
		}
		return copy;
	}

	// part is what of a value an expected object speaks of.
	function part(actual, expected) {
		if (Array.isArray(expected)) return Array.isArray(actual) ? actual.map((v, i) => part(v, expected[i])) : actual;
		if (!isPlain(expected) || actual === null || typeof actual !== "object") return actual;
		return Object.fromEntries(Object.keys(expected).filter((key) => key in actual).map((key) => [key, part(actual[key], expected[key])]));
	}

	const has = (actual, item, equal) => {
		if (typeof actual === "string") return actual.includes(item);
		if (typeof actual?.[Symbol.iterator] !== "function") throw new TypeError(`toContain: ${inspect(actual)} is neither a string nor an array`);
		return [...actual].some((v) => equal(v, item));
	};
	const at = (value, path) => (Array.isArray(path) ? path : String(path).split(".")).reduce(
		([there, v], key) => (there && v !== null && v !== undefined && key in Object(v) ? [true, v[key]] : [false]), [true, value]);

	// fits tells whether an error is the expected one: part of its message, a pattern, a class or an error with the same message.
	const fits = (error, expected) => {
		const message = String(error?.message ?? error);
		if (expected === undefined) return true;
		if (expected instanceof Asymmetric) return expected.accepts(error);
		if (typeof expected === "string") return message.includes(expected);
		if (expected instanceof RegExp) return message.search(expected) >= 0;
		if (typeof expected === "function") return error instanceof expected;
		return message === expected.message;
	};

	const equality = (a, b, wanted) => [same(a, b, true), wanted, [a, b]];

	// Each matcher returns whether it holds, what it expects in words, and perhaps the two values to compare.
	const matchers = {
		toBe: (a, b) => [Object.is(a, b), `to be ${inspect(b)}`, [a, b]],
		toEqual: (a, b) => equality(without(a), without(fill(a, b)), `to equal ${inspect(b)}`),
		toStrictEqual: (a, b) => equality(a, fill(a, b), `to equal ${inspect(b)}, strictly`),
		toMatchObject: (a, b) => equality(part(a, b), fill(a, b), `to match ${inspect(b)}`),
		toMatch: (a, b) => [typeof a === "string" && (b instanceof RegExp ? a.search(b) >= 0 : a.includes(b)), `to match ${inspect(b)}`],
		toContain: (a, b) => [has(a, b, Object.is), `to contain ${inspect(b)}`],
		toContainEqual: (a, b) => [has(a, b, strictEqual), `to contain ${inspect(b)}`],
		toHaveLength: (a, b) => [a?.length === b, `to have the length ${b}, not ${a?.length}`],
		toHaveProperty(a, path, ...value) {
			const [there, found] = at(a, path);
			return [there && (value.length === 0 || strictEqual(found, value[0])), `to have the property ${path}` + (value.length ? ` with ${inspect(value[0])}` : "")];
		},
		toBeTruthy: (a) => [Boolean(a), "to be truthy"],
		toBeFalsy: (a) => [!a, "to be falsy"],
		toBeNull: (a) => [a === null, "to be null"],
		toBeUndefined: (a) => [a === undefined, "to be undefined"],
		toBeDefined: (a) => [a !== undefined, "to be defined"],
		toBeNaN: (a) => [Number.isNaN(a), "to be NaN"],
		toBeInstanceOf: (a, b) => [a instanceof b, `to be an instance of ${b?.name}`],
		toBeGreaterThan: (a, b) => [a > b, `to be greater than ${inspect(b)}`],
		toBeGreaterThanOrEqual: (a, b) => [a >= b, `to be at least ${inspect(b)}`],
		toBeLessThan: (a, b) => [a < b, `to be less than ${inspect(b)}`],
		toBeLessThanOrEqual: (a, b) => [a <= b, `to be at most ${inspect(b)}`],
		toBeCloseTo: (a, b, digits = 2) => [Math.abs(a - b) < 10 ** -digits / 2, `to be ${b}, up to ${digits} digits`],
	};

	// thrown calls a function for what it throws.
	const thrown = (fn) => {
		if (typeof fn !== "function") throw new TypeError("toThrow: expected a function, as in expect(() => f()).toThrow()");
		try {
			fn();
		} catch (error) {
			return { error };
		}
		return {};
	};
	const throws = (result, expected) => [
		"error" in result && fits(result.error, expected),
		"to throw" + (expected === undefined ? "" : ` ${typeof expected === "function" ? expected.name : inspect(expected)}`)
			+ ("error" in result ? `, which throws ${inspect(String(result.error?.message ?? result.error))}` : ""),
	];

	class Failure extends Error {
		get name() { return ""; }
	}

	// verdict throws where the expectation was written, also if the value comes later.
	function verdict(actual, [holds, wanted, values], not, place) {
		if (holds !== not) return;
		place.message = `expected ${inspect(actual)} ${not ? "not " : ""}${wanted}` + (values && !not ? difference(...values) : "");
		throw place;
	}

	function expectation(actual, not, settle) {
		const methods = {};
		const define = (name, judge) => {
			methods[name] = (...args) => {
				const place = new Failure("");
				return settle ? settle(actual, place).then((v) => verdict(v.value, judge(v, args), not, place)) : verdict(actual, judge({ value: actual }, args), not, place);
			};
		};
		for (const [name, match] of Object.entries(matchers)) define(name, ({ value }, args) => match(value, ...args));
		define("toThrow", ({ value, error }, args) => throws(settle ? (error ? { error: value } : {}) : thrown(value), ...args));
		return methods;
	}

	const promised = (actual) => Promise.resolve(typeof actual === "function" ? actual() : actual);
	const resolves = (actual, place) => promised(actual).then((value) => ({ value }), (error) => {
		place.message = `expected a promise that resolves, but it is rejected with ${inspect(error)}`;
		throw place;
	});
	const rejects = (actual, place) => promised(actual).then((value) => {
		place.message = `expected a promise that is rejected, but it resolves with ${inspect(value)}`;
		throw place;
	}, (value) => ({ value, error: true }));

	const both = (actual, settle) => Object.assign(expectation(actual, false, settle), { not: expectation(actual, true, settle) });

	function expect(actual) {
		if (arguments.length === 0) throw new TypeError("expect: expected a value");
		return Object.assign(both(actual), { resolves: both(actual, resolves), rejects: both(actual, rejects) });
	}

	const primitives = new Map([[String, "string"], [Number, "number"], [Boolean, "boolean"], [BigInt, "bigint"], [Symbol, "symbol"]]);
	expect.anything = () => new Asymmetric("Anything", (v) => v !== null && v !== undefined);
	expect.any = (type) => {
		if (typeof type !== "function") throw new TypeError(`expect.any: expected a constructor such as Number, got ${inspect(type)}`);
		return new Asymmetric(`Any<${type.name}>`, (v) => (type === Object ? isObject(v) : typeof v === primitives.get(type) || v instanceof type));
	};

	// The matchers that take a sample: its type in words, a check of that type, and the test.
	const isString = (v) => typeof v === "string";
	const sampled = {
		objectContaining: ["an object", isObject, (v, sample) => isObject(v) && Object.keys(sample).every((key) => key in v && looseEqual(v[key], sample[key]))],
		arrayContaining: ["an array", Array.isArray, (v, sample) => Array.isArray(v) && sample.every((item) => v.some((x) => looseEqual(x, item)))],
		stringContaining: ["a string", isString, (v, sample) => isString(v) && v.includes(sample)],
		stringMatching: ["a string or a RegExp", (v) => isString(v) || v instanceof RegExp, (v, sample) => isString(v) && v.search(sample) >= 0],
	};
	expect.not = {};
	for (const [name, [type, valid, test]] of Object.entries(sampled)) {
		const create = (not) => (sample) => {
			if (!valid(sample)) throw new TypeError(`expect.${name}: expected ${type}, got ${inspect(sample)}`);
			return new Asymmetric(`${not ? "not." : ""}${name}(${inspect(sample)})`, (v) => test(v, sample) !== not);
		};
		expect[name] = create(false);
		expect.not[name] = create(true);
	}
	return expect;
})
