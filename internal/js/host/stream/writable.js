// WritableStream and what belongs to it. The states and their order are those of the Streams standard.
(function ({ quiet, attempt, method, strategyOf, weigh, sinks }) {
	// Status is the promise ready or closed of a writer, which is replaced if it has to settle again.
	class Status {
		constructor() { this.reset(); }

		reset() {
			this.promise = quiet(new Promise((resolve, reject) => { this.pending = { resolve, reject }; }));
		}

		resolve() {
			this.pending?.resolve();
			this.pending = null;
		}

		reject(error) {
			if (!this.pending) this.reset();
			this.pending.reject(error);
			this.pending = null;
		}
	}

	const operation = (fields) => {
		fields.promise = new Promise((resolve, reject) => { fields.resolve = resolve; fields.reject = reject; });
		return fields;
	};

	// State is a stream without what scripts see of it.
	class State {
		state = "writable"; // erroring (until the sink is idle), errored, closed
		error = undefined;
		writer = null; // { ready, closed } of who has it locked
		queue = []; // of writes; the first stays until it is done
		total = 0;
		busy = true; // the sink is starting, writing or closing
		closing = null;
		aborting = null;
		aborted = null; // { reason } of the first abort
		aborter = null; // the AbortController, once its signal is asked for
		transform = null; // the state of its TransformStream, if a pipe may bypass the queue

		constructor(sink, strategy) {
			this.sink = sink;
			this.strategy = strategy;
			this.controller = new WritableStreamDefaultController(this);
		}

		start() {
			const started = this.sink.start?.(this.controller); // what it throws, the constructor throws
			new Promise((resolve) => resolve(started)).then(() => { this.busy = false; this.advance(); }, (e) => this.rejected(e));
		}

		get failed() { return this.state === "errored" || this.state === "erroring"; }
		get desired() { return this.failed ? null : this.state === "closed" ? 0 : this.strategy.mark - this.total; }

		get signal() {
			if (!this.aborter) {
				this.aborter = new AbortController();
				if (this.aborted) this.aborter.abort(this.aborted.reason);
			}
			return this.aborter.signal;
		}

		write(chunk) {
			const writer = this.writer;
			let size = 1;
			try {
				if (this.state === "writable" && !this.closing) size = weigh(this.strategy, chunk);
			} catch (e) {
				this.fail(e);
			}
			if (this.writer !== writer) return Promise.reject(new TypeError("write: the writer has released its lock"));
			if (this.state === "errored") return Promise.reject(this.error);
			if (this.closing) return Promise.reject(new TypeError("write: the stream is closed"));
			if (this.failed) return Promise.reject(this.error);
			const write = operation({ chunk, size });
			this.queue.push(write);
			this.total += size;
			this.pressure();
			this.advance();
			return write.promise;
		}

		close() {
			if (this.closing || this.state === "errored") {
				return Promise.reject(new TypeError("close: the stream is closed", this.failed ? { cause: this.error } : undefined));
			}
			this.closing = operation({});
			if (this.state === "writable") this.writer?.ready.resolve();
			this.advance();
			return this.closing.promise;
		}

		abort(reason) {
			const over = () => this.state === "closed" || this.state === "errored";
			if (!over()) {
				this.aborted ??= { reason };
				this.aborter?.abort(reason);
			}
			if (over()) return Promise.resolve();
			const aborting = (this.aborting ??= operation({ reason, late: this.failed }));
			this.fail(reason);
			return aborting.promise;
		}

		// pressure has the writer wait, or go on.
		pressure() {
			if (!this.writer || this.closing || this.state !== "writable") return;
			if (this.desired > 0) this.writer.ready.resolve();
			else if (!this.writer.ready.pending) this.writer.ready.reset();
		}

		// advance does what comes next, if the sink is idle.
		advance() {
			if (this.busy) return;
			if (this.state === "erroring") return this.finishErroring();
			if (this.state !== "writable") return;
			const write = this.queue[0];
			if (write) {
				this.busy = true;
				attempt(this.sink.write, write.chunk, this.controller).then(() => {
					this.busy = false;
					write.resolve();
					this.queue.shift();
					this.total = Math.max(0, this.total - write.size);
					this.pressure();
					this.advance();
				}, (e) => { write.reject(e); this.rejected(e); });
			} else if (this.closing) {
				this.busy = true;
				attempt(this.sink.close).then(() => { // this overrides an error or abort in the meantime
					this.state = "closed";
					this.closing.resolve();
					this.aborting?.resolve();
					this.writer?.closed.resolve();
				}, (e) => {
					this.closing.reject(e);
					this.aborting?.reject(e);
					this.aborting = null;
					this.rejected(e);
				});
			}
		}

		// rejected handles a failure of the sink.
		rejected(error) {
			this.busy = false;
			if (this.state === "writable") this.fail(error);
			else this.finishErroring();
		}

		fail(error) {
			if (this.state !== "writable") return;
			this.state = "erroring";
			this.error = error;
			this.writer?.ready.reject(error);
			this.advance();
		}

		finishErroring() {
			const { error, aborting } = this;
			this.state = "errored";
			for (const write of this.queue.splice(0)) write.reject(error);
			const finish = () => {
				this.closing?.reject(error);
				this.writer?.closed.reject(error);
			};
			if (aborting && !aborting.late) {
				attempt(this.sink.abort, aborting.reason).then(() => { aborting.resolve(); finish(); }, (e) => { aborting.reject(e); finish(); });
			} else {
				aborting?.reject(error);
				finish();
			}
		}

		lock() {
			if (this.writer) throw new TypeError("the stream is locked: it has a writer already");
			const { ready, closed } = (this.writer = { ready: new Status(), closed: new Status() });
			if (this.failed) ready.reject(this.error);
			else if (this.closing || this.desired > 0) ready.resolve();
			if (this.state === "closed") closed.resolve();
			if (this.state === "errored") closed.reject(this.error);
			return this.writer;
		}

		unlock() {
			const error = new TypeError("the writer has released its lock");
			this.writer.ready.reject(error);
			this.writer.closed.reject(error);
			this.writer = null;
		}
	}

	class WritableStreamDefaultController {
		#state;

		constructor(state) {
			if (!(state instanceof State)) throw new TypeError("Illegal constructor");
			this.#state = state;
		}

		get signal() { return this.#state.signal; }
		error(e) { this.#state.fail(e); }
	}

	const released = (name) => new TypeError(`${name}: the writer has released its lock`);

	class WritableStreamDefaultWriter {
		#state;
		#lock;

		constructor(stream) {
			this.#state = peek(stream);
			if (!this.#state) throw new TypeError("WritableStreamDefaultWriter: expected a WritableStream");
			this.#lock = this.#state.lock();
		}

		get #held() { return this.#state.writer === this.#lock; }
		get ready() { return this.#lock.ready.promise; }
		get closed() { return this.#lock.closed.promise; }

		get desiredSize() {
			if (!this.#held) throw released("desiredSize");
			return this.#state.desired;
		}

		write(chunk) { return this.#held ? this.#state.write(chunk) : Promise.reject(released("write")); }
		close() { return this.#held ? this.#state.close() : Promise.reject(released("close")); }
		abort(reason) { return this.#held ? this.#state.abort(reason) : Promise.reject(released("abort")); }
		releaseLock() { if (this.#held) this.#state.unlock(); }
	}

	class WritableStream {
		#state;

		constructor(sink, strategy) {
			if (sink !== undefined && (sink === null || typeof sink !== "object")) {
				throw new TypeError("WritableStream: expected an object with start, write, close and abort");
			}
			strategy = strategyOf(strategy, 1, "WritableStream");
			const [abort, close, start, write] = ["abort", "close", "start", "write"].map((name) => method(sink, name, "WritableStream"));
			this.#state = new State({ abort, close, start, write }, strategy);
			this.#state.start();
		}

		static state(stream) { return stream instanceof WritableStream && #state in stream ? stream.#state : undefined; }

		get locked() { return this.#state.writer !== null; }
		getWriter() { return new WritableStreamDefaultWriter(this); }
		abort(reason) { return this.locked ? Promise.reject(new TypeError("abort: the stream is locked")) : this.#state.abort(reason); }
		close() { return this.locked ? Promise.reject(new TypeError("close: the stream is locked")) : this.#state.close(); }
		get [Symbol.toStringTag]() { return "WritableStream"; }
	}
	const peek = (sinks.peek = WritableStream.state);
	delete WritableStream.state;

	return { WritableStream, WritableStreamDefaultWriter, WritableStreamDefaultController, peek };
})
