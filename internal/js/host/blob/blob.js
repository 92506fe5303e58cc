// Blob, File and FormData. host has bytes, join and text for their content, and stream.
(function (host) {
	class Blob {
		#data;
		#type;

		constructor(parts = [], options) {
			if (parts === null || typeof parts !== "object" || typeof parts[Symbol.iterator] !== "function") {
				throw new TypeError("Blob: expected an array of strings, bytes and blobs");
			}
			this.#data = host.join(Array.from(parts, (part) => (isBlob(part) ? part.#data : host.bytes(part))));
			const type = String(options?.type ?? "");
			this.#type = /^[\x20-\x7e]*$/.test(type) ? type.toLowerCase() : "";
		}

		get size() { return this.#data.byteLength; }
		get type() { return this.#type; }

		slice(start = 0, end = this.size, type = "") {
			const part = new Blob([], { type });
			part.#data = this.#data.slice(start, end);
			return part;
		}

		async arrayBuffer() { return this.#data.slice().buffer; }
		async bytes() { return this.#data.slice(); }
		async text() { return host.text(this.#data); }
		stream() { return host.stream(this.#data); }
		get [Symbol.toStringTag]() { return "Blob"; }

		static internals() {
			return { isBlob: (v) => v instanceof Blob && #data in v, data: (blob) => blob.#data };
		}
	}
	const { isBlob, data } = Blob.internals();
	delete Blob.internals;

	class File extends Blob {
		#name;
		#lastModified;

		constructor(parts, name, options) {
			if (arguments.length < 2) throw new TypeError("File: expected an array of parts and a name");
			super(parts, options);
			this.#name = String(name);
			this.#lastModified = Number(options?.lastModified ?? Date.now());
		}

		get name() { return this.#name; }
		get lastModified() { return this.#lastModified; }
		get [Symbol.toStringTag]() { return "File"; }
	}

	class FormData {
		#entries = [];

		constructor(form) {
			if (form !== undefined) throw new TypeError("FormData: form elements are not supported: call append or set");
		}

		#entry(method, args) {
			if (args.length < 2) throw new TypeError(`FormData.${method}: expected a name and a value`);
			let [name, value, filename] = args;
			if (!isBlob(value)) {
				if (args.length > 2) throw new TypeError(`FormData.${method}: a value with a file name must be a Blob`);
				return [String(name), String(value)];
			}
			if (!(value instanceof File) || filename !== undefined) {
				value = new File([value], filename ?? value.name ?? "blob", { type: value.type });
			}
			return [String(name), value];
		}

		append(...args) { this.#entries.push(this.#entry("append", args)); }

		set(...args) {
			const entry = this.#entry("set", args);
			const at = this.#entries.findIndex(([name]) => name === entry[0]);
			if (at < 0) {
				this.#entries.push(entry);
				return;
			}
			this.#entries = this.#entries.filter(([name], i) => i <= at || name !== entry[0]);
			this.#entries[at] = entry;
		}

		delete(name) { this.#entries = this.#entries.filter((entry) => entry[0] !== String(name)); }
		get(name) { return this.#entries.find((entry) => entry[0] === String(name))?.[1] ?? null; }
		getAll(name) { return this.#entries.filter((entry) => entry[0] === String(name)).map((entry) => entry[1]); }
		has(name) { return this.#entries.some((entry) => entry[0] === String(name)); }
		forEach(fn, self) { for (const [name, value] of this) fn.call(self, value, name, this); }
		*entries() { for (const [name, value] of this.#entries) yield [name, value]; }
		*keys() { for (const [name] of this.#entries) yield name; }
		*values() { for (const [, value] of this.#entries) yield value; }
		[Symbol.iterator]() { return this.entries(); }
		get [Symbol.toStringTag]() { return "FormData"; }
	}

	return {
		Blob, File, FormData, isBlob, data,
		isForm: (v) => v instanceof FormData,
		// parts are the entries as Go reads them: name, value, file name and type.
		parts: (form) => Array.from(form, ([name, v]) => (isBlob(v) ? [name, data(v), v.name, v.type || "application/octet-stream"] : [name, v])),
		file: (bytes, name, type) => new File([bytes], name, { type }),
	};
})
