// WritableStream, its writer and its controller. Each holds the handle of a state in Go.

/**
 * @typedef {{ handleOf: "writable" }} State
 * @typedef {{ handleOf: "writer" }} Lock
 * @typedef {{
 *   create(): State,
 *   setUp(state: State, sink: unknown, strategy: unknown, controller: object): void,
 *   locked(state: State): boolean,
 *   lock(state: State): Lock,
 *   abort(state: State, reason: unknown): Promise<void>,
 *   close(state: State): Promise<void>,
 *   signal(state: State): AbortSignal,
 *   error(state: State, reason: unknown): void,
 *   ready(lock: Lock): Promise<void>,
 *   closed(lock: Lock): Promise<void>,
 *   desiredSize(lock: Lock): number | null,
 *   write(lock: Lock, chunk: unknown): Promise<void>,
 *   closeLocked(lock: Lock): Promise<void>,
 *   abortLocked(lock: Lock, reason: unknown): Promise<void>,
 *   releaseLock(lock: Lock): void,
 * }} Host The functions of writable_bindings.go.
 */

/**
 * @param {Host} host
 * @param {{ writables: { unwrap(stream: unknown): State | undefined } }} readableClasses
 */
(host, { writables }) => {
  // As a constructor's first argument, this says that the second is a state. Scripts cannot pass it.
  const internal = Symbol();

  class WritableStreamDefaultController {
    #state;

    /**
     * @param {symbol} key
     * @param {State} state
     */
    constructor(key, state) {
      if (key !== internal) throw new TypeError("Illegal constructor");
      this.#state = state;
    }

    get signal() {
      return host.signal(this.#state);
    }

    /** @param {unknown} reason */
    error(reason) {
      host.error(this.#state, reason);
    }
  }

  class WritableStreamDefaultWriter {
    #lock;

    /** @param {unknown} stream */
    constructor(stream) {
      const state = writables.unwrap(stream);
      if (!state) throw new TypeError("WritableStreamDefaultWriter: expected a WritableStream");
      this.#lock = host.lock(state);
    }

    get ready() {
      return host.ready(this.#lock);
    }

    get closed() {
      return host.closed(this.#lock);
    }

    get desiredSize() {
      return host.desiredSize(this.#lock);
    }

    /** @param {unknown} chunk */
    write(chunk) {
      return host.write(this.#lock, chunk);
    }

    close() {
      return host.closeLocked(this.#lock);
    }

    /** @param {unknown} reason */
    abort(reason) {
      return host.abortLocked(this.#lock, reason);
    }

    releaseLock() {
      host.releaseLock(this.#lock);
    }
  }

  class WritableStream {
    /** @type {State} */
    #state;

    static {
      writables.unwrap = (stream) => (stream instanceof WritableStream && #state in stream ? stream.#state : undefined);
    }

    /**
     * @param {UnderlyingSink | symbol} [sink]
     * @param {QueuingStrategy | State} [strategy]
     */
    constructor(sink, strategy) {
      if (sink === internal) {
        this.#state = /** @type {State} */ (strategy);
        return;
      }
      if (sink !== undefined && (sink === null || typeof sink !== "object")) {
        throw new TypeError("WritableStream: expected an object with start, write, close and abort");
      }

      this.#state = host.create();
      host.setUp(this.#state, sink, strategy, new WritableStreamDefaultController(internal, this.#state));
    }

    get locked() {
      return host.locked(this.#state);
    }

    getWriter() {
      return new WritableStreamDefaultWriter(this);
    }

    /** @param {unknown} reason */
    abort(reason) {
      if (this.locked) return Promise.reject(new TypeError("abort: the stream is locked"));
      return host.abort(this.#state, reason);
    }

    close() {
      if (this.locked) return Promise.reject(new TypeError("close: the stream is locked"));
      return host.close(this.#state);
    }

    get [Symbol.toStringTag]() {
      return "WritableStream";
    }
  }

  /** @param {State} state */
  const wrap = (state) => new WritableStream(internal, state);

  return { WritableStream, WritableStreamDefaultWriter, WritableStreamDefaultController, wrap };
};
