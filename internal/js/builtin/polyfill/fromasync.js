const isConstructor = (f) => {
	try {
		Reflect.construct(Object, [], f);
		return true;
	} catch {
		return false;
	}
};

return {
	async fromAsync(items, map, self) {
		if (map !== undefined && typeof map !== "function") throw new TypeError("Array.fromAsync: the mapper is not a function");
		const asyncMethod = items[Symbol.asyncIterator];
		const syncMethod = asyncMethod == null ? items[Symbol.iterator] : undefined;
		const Class = isConstructor(this) ? this : Array;
		let out;
		let n = 0;
		const add = (value) => Object.defineProperty(out, n++, { value, writable: true, enumerable: true, configurable: true });
		if (asyncMethod != null || syncMethod != null) {
			const open = () => Reflect.apply(asyncMethod ?? syncMethod, items, []);
			out = new Class();
			for await (const v of { [asyncMethod != null ? Symbol.asyncIterator : Symbol.iterator]: open }) {
				add(map ? await Reflect.apply(map, self, [v, n]) : v);
			}
		} else {
			const length = Math.min(Math.max(Math.trunc(+items.length) || 0, 0), Number.MAX_SAFE_INTEGER);
			out = new Class(length);
			while (n < length) {
				const v = await items[n];
				add(map ? await Reflect.apply(map, self, [v, n]) : v);
			}
		}
		out.length = n;
		return out;
	},
};
