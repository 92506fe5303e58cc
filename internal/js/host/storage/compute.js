// getOrSetCache of "dgate/storage". See Cache.join for the host's part.
(function (host) {
	const errorClasses = [
		"AggregateError", "EvalError", "RangeError", "ReferenceError", "SyntaxError", "TypeError", "URIError", "GoError",
	];
	const maxDepth = 8;

	// pack describes a thrown value as JSON, because the waiting callers run on other VMs. It goes through errors and the
	// thrown object property by property, so that one which is not JSON does not lose the others. path has the objects
	// that contain value.
	function pack(value, path) {
		if (path.includes(value) || path.length > maxDepth) throw new RangeError("a cycle, or too deep");
		const inner = [...path, value];
		if (value instanceof Error) {
			const type = value instanceof host.DOMException ? "DOMException" : errorClasses.find((name) => value instanceof globalThis[name]);
			const keys = new Set(["name", "message", ...Object.getOwnPropertyNames(value)]);
			return { type: type ?? "Error", properties: packProperties(value, keys, inner) };
		}
		if (Array.isArray(value)) {
			if (value.some((item) => item instanceof Error)) return { items: value.map((item) => pack(item, inner)) };
		} else if (value?.[Symbol.toStringTag] === "Response") { // its body belongs to the leader
			return { properties: packProperties(value, ["ok", "status", "statusText", "url"], inner) };
		} else if (path.length === 0 && Object(value) === value && !value.toJSON) {
			return { properties: packProperties(value, Object.keys(value), inner) };
		}
		return { json: JSON.stringify(value) };
	}

	function packProperties(object, keys, path) {
		const properties = [];
		for (const key of keys) {
			try {
				const enumerable = !(object instanceof Error) || Object.prototype.propertyIsEnumerable.call(object, key);
				properties.push({ key, enumerable, packed: pack(object[key], path) });
			} catch {} // it cannot be copied
		}
		return properties;
	}

	function unpack({ type, properties, items, json }) {
		if (items) return items.map(unpack);
		if (!properties) return json && JSON.parse(json);
		let object = {};
		if (type === "DOMException") object = new host.DOMException();
		else if (type) object = new globalThis[type](type === "AggregateError" ? [] : undefined);
		for (const { key, enumerable, packed } of properties) {
			Object.defineProperty(object, key, { value: unpack(packed), enumerable, writable: true, configurable: true });
		}
		return object;
	}

	// shared returns what the waiting callers get of a failure, or undefined if they should try again.
	function shared(error) {
		try {
			if (error?.name === "AbortError") return; // an abort, as by request.signal, concerns one caller
			return JSON.stringify(pack(error, []));
		} catch {
			return JSON.stringify(pack(new Error("getOrSetCache: compute threw a value that cannot be copied"), []));
		}
	}

	async function lead(turn, compute) {
		try {
			return turn.finish(await compute());
		} catch (error) {
			turn.fail(shared(error));
			throw error;
		}
	}

	return {
		async getOrSetCache(id, compute, options) {
			for (;;) {
				const turn = host.join(id, compute, options);
				if (turn.finish) return lead(turn, compute);
				const value = await turn.value;
				if (turn.failure) throw unpack(turn.failure);
				if (value !== undefined) return value;
			}
		},
	};
})
