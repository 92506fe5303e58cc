// The module "assert".
(function ({ inspect, same }) {
	class AssertionError extends Error {
		constructor({ message, actual, expected, operator }) {
			super(message ?? `expected ${inspect(actual)} to be ${operator} ${inspect(expected)}`);
			Object.assign(this, { actual, expected, operator, generatedMessage: message === undefined, code: "ERR_ASSERTION" });
		}

		get name() { return "AssertionError"; }
	}

	const check = (ok, actual, expected, message, operator) => {
		if (ok) return;
		if (message instanceof Error) throw message;
		throw new AssertionError({ message, actual, expected, operator });
	};
	// fits tells whether an error is what was expected: a class, a pattern, a test or some properties.
	const fits = (error, expected) => {
		if (expected === undefined || typeof expected === "string") return true;
		if (expected instanceof RegExp) return expected.test(String(error));
		if (typeof expected !== "function") {
			if (expected instanceof Error) expected = { ...expected, name: expected.name, message: expected.message };
			return Object.entries(expected).every(([key, value]) => (value instanceof RegExp ? value.test(error?.[key]) : same(error?.[key], value, true)));
		}
		return expected.prototype !== undefined && error instanceof expected ? true : !(expected.prototype instanceof Error || expected === Error) && expected(error) === true;
	};
	const thrown = (threw, error, expected, message) => {
		check(threw, undefined, expected, message ?? (typeof expected === "string" ? expected : "Missing expected exception."), "throws");
		check(fits(error, expected), error, expected, message, "like");
	};

	const assert = (value, message) => check(value, value, true, message, "==");
	const members = {
		AssertionError,
		ok: assert,
		fail: (message = "Failed") => check(false, undefined, undefined, message, "fail"),
		equal: (a, b, message) => check(a == b || (a !== a && b !== b), a, b, message, "=="),
		notEqual: (a, b, message) => check(a != b, a, b, message, "!="),
		strictEqual: (a, b, message) => check(Object.is(a, b), a, b, message, "strictEqual"),
		notStrictEqual: (a, b, message) => check(!Object.is(a, b), a, b, message, "notStrictEqual"),
		deepEqual: (a, b, message) => check(same(a, b, false), a, b, message, "deepEqual"),
		deepStrictEqual: (a, b, message) => check(same(a, b, true), a, b, message, "deepStrictEqual"),
		notDeepStrictEqual: (a, b, message) => check(!same(a, b, true), a, b, message, "notDeepStrictEqual"),
		match: (text, pattern, message) => check(typeof text === "string" && pattern.test(text), text, pattern, message, "match"),
		throws(fn, expected, message) {
			let error;
			let threw = true;
			try {
				fn();
				threw = false;
			} catch (e) {
				error = e;
			}
			thrown(threw, error, expected, message);
		},
		doesNotThrow: (fn) => void fn(),
		async rejects(promise, expected, message) {
			let error;
			let threw = true;
			try {
				await (typeof promise === "function" ? promise() : promise);
				threw = false;
			} catch (e) {
				error = e;
			}
			thrown(threw, error, expected, message);
		},
	};
	Object.assign(assert, members);
	assert.strict = Object.assign((value, message) => assert(value, message), members, {
		equal: members.strictEqual, notEqual: members.notStrictEqual, deepEqual: members.deepStrictEqual,
	});
	assert.strict.strict = assert.strict;
	return assert;
})
