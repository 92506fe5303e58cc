// ReadableStream, its reader and its controller. Each holds the handle of a state in Go.

/**
 * @typedef {{ handleOf: "readable" }} State
 * @typedef {{ handleOf: "reader" }} Lock
 * @typedef {{
 *   create(): State,
 *   setUp(state: State, source: unknown, strategy: unknown, controller: object): void,
 *   locked(state: State): boolean,
 *   lock(state: State): Lock,
 *   cancel(state: State, reason: unknown): Promise<void>,
 *   tee(state: State): [State, State],
 *   pipeTo(state: State, target: object | undefined, options: unknown): Promise<void>,
 *   pipeThrough(state: State, target: object | undefined, options: unknown): void,
 *   desiredSize(state: State): number | null,
 *   enqueue(state: State, chunk: unknown): void,
 *   close(state: State): void,
 *   error(state: State, reason: unknown): void,
 *   closed(lock: Lock): Promise<void>,
 *   read(lock: Lock): Promise<IteratorResult<unknown>>,
 *   cancelLocked(lock: Lock, reason: unknown): Promise<void>,
 *   releaseLock(lock: Lock): void,
 * }} Host The functions of readable_bindings.go.
 */

/** @param {Host} host */
(host) => {
  const asyncIterator = Symbol.asyncIterator ?? Symbol.for("Symbol.asyncIterator");

  // As a constructor's first argument, this says that the second is a state. Scripts cannot pass it.
  const internal = Symbol();

  /**
   * Gets the state of a WritableStream. There is none until that class is loaded and replaces the function.
   * @type {{ unwrap(stream: unknown): object | undefined }}
   */
  const writables = { unwrap: () => undefined };

  /** @type {(stream: unknown) => State | undefined} */
  let unwrap;

  /** @param {State} state */
  const wrap = (state) => new ReadableStream(internal, state);

  /**
   * @param {unknown} stream
   * @param {string} caller
   */
  function stateOf(stream, caller) {
    const state = unwrap(stream);
    if (!state) throw new TypeError(`${caller}: expected a ReadableStream`);
    return state;
  }

  class ReadableStreamDefaultController {
    #state;

    /**
     * @param {symbol} key
     * @param {State} state
     */
    constructor(key, state) {
      if (key !== internal) throw new TypeError("Illegal constructor");
      this.#state = state;
    }

    get desiredSize() {
      return host.desiredSize(this.#state);
    }

    /** @param {unknown} chunk */
    enqueue(chunk) {
      host.enqueue(this.#state, chunk);
    }

    close() {
      host.close(this.#state);
    }

    /** @param {unknown} reason */
    error(reason) {
      host.error(this.#state, reason);
    }
  }

  class ReadableStreamDefaultReader {
    #lock;

    /** @param {unknown} stream */
    constructor(stream) {
      this.#lock = host.lock(stateOf(stream, "ReadableStreamDefaultReader"));
    }

    get closed() {
      return host.closed(this.#lock);
    }

    read() {
      return host.read(this.#lock);
    }

    /** @param {unknown} reason */
    cancel(reason) {
      return host.cancelLocked(this.#lock, reason);
    }

    releaseLock() {
      host.releaseLock(this.#lock);
    }
  }

  /**
   * Returns an asynchronous iterator, which releases the reader's lock at its end.
   * @param {ReadableStreamDefaultReader} reader
   * @param {boolean | undefined} preventCancel
   */
  function iterate(reader, preventCancel) {
    /** @type {Promise<unknown> | undefined} */
    let lastStep;
    let hasEnded = false;

    /** @param {() => Promise<unknown>} step */
    function inTurn(step) {
      lastStep = lastStep ? lastStep.then(step, step) : step();
      return lastStep;
    }

    async function next() {
      if (hasEnded) return { value: undefined, done: true };

      try {
        const result = await reader.read();
        hasEnded = result.done === true;
        return result;
      } catch (error) {
        hasEnded = true;
        throw error;
      } finally {
        if (hasEnded) reader.releaseLock();
      }
    }

    /** @param {unknown} value */
    async function stop(value) {
      if (!hasEnded) {
        hasEnded = true;
        const canceled = preventCancel ? undefined : reader.cancel(value);
        reader.releaseLock();
        await canceled;
      }
      return { value, done: true };
    }

    return {
      next: () => inTurn(next),
      /** @param {unknown} value */
      return: (value) => inTurn(() => stop(value)),
      [asyncIterator]() {
        return this;
      },
    };
  }

  class ReadableStream {
    /** @type {State} */
    #state;

    static {
      unwrap = (stream) => (stream instanceof ReadableStream && #state in stream ? stream.#state : undefined);
    }

    /**
     * @param {UnderlyingSource | symbol} [source]
     * @param {QueuingStrategy | State} [strategy]
     */
    constructor(source, strategy) {
      if (source === internal) {
        this.#state = /** @type {State} */ (strategy);
        return;
      }
      if (source !== undefined && (source === null || typeof source !== "object")) {
        throw new TypeError("ReadableStream: expected an object with start, pull and cancel");
      }

      this.#state = host.create();
      host.setUp(this.#state, source, strategy, new ReadableStreamDefaultController(internal, this.#state));
    }

    /** @param {Record<symbol, (() => AsyncIterator<unknown>) | undefined>} [items] */
    static from(items) {
      const makeIterator = items?.[asyncIterator] ?? items?.[Symbol.iterator];
      if (typeof makeIterator !== "function") throw new TypeError("ReadableStream.from: expected an iterable");

      const iterator = makeIterator.call(items);
      /** @type {UnderlyingSource} */
      const source = {
        async pull(controller) {
          const { value, done } = await iterator.next();
          if (done) controller.close();
          else controller.enqueue(await value);
        },
        async cancel(reason) {
          await iterator.return?.(reason);
        },
      };
      return new ReadableStream(source, { highWaterMark: 0 });
    }

    get locked() {
      return host.locked(this.#state);
    }

    /** @param {unknown} [reason] */
    async cancel(reason) {
      if (this.locked) throw new TypeError("cancel: the stream is locked");
      return host.cancel(this.#state, reason);
    }

    /** @param {{ mode?: string }} [options] */
    getReader(options) {
      if (options?.mode !== undefined) throw new TypeError(`getReader: mode ${options.mode} is not supported`);
      return new ReadableStreamDefaultReader(this);
    }

    /** @returns {ReadableStream[]} */
    tee() {
      return host.tee(stateOf(this, "tee")).map(wrap);
    }

    /**
     * @param {{ readable: unknown, writable: unknown }} pair
     * @param {StreamPipeOptions} [options]
     */
    pipeThrough(pair, options) {
      const readable = pair?.readable;
      if (!unwrap(readable)) throw new TypeError("pipeThrough: expected an object with readable and writable");

      host.pipeThrough(this.#state, writables.unwrap(pair.writable), options);
      return readable;
    }

    /**
     * @param {unknown} target
     * @param {StreamPipeOptions} [options]
     */
    pipeTo(target, options) {
      try {
        return host.pipeTo(this.#state, writables.unwrap(target), options);
      } catch (error) {
        return Promise.reject(error);
      }
    }

    /** @param {{ preventCancel?: boolean }} [options] */
    values(options) {
      return iterate(new ReadableStreamDefaultReader(this), options?.preventCancel);
    }

    // read and close are not in the standard. Bodies had them before they were streams.
    async read() {
      const reader = this.getReader();
      try {
        return (await reader.read()).value ?? null;
      } finally {
        reader.releaseLock();
      }
    }

    close() {
      return this.cancel();
    }

    get [Symbol.toStringTag]() {
      return "ReadableStream";
    }
  }

  Object.defineProperty(ReadableStream.prototype, asyncIterator, {
    value: ReadableStream.prototype.values,
    writable: true,
    configurable: true,
  });

  return { ReadableStream, ReadableStreamDefaultReader, ReadableStreamDefaultController, wrap, unwrap, writables };
};
