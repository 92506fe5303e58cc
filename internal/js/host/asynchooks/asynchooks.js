// AsyncLocalStorage and AsyncResource. The engine's async context is a frame: a Map from storages to their
// stores, which never changes once it is set.
(function (host) {
	const { get, set, call } = host;

	function check(what, fn) {
		if (typeof fn !== "function") throw new TypeError(`${what}: expected a function, got ${typeof fn}`);
		return fn;
	}

	function within(frame, fn, self, args) {
		const outer = get();
		set(frame);
		try {
			return fn.apply(self, args);
		} finally {
			set(outer);
		}
	}

	// capture returns a function that calls others in the current frame. A script can keep it for a later
	// request, which gets no stores.
	function capture() {
		const frame = get(), owner = call();
		return (fn, self, args) => within(owner !== 0 && owner === call() ? frame : undefined, fn, self, args);
	}

	function bound(enter, fn, self) {
		const wrapper = function (...args) { return enter(fn, self === undefined ? this : self, args); };
		return Object.defineProperty(wrapper, "length", { value: fn.length });
	}

	class AsyncLocalStorage {
		#key = {};
		#default;
		#name;

		constructor({ defaultValue, name = "" } = {}) {
			this.#default = defaultValue;
			this.#name = String(name);
		}

		static bind(fn) { return bound(capture(), check("AsyncLocalStorage.bind", fn)); }

		static snapshot() {
			const enter = capture();
			return (fn, ...args) => enter(check("AsyncLocalStorage.snapshot", fn), undefined, args);
		}

		#with(store) { return new Map(get()).set(this.#key, store); }

		get name() { return this.#name; }
		run(store, fn, ...args) { return within(this.#with(store), check("AsyncLocalStorage.run", fn), undefined, args); }
		exit(fn, ...args) { return within(this.#with(undefined), check("AsyncLocalStorage.exit", fn), undefined, args); }
		enterWith(store) { set(this.#with(store)); }
		disable() { this.#key = {}; }

		getStore() {
			const frame = get();
			return frame?.has(this.#key) ? frame.get(this.#key) : this.#default;
		}
	}

	class AsyncResource {
		#enter = capture();

		static bind(fn, type, self) { return new AsyncResource(type).bind(fn, self); }

		bind(fn, self) { return bound(this.#enter, check("AsyncResource.bind", fn), self); }
		runInAsyncScope(fn, self, ...args) { return this.#enter(check("AsyncResource.runInAsyncScope", fn), self, args); }
		emitDestroy() { return this; }
	}

	return { AsyncLocalStorage, AsyncResource };
})
