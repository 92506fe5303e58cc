// What of the module "util" is about functions and classes.
(function () {
	const custom = Symbol.for("nodejs.util.promisify.custom");

	function promisify(original) {
		if (typeof original !== "function") {
			throw new TypeError("promisify: expected a function, got " + typeof original);
		}
		if (original[custom]) {
			return original[custom];
		}
		return function (...args) {
			return new Promise((resolve, reject) => {
				original.call(this, ...args, (error, value) => {
					if (error) {
						reject(error);
					} else {
						resolve(value);
					}
				});
			});
		};
	}
	promisify.custom = custom;

	function inherits(constructor, parent) {
		if (typeof constructor !== "function" || typeof parent?.prototype !== "object") {
			throw new TypeError("inherits: expected two constructors");
		}
		Object.defineProperty(constructor, "super_", { value: parent, configurable: true, writable: true });
		Object.setPrototypeOf(constructor.prototype, parent.prototype);
	}

	function callbackify(original) {
		return function (...args) {
			const callback = args.pop();
			original.apply(this, args).then(
				(value) => queueMicrotask(() => callback(null, value)),
				(error) => queueMicrotask(() => callback(error ?? new Error("rejected without a reason"))),
			);
		};
	}

	const tag = (v) => Object.prototype.toString.call(v);

	// same tells whether two values are equal, and all that they contain; strict means of the same types.
	function same(a, b, strict, seen = new Map()) {
		if (Object.is(a, b) || (!strict && Object(a) !== a && Object(b) !== b && a == b)) return true;
		if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
		if (seen.get(a) === b) return true; // on the way round a circle
		seen.set(a, b);
		if (tag(a) !== tag(b) || (strict && Object.getPrototypeOf(a) !== Object.getPrototypeOf(b))) return false;
		const equal = (x, y) => {
			if (same(x, y, strict, seen)) return true;
			if (seen.get(x) === y) seen.delete(x); // the search in a Map or Set may compare them again
			return false;
		};
		if (a instanceof Date || a instanceof Number || a instanceof String || a instanceof Boolean) {
			if (!Object.is(a.valueOf(), b.valueOf())) return false;
		} else if (a instanceof RegExp) {
			if (String(a) !== String(b)) return false;
		} else if (a instanceof Error) {
			if (a.name !== b.name || a.message !== b.message) return false;
		} else if (a instanceof Map || a instanceof Set) {
			const unmatched = new Map(b.entries());
			return a.size === b.size && [...a.entries()].every(([key, value]) => {
				if (unmatched.has(key) && equal(value, unmatched.get(key))) return unmatched.delete(key);
				for (const [k, v] of unmatched) {
					if (equal(key, k) && equal(value, v)) return unmatched.delete(k);
				}
				return false;
			});
		} else if (a instanceof ArrayBuffer) {
			return equal(new Uint8Array(a), new Uint8Array(b));
		}
		const keys = Object.keys(a);
		return (!Array.isArray(a) || a.length === b.length) && keys.length === Object.keys(b).length && keys.every((key) => Object.hasOwn(b, key) && equal(a[key], b[key]));
	}

	return {
		promisify, inherits, callbackify, same,
		custom: Symbol.for("nodejs.util.inspect.custom"),
		deprecate: (fn) => fn,
		debuglog: () => Object.assign(() => {}, { enabled: false }),
		isDeepStrictEqual: (a, b) => same(a, b, true),
	};
})
