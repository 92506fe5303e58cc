// The tests of a file: what it registers, and how one of them runs.
(function ({ inspect }) {
	const tests = [];
	const underWay = new Set(); // errors with the places where the test has asked gateways that have not answered yet
	let group = { names: [], before: [], after: [] };

	const callback = (what, fn) => {
		if (typeof fn !== "function") throw new TypeError(`${what}: expected a function, got ${fn === null ? "null" : typeof fn}`);
		return fn;
	};
	const add = (mode) => (name, fn) => {
		if (typeof name !== "string" || name === "") throw new TypeError('test: expected a name, as in test("says hello", async () => { … })');
		tests.push({ group, name: [...group.names, name].join(" › "), fn: callback("test", fn), mode: mode || group.mode || "" });
	};
	const within = (mode) => (name, fn) => {
		callback("describe", fn);
		const outer = group;
		group = { names: [...outer.names, String(name)], before: [...outer.before], after: [...outer.after], mode: mode || outer.mode };
		try {
			if (fn() instanceof Promise) throw new TypeError("describe: the function must not be async");
		} finally {
			group = outer;
		}
	};

	// rowsOf returns the arguments for each row of a table: an array, or a template with a heading like `a | b`.
	function rowsOf(table, cells) {
		if (!Array.isArray(table) || table.length === 0) throw new TypeError("each: expected an array with at least one row, as in each([[1, 2], [3, 4]])");
		if (!table.raw) return table.every(Array.isArray) ? table : Array.from(table, (row) => [row]);
		const columns = table[0].split("|").map((name) => name.trim());
		if (cells.length === 0 || cells.length % columns.length !== 0) throw new TypeError(`each: expected rows of ${columns.length} values, got ${cells.length} values`);
		return Array.from({ length: cells.length / columns.length }, (_, row) => [
			Object.fromEntries(columns.map((name, i) => [name, cells[row * columns.length + i]])),
		]);
	}

	const text = (v) => (typeof v === "string" ? v : inspect(v));
	const number = (v) => (typeof v === "bigint" ? v : Number(v));
	const verbs = { s: text, d: number, f: number, i: (v) => parseInt(v, 10), j: (v) => JSON.stringify(v), o: inspect, O: inspect, p: inspect };

	// title fills in a name in one pass, so that a % or $ in a value stays as it is.
	function title(name, row, index) {
		let used = 0;
		return name.replace(/%([sdfijoOp#$%])|\$(#|\w+(?:\.\w+)*)/g, (placeholder, verb, path) => {
			if (verb === "%") return "%";
			if (verb === "#" || path === "#") return index;
			if (verb === "$") return index + 1;
			if (verb) return used < row.length ? verbs[verb](row[used++]) : placeholder;
			const keys = path.split(".");
			return typeof row[0] === "object" && row[0] !== null && keys[0] in row[0] ? text(keys.reduce((v, key) => v?.[key], row[0])) : placeholder;
		});
	}

	const withEach = (define) => Object.assign(define, {
		each(table, ...cells) {
			const rows = rowsOf(table, cells);
			return (name, fn) => {
				if (typeof name !== "string" || name === "") throw new TypeError('each: expected a name, as in each([1, 2])("handles %s", (n) => { … })');
				callback("each", fn);
				rows.forEach((row, i) => define(title(name, row, i) || '""', () => fn(...row)));
			};
		},
	});
	const withModes = (make) => Object.assign(withEach(make("")), { only: withEach(make("only")), skip: withEach(make("skip")) });

	// What one test does is the return value of the hook that the runner calls.
	async function run(index) {
		if (index === undefined) return JSON.stringify(tests.map(({ name, mode }) => ({ name, mode })));
		const { group: { before, after }, fn } = tests[index];
		underWay.clear();
		try {
			for (const prepare of before) await prepare();
			await fn();
		} finally {
			for (const tidy of after) await tidy();
		}
		for (const place of underWay) {
			place.message = "the test ended before this assertion: await it";
			throw Object.defineProperty(place, "name", { value: "" });
		}
	}

	return {
		run,
		underWay,
		test: withModes(add),
		describe: withModes(within),
		beforeEach: (fn) => void group.before.push(callback("beforeEach", fn)),
		afterEach: (fn) => void group.after.unshift(callback("afterEach", fn)),
	};
})
