// What the Go code of streams needs from JavaScript.

/** @param {{ fulfilled(reaction: object): void, rejected(reaction: object, reason: unknown): void }} host */
(host) => ({
  /**
   * Tells a reaction in Go when a value has settled.
   * @param {unknown} value
   * @param {object} reaction
   */
  react(value, reaction) {
    Promise.resolve(value).then(
      () => host.fulfilled(reaction),
      (reason) => host.rejected(reaction, reason),
    );
  },

  /**
   * Copies the bytes of a chunk. A view's slice would not do: a DataView has none, and a Buffer's shares the memory.
   * @param {unknown} chunk
   */
  copy(chunk) {
    if (!ArrayBuffer.isView(chunk)) return chunk instanceof ArrayBuffer ? chunk.slice(0) : chunk;

    const View = /** @type {new (buffer: ArrayBufferLike) => ArrayBufferView} */ (chunk.constructor);
    return new View(chunk.buffer.slice(chunk.byteOffset, chunk.byteOffset + chunk.byteLength));
  },
});
