/** How much a stream buffers before it applies backpressure. */
interface QueuingStrategy<T = any> {
	/** Default: 1. */
	highWaterMark?: number;
	/** Returns the size of a chunk. Default: 1. */
	size?: (chunk: T) => number;
}
declare var CountQueuingStrategy: { new (options: { highWaterMark: number }): { readonly highWaterMark: number; size(chunk?: any): number } };
declare var ByteLengthQueuingStrategy: { new (options: { highWaterMark: number }): { readonly highWaterMark: number; size(chunk: ArrayBufferView): number } };

interface ReadableStreamDefaultController<T = any> {
	/** Space left in the queue; null if the stream has errored. */
	readonly desiredSize: number | null;
	enqueue(chunk: T): void;
	close(): void;
	error(reason?: unknown): void;
}
declare var ReadableStreamDefaultController: { readonly prototype: ReadableStreamDefaultController };

/** The source of a ReadableStream's chunks. */
interface UnderlyingSource<T = any> {
	start?(controller: ReadableStreamDefaultController<T>): unknown;
	/** Called when the queue has room, and again after the returned promise resolves. */
	pull?(controller: ReadableStreamDefaultController<T>): unknown;
	cancel?(reason?: unknown): unknown;
}

type ReadableStreamReadResult<T> = { done: false; value: T } | { done: true; value?: undefined };

interface ReadableStreamDefaultReader<T = any> {
	readonly closed: Promise<undefined>;
	read(): Promise<ReadableStreamReadResult<T>>;
	cancel(reason?: unknown): Promise<void>;
	releaseLock(): void;
}
declare var ReadableStreamDefaultReader: { readonly prototype: ReadableStreamDefaultReader; new <T = any>(stream: ReadableStream<T>): ReadableStreamDefaultReader<T> };

interface StreamPipeOptions {
	preventClose?: boolean;
	preventAbort?: boolean;
	preventCancel?: boolean;
	signal?: AbortSignal;
}

/** A stream of chunks; for bodies, these are Uint8Arrays. */
interface ReadableStream<T = any> extends AsyncIterable<T> {
	/** Whether it has a reader. */
	readonly locked: boolean;
	getReader(): ReadableStreamDefaultReader<T>;
	cancel(reason?: unknown): Promise<void>;
	/** Splits the stream in two. Chunks are buffered until both branches have read them. */
	tee(): [ReadableStream<T>, ReadableStream<T>];
	pipeTo(target: WritableStream<T>, options?: StreamPipeOptions): Promise<void>;
	pipeThrough<U>(pair: { readable: ReadableStream<U>; writable: WritableStream<T> }, options?: StreamPipeOptions): ReadableStream<U>;
	values(options?: { preventCancel?: boolean }): AsyncIterableIterator<T>;
	/** The next chunk, null at the end. */
	read(): Promise<T | null>;
	/** The same as cancel. */
	close(): Promise<void>;
}
declare var ReadableStream: {
	readonly prototype: ReadableStream;
	new <T = any>(source?: UnderlyingSource<T>, strategy?: QueuingStrategy<T>): ReadableStream<T>;
	from<T>(items: AsyncIterable<T> | Iterable<T | Promise<T>>): ReadableStream<T>;
};

interface WritableStreamDefaultController {
	/** Aborted as soon as the stream is, so that a running write can stop. */
	readonly signal: AbortSignal;
	error(reason?: unknown): void;
}
declare var WritableStreamDefaultController: { readonly prototype: WritableStreamDefaultController };

/** The destination of a WritableStream's chunks. */
interface UnderlyingSink<T = any> {
	start?(controller: WritableStreamDefaultController): unknown;
	write?(chunk: T, controller: WritableStreamDefaultController): unknown;
	close?(): unknown;
	abort?(reason?: unknown): unknown;
}

interface WritableStreamDefaultWriter<T = any> {
	/** Resolves when there is no backpressure. */
	readonly ready: Promise<undefined>;
	readonly closed: Promise<undefined>;
	readonly desiredSize: number | null;
	write(chunk?: T): Promise<void>;
	close(): Promise<void>;
	abort(reason?: unknown): Promise<void>;
	releaseLock(): void;
}
declare var WritableStreamDefaultWriter: { readonly prototype: WritableStreamDefaultWriter; new <T = any>(stream: WritableStream<T>): WritableStreamDefaultWriter<T> };

/** A stream that chunks are written to. */
interface WritableStream<T = any> {
	/** Whether it has a writer. */
	readonly locked: boolean;
	getWriter(): WritableStreamDefaultWriter<T>;
	close(): Promise<void>;
	abort(reason?: unknown): Promise<void>;
}
declare var WritableStream: { readonly prototype: WritableStream; new <T = any>(sink?: UnderlyingSink<T>, strategy?: QueuingStrategy<T>): WritableStream<T> };

interface TransformStreamDefaultController<T = any> {
	readonly desiredSize: number | null;
	enqueue(chunk: T): void;
	error(reason?: unknown): void;
	/** Ends both sides. */
	terminate(): void;
}
declare var TransformStreamDefaultController: { readonly prototype: TransformStreamDefaultController };

interface Transformer<I = any, O = any> {
	start?(controller: TransformStreamDefaultController<O>): unknown;
	/** Default: chunks pass through unchanged. */
	transform?(chunk: I, controller: TransformStreamDefaultController<O>): unknown;
	flush?(controller: TransformStreamDefaultController<O>): unknown;
	cancel?(reason?: unknown): unknown;
}

/**
 * Transforms chunks from its writable side to its readable side.
 *
 * @example
 * const upper = new TransformStream({ transform: (text, out) => out.enqueue(text.toUpperCase()) });
 * return new Response(response.body.pipeThrough(new TextDecoderStream()).pipeThrough(upper));
 */
interface TransformStream<I = any, O = any> {
	readonly readable: ReadableStream<O>;
	readonly writable: WritableStream<I>;
}
declare var TransformStream: {
	readonly prototype: TransformStream;
	new <I = any, O = any>(transformer?: Transformer<I, O>, writable?: QueuingStrategy<I>, readable?: QueuingStrategy<O>): TransformStream<I, O>;
};

/** Encodes strings as UTF-8. */
interface TextEncoderStream extends TransformStream<string, Uint8Array> {
	readonly encoding: "utf-8";
}
declare var TextEncoderStream: { readonly prototype: TextEncoderStream; new (): TextEncoderStream };

/** Decodes bytes to strings. */
interface TextDecoderStream extends TransformStream<ArrayBuffer | ArrayBufferView, string> {
	readonly encoding: string;
	readonly fatal: boolean;
	readonly ignoreBOM: boolean;
}
declare var TextDecoderStream: { readonly prototype: TextDecoderStream; new (encoding?: string, options?: { fatal?: boolean; ignoreBOM?: boolean }): TextDecoderStream };

type CompressionFormat = "gzip" | "deflate" | "deflate-raw";

/** Compresses bytes. */
interface CompressionStream extends TransformStream<ArrayBuffer | ArrayBufferView, Uint8Array<ArrayBuffer>> {}
declare var CompressionStream: { readonly prototype: CompressionStream; new (format: CompressionFormat): CompressionStream };

/** Decompresses bytes. Invalid input fails with a TypeError. */
interface DecompressionStream extends TransformStream<ArrayBuffer | ArrayBufferView, Uint8Array<ArrayBuffer>> {}
declare var DecompressionStream: { readonly prototype: DecompressionStream; new (format: CompressionFormat): DecompressionStream };
