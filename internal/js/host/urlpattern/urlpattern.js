// URLPattern: converts arguments as Web IDL does. The host compiles and matches.
(function (host) {
	const components = ["protocol", "username", "password", "hostname", "port", "pathname", "search", "hash"];
	const isObject = (value) => value === undefined || typeof value === "object";

	// Returns [input] or [input, base]. The input is a string, or a plain object of strings.
	function inputsOf(input, base) {
		if (!isObject(input)) return base === undefined ? [`${input}`] : [`${input}`, `${base}`];
		if (base !== undefined) throw new TypeError("URLPattern: a base URL is allowed only with a string: set the property baseURL instead");
		const init = {};
		for (const name of [...components, "baseURL"]) {
			const value = input?.[name];
			if (value !== undefined) init[name] = `${value}`;
		}
		return [init];
	}

	class URLPattern {
		#pattern;

		constructor(input, base, options) {
			if (arguments.length < 3 && isObject(base)) [base, options] = [undefined, base];
			[input, base] = inputsOf(input, base);
			if (base === "") throw new TypeError("URLPattern: the base URL is empty");
			this.#pattern = host.compile(input, base, options?.ignoreCase);
		}

		test(input, base) {
			[input, base] = inputsOf(input, base);
			return base !== "" && host.test(this.#pattern, input, base);
		}

		exec(input, base) {
			const inputs = inputsOf(input, base);
			const result = inputs[1] === "" ? null : host.exec(this.#pattern, inputs[0], inputs[1]);
			return result && { inputs, ...result };
		}

		get [Symbol.toStringTag]() { return "URLPattern"; }

		static {
			for (const name of [...components, "hasRegExpGroups"]) {
				Object.defineProperty(this.prototype, name, { get() { return this.#pattern[name]; }, enumerable: true, configurable: true });
			}
		}
	}

	return { URLPattern };
})
