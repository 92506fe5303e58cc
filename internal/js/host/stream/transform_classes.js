// TransformStream, its controller, the text streams and the queuing strategies.

/**
 * @typedef {{ handleOf: "transform" }} State
 * @typedef {{
 *   create(): State,
 *   setUp(state: State, transformer: unknown, input: unknown, output: unknown, controller: object): void,
 *   setUpEncoder(state: State): void,
 *   input(state: State): { handleOf: "writable" },
 *   output(state: State): { handleOf: "readable" },
 *   desiredSize(state: State): number | null,
 *   enqueue(state: State, chunk: unknown): void,
 *   error(state: State, reason: unknown): void,
 *   terminate(state: State): void,
 * }} Host The functions of transform_bindings.go.
 */

/**
 * @param {Host} host
 * @param {{ wrap(state: { handleOf: "readable" }): ReadableStream }} readableClasses
 * @param {{ wrap(state: { handleOf: "writable" }): WritableStream }} writableClasses
 */
(host, readableClasses, writableClasses) => {
  // Scripts cannot pass this to a constructor.
  const internal = Symbol();

  // This stands for the transformer of a TextEncoderStream, which is in Go.
  const textEncoder = {};

  const moreFollows = { stream: true };

  class TransformStreamDefaultController {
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

    /** @param {unknown} reason */
    error(reason) {
      host.error(this.#state, reason);
    }

    terminate() {
      host.terminate(this.#state);
    }
  }

  class TransformStream {
    #readable;
    #writable;

    /**
     * @param {Transformer} [transformer]
     * @param {QueuingStrategy} [writableStrategy]
     * @param {QueuingStrategy} [readableStrategy]
     */
    constructor(transformer, writableStrategy, readableStrategy) {
      if (transformer !== undefined && (transformer === null || typeof transformer !== "object")) {
        throw new TypeError("TransformStream: expected an object with start, transform and flush");
      }

      const state = host.create();
      this.#readable = readableClasses.wrap(host.output(state));
      this.#writable = writableClasses.wrap(host.input(state));

      if (transformer === textEncoder) {
        host.setUpEncoder(state);
      } else {
        const controller = new TransformStreamDefaultController(internal, state);
        host.setUp(state, transformer, writableStrategy, readableStrategy, controller);
      }
    }

    get readable() {
      return this.#readable;
    }

    get writable() {
      return this.#writable;
    }

    get [Symbol.toStringTag]() {
      return "TransformStream";
    }
  }

  class TextEncoderStream extends TransformStream {
    constructor() {
      super(textEncoder);
    }

    get encoding() {
      return "utf-8";
    }
  }

  class TextDecoderStream extends TransformStream {
    #decoder;

    /**
     * @param {string} [label]
     * @param {{ fatal?: boolean, ignoreBOM?: boolean }} [options]
     */
    constructor(label, options) {
      const decoder = new TextDecoder(label, options);
      super({
        transform(chunk, controller) {
          const text = decoder.decode(chunk, moreFollows);
          if (text) controller.enqueue(text);
        },
        flush(controller) {
          const text = decoder.decode();
          if (text) controller.enqueue(text);
        },
      });
      this.#decoder = decoder;
    }

    get encoding() {
      return this.#decoder.encoding;
    }

    get fatal() {
      return this.#decoder.fatal;
    }

    get ignoreBOM() {
      return this.#decoder.ignoreBOM;
    }
  }

  class CountQueuingStrategy {
    /** @param {{ highWaterMark: number }} options */
    constructor({ highWaterMark }) {
      this.highWaterMark = highWaterMark;
    }

    size() {
      return 1;
    }
  }

  class ByteLengthQueuingStrategy {
    /** @param {{ highWaterMark: number }} options */
    constructor({ highWaterMark }) {
      this.highWaterMark = highWaterMark;
    }

    /** @param {ArrayBufferView} chunk */
    size(chunk) {
      return chunk.byteLength;
    }
  }

  return {
    TransformStream,
    TransformStreamDefaultController,
    TextEncoderStream,
    TextDecoderStream,
    CountQueuingStrategy,
    ByteLengthQueuingStrategy,
  };
};
