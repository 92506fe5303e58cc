// Generates a chain of streams and a sequence of operations on it, and records all that a script can see of them,
// in order. TestStreamSequences compares the records with those of release 0.8.0.

/** One generated case. */
class Sequence {
  events = [];
  operations = [];
  chunks = 0;

  constructor(seed) {
    this.state = Math.imul(seed + 1, 2654435761);
  }

  /** Returns one of its arguments, by xorshift. */
  pick(...choices) {
    this.state ^= this.state << 13;
    this.state ^= this.state >>> 17;
    this.state ^= this.state << 5;
    return choices[(this.state >>> 0) % choices.length];
  }

  rarely() {
    return this.pick(true, ...Array(9).fill(false));
  }

  log(name, value) {
    const text = value instanceof Error ? value.message : JSON.stringify(value);
    this.events.push(text === undefined ? name : `${name}=${text}`);
  }

  /** Runs an action, and logs its outcome. */
  observe(name, action) {
    const logError = (error) => this.log(`${name}!`, error);
    try {
      const result = action();
      if (result instanceof Promise) result.then((value) => this.log(name, value), logError);
      else this.log(name, result);
    } catch (error) {
      logError(error);
    }
  }

  /** Adds an operation to those that run picks from. */
  offer(name, weight, action) {
    this.operations.push(...Array(weight).fill(() => this.observe(name, action)));
  }

  /** Returns a callback that may be asynchronous, and may fail. */
  callback(name, action = () => {}) {
    const delay = this.pick(0, 0, 0, 1, 4);
    const failsAt = this.rarely() ? this.pick(1, 2, 3) : 0;
    let calls = 0;
    const run = (...args) => {
      this.log(name, typeof args[0] === "string" ? args[0] : undefined);
      action(...args);
      calls++;
      if (calls === failsAt) throw name;
    };
    return delay ? (...args) => microtasks(delay).then(() => run(...args)) : run;
  }

  strategy() {
    return this.pick(undefined, undefined, undefined, { highWaterMark: 3 }, { highWaterMark: 4, size: () => 2 });
  }

  source() {
    const length = this.pick(1, 4, 9);
    const source = {
      start: this.callback("start", (controller) => {
        this.offer("enqueue", 2, () => controller.enqueue("extra"));
        this.offer("room", 1, () => controller.desiredSize);
        if (this.rarely()) this.offer("error", 2, () => controller.error("error"));
      }),
      pull: this.callback("pull", (controller) => {
        if (this.chunks < length) controller.enqueue(`${this.chunks++}`);
        else controller.close();
      }),
      cancel: this.callback("cancel"),
    };
    return new ReadableStream(source, this.pick(this.strategy(), { highWaterMark: 0 }));
  }

  transform() {
    const copies = this.pick(0, 1, 1, 1, 2, 3);
    const transformer = {
      start: this.callback("begin", (controller) => {
        if (this.rarely()) this.offer("terminate", 2, () => controller.terminate());
      }),
      transform: this.callback("transform", (chunk, controller) => {
        for (let i = 0; i < copies; i++) controller.enqueue(chunk);
      }),
      flush: this.callback("flush", (controller) => controller.enqueue("last")),
      cancel: this.callback("discard"),
    };
    return new TransformStream(this.pick(transformer, transformer, undefined), this.strategy(), this.strategy());
  }

  /** Returns the readable side of a TransformStream that operations write to. */
  written() {
    const { readable, writable } = this.transform();
    const writer = writable.getWriter();
    this.observe("writer.closed", () => writer.closed);
    this.offer("write", 6, () => writer.write(`${this.chunks++}`));
    this.offer("ready", 1, () => writer.ready);
    this.offer("writer.room", 1, () => writer.desiredSize);

    const end = this.pick("close", "close", "abort", "releaseLock");
    this.offer(`writer.${end}`, 1, () => writer[end]("reason"));
    return readable;
  }

  pipeOptions() {
    const controller = new AbortController();
    if (this.rarely()) this.offer("signal", 2, () => controller.abort("signal"));
    return {
      signal: controller.signal,
      preventAbort: this.rarely(),
      preventCancel: this.rarely(),
      preventClose: this.rarely(),
    };
  }

  /** Extends the chain by at most so many links, and then consumes it. */
  extend(stream, links) {
    switch (links > 0 && this.pick("transform", "transform", "text", "tee")) {
      case "transform":
        return this.extend(stream.pipeThrough(this.transform(), this.pipeOptions()), links - 1);
      case "text":
        return this.extend(stream.pipeThrough(new TextEncoderStream()).pipeThrough(new TextDecoderStream()), links - 1);
      case "tee":
        for (const branch of stream.tee()) this.extend(branch, links - 1);
        return;
      default:
        return this.pick(this.read, this.iterate, this.pipe, this.collect).call(this, stream);
    }
  }

  read(stream) {
    const reader = stream.getReader();
    this.observe("reader.closed", () => reader.closed);
    this.offer("read", 8, () => reader.read().then((result) => result.value));

    const end = this.pick("cancel", "releaseLock");
    this.offer(`reader.${end}`, 1, () => reader[end]("reason"));
  }

  iterate(stream) {
    const iterator = stream.values();
    this.offer("next", 8, () => iterator.next().then((result) => result.value));
    this.offer("return", 1, () => iterator.return("reason"));
  }

  pipe(stream) {
    const methods = ["start", "write", "close", "abort"].map((name) => [name, this.callback(`sink.${name}`)]);
    const target = new WritableStream(Object.fromEntries(methods), this.strategy());
    this.observe("pipeTo", () => stream.pipeTo(target, this.pipeOptions()));
  }

  collect(stream) {
    this.observe("text", () => new Response(stream.pipeThrough(new TextEncoderStream())).text());
  }

  async run() {
    const first = this.pick(this.source, this.source, this.written);
    this.observe("built", () => this.extend(first.call(this), this.pick(0, 1, 2, 3)));

    for (let i = 0; i < 8; i++) {
      const pause = this.pick(0, 0, 1, 3, 10, Infinity);
      if (pause) await (pause === Infinity ? idle() : microtasks(pause));
      this.pick(() => {}, ...this.operations)();
    }

    await idle();
    return this.events.join(" ");
  }
}

async function microtasks(count) {
  for (let i = 0; i < count; i++) await null;
}

const idle = () => new Promise((resolve) => setTimeout(resolve));

/** Returns a line for each of count seeds. */
export async function record(firstSeed, count) {
  const lines = [];
  for (let seed = firstSeed; seed < firstSeed + count; seed++) lines.push(await new Sequence(seed).run());
  return lines;
}
