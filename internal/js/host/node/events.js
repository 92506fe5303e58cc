// The module "events". EventEmitter is a function, not a class, since old packages call it on objects of
// their own.
(function () {
	function EventEmitter() {
		EventEmitter.init.call(this);
	}
	EventEmitter.init = function () {
		if (!Object.hasOwn(this, "_events")) this._events = Object.create(null);
	};
	EventEmitter.defaultMaxListeners = 10;

	const listeners = (emitter, name) => emitter._events?.[name] ?? [];
	const original = (fn) => fn.listener ?? fn;
	const add = (emitter, name, fn, first) => {
		if (typeof fn !== "function") throw new TypeError(`events: expected a function as listener, got ${typeof fn}`);
		EventEmitter.init.call(emitter);
		if (emitter._events.newListener) emitter.emit("newListener", name, original(fn));
		const others = listeners(emitter, name);
		emitter._events[name] = first ? [fn, ...others] : [...others, fn];
		return emitter;
	};
	const once = (emitter, name, fn) => {
		if (typeof fn !== "function") throw new TypeError(`events: expected a function as listener, got ${typeof fn}`);
		const run = function (...args) {
			emitter.removeListener(name, run);
			return fn.apply(this, args);
		};
		run.listener = fn;
		return run;
	};

	const methods = {
		on(name, fn) { return add(this, name, fn, false); },
		once(name, fn) { return add(this, name, once(this, name, fn), false); },
		prependListener(name, fn) { return add(this, name, fn, true); },
		prependOnceListener(name, fn) { return add(this, name, once(this, name, fn), true); },
		removeListener(name, fn) {
			const all = listeners(this, name);
			const at = all.findLastIndex((l) => l === fn || l.listener === fn);
			if (at < 0) return this;
			if (all.length === 1) delete this._events[name];
			else this._events[name] = all.toSpliced(at, 1);
			if (this._events.removeListener) this.emit("removeListener", name, fn);
			return this;
		},
		removeAllListeners(name) {
			if (arguments.length === 0) this._events = Object.create(null);
			else if (this._events) delete this._events[name];
			return this;
		},
		emit(name, ...args) {
			const all = listeners(this, name);
			if (all.length === 0 && name === "error") {
				throw args[0] instanceof Error ? args[0] : new Error(`Unhandled error. (${args[0]})`);
			}
			for (const fn of all) fn.apply(this, args);
			return all.length > 0;
		},
		listeners(name) { return listeners(this, name).map(original); },
		rawListeners(name) { return [...listeners(this, name)]; },
		listenerCount(name) { return listeners(this, name).length; },
		eventNames() { return Reflect.ownKeys(this._events ?? {}); },
		setMaxListeners(n) { this._max = n; return this; },
		getMaxListeners() { return this._max ?? EventEmitter.defaultMaxListeners; },
	};
	methods.addListener = methods.on;
	methods.off = methods.removeListener;
	for (const [name, value] of Object.entries(methods)) {
		Object.defineProperty(EventEmitter.prototype, name, { value, configurable: true, writable: true });
	}

	EventEmitter.EventEmitter = EventEmitter;
	// once waits for an event of an emitter, or for its error.
	EventEmitter.once = (emitter, name, { signal } = {}) => new Promise((resolve, reject) => {
		const [on, off] = emitter.once ? ["once", "removeListener"] : ["addEventListener", "removeEventListener"];
		const stop = () => {
			emitter[off](name, done);
			emitter[off]("error", fail);
			signal?.removeEventListener("abort", abort);
		};
		const done = (...args) => { stop(); resolve(args); };
		const fail = (error) => { stop(); reject(error); };
		const abort = () => fail(Object.assign(new Error("The operation was aborted", { cause: signal.reason }), { name: "AbortError", code: "ABORT_ERR" }));
		if (signal?.aborted) return abort();
		signal?.addEventListener("abort", abort);
		emitter[on](name, done);
		if (name !== "error") emitter.once?.("error", fail);
	});
	return EventEmitter;
})
