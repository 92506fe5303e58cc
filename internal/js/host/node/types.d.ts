declare module "path" {
	interface ParsedPath { root: string; dir: string; base: string; ext: string; name: string }
	interface Path {
		readonly sep: "/";
		readonly delimiter: ":";
		readonly posix: Path;
		basename(path: string, suffix?: string): string;
		dirname(path: string): string;
		extname(path: string): string;
		format(path: Partial<ParsedPath>): string;
		isAbsolute(path: string): boolean;
		join(...parts: string[]): string;
		normalize(path: string): string;
		parse(path: string): ParsedPath;
		relative(from: string, to: string): string;
		/** There is no working directory: relative paths begin at the root. */
		resolve(...parts: string[]): string;
	}
	const path: Path;
	export default path;
	export const sep: Path["sep"], delimiter: Path["delimiter"], posix: Path;
	export const basename: Path["basename"], dirname: Path["dirname"], extname: Path["extname"], format: Path["format"];
	export const isAbsolute: Path["isAbsolute"], join: Path["join"], normalize: Path["normalize"], parse: Path["parse"];
	export const relative: Path["relative"], resolve: Path["resolve"];
}
declare module "node:path" {
	export * from "path";
	export { default } from "path";
}

declare module "events" {
	type Listener = (...args: any[]) => void;
	class EventEmitter {
		static EventEmitter: typeof EventEmitter;
		static defaultMaxListeners: number;
		static once(emitter: EventEmitter | EventTarget, name: string | symbol, options?: { signal?: AbortSignal }): Promise<any[]>;
		on(name: string | symbol, listener: Listener): this;
		addListener(name: string | symbol, listener: Listener): this;
		once(name: string | symbol, listener: Listener): this;
		prependListener(name: string | symbol, listener: Listener): this;
		prependOnceListener(name: string | symbol, listener: Listener): this;
		off(name: string | symbol, listener: Listener): this;
		removeListener(name: string | symbol, listener: Listener): this;
		removeAllListeners(name?: string | symbol): this;
		/** Calls the listeners and returns whether there were any. An unhandled "error" event is thrown. */
		emit(name: string | symbol, ...args: any[]): boolean;
		listeners(name: string | symbol): Listener[];
		rawListeners(name: string | symbol): Listener[];
		listenerCount(name: string | symbol): number;
		eventNames(): (string | symbol)[];
		setMaxListeners(n: number): this;
		getMaxListeners(): number;
	}
	export default EventEmitter;
	export { EventEmitter };
	export const once: typeof EventEmitter.once;
}
declare module "node:events" {
	export * from "events";
	export { default } from "events";
}

declare module "assert" {
	type Message = string | Error;
	type Expected = string | RegExp | (new (...args: any[]) => Error) | ((error: any) => boolean) | object;
	class AssertionError extends Error {
		constructor(options: { message?: string; actual?: unknown; expected?: unknown; operator?: string });
		readonly actual: unknown;
		readonly expected: unknown;
		readonly operator: string;
		readonly code: "ERR_ASSERTION";
	}
	interface Assert {
		(value: unknown, message?: Message): asserts value;
		AssertionError: typeof AssertionError;
		ok(value: unknown, message?: Message): asserts value;
		fail(message?: Message): never;
		equal(actual: unknown, expected: unknown, message?: Message): void;
		notEqual(actual: unknown, expected: unknown, message?: Message): void;
		strictEqual<T>(actual: unknown, expected: T, message?: Message): asserts actual is T;
		notStrictEqual(actual: unknown, expected: unknown, message?: Message): void;
		deepEqual(actual: unknown, expected: unknown, message?: Message): void;
		deepStrictEqual<T>(actual: unknown, expected: T, message?: Message): asserts actual is T;
		notDeepStrictEqual(actual: unknown, expected: unknown, message?: Message): void;
		match(text: string, pattern: RegExp, message?: Message): void;
		throws(fn: () => unknown, expected?: Expected, message?: Message): void;
		doesNotThrow(fn: () => unknown): void;
		rejects(promise: Promise<unknown> | (() => Promise<unknown>), expected?: Expected, message?: Message): Promise<void>;
		/** Strict mode: equal and deepEqual use strict comparison. */
		strict: Assert;
	}
	const assert: Assert;
	export default assert;
	export { AssertionError };
	export const ok: Assert["ok"], fail: Assert["fail"], equal: Assert["equal"], notEqual: Assert["notEqual"];
	export const strictEqual: Assert["strictEqual"], notStrictEqual: Assert["notStrictEqual"], deepEqual: Assert["deepEqual"];
	export const deepStrictEqual: Assert["deepStrictEqual"], notDeepStrictEqual: Assert["notDeepStrictEqual"], match: Assert["match"];
	export const throws: Assert["throws"], doesNotThrow: Assert["doesNotThrow"], rejects: Assert["rejects"], strict: Assert;
}
declare module "node:assert" {
	export * from "assert";
	export { default } from "assert";
}

declare module "querystring" {
	type Query = Record<string, string | string[]>;
	interface Querystring {
		parse(text: string, separator?: string, equals?: string, options?: { maxKeys?: number; decodeURIComponent?: (text: string) => string }): Query;
		stringify(query: object, separator?: string, equals?: string, options?: { encodeURIComponent?: (text: string) => string }): string;
		escape(text: string): string;
		unescape(text: string): string;
		decode: Querystring["parse"];
		encode: Querystring["stringify"];
	}
	const querystring: Querystring;
	export default querystring;
	export const parse: Querystring["parse"], stringify: Querystring["stringify"], escape: Querystring["escape"];
	export const unescape: Querystring["unescape"], decode: Querystring["parse"], encode: Querystring["stringify"];
}
declare module "node:querystring" {
	export * from "querystring";
	export { default } from "querystring";
}

declare module "string_decoder" {
	/** Decodes chunks of bytes to strings without splitting characters. */
	export class StringDecoder {
		constructor(encoding?: string);
		readonly encoding: string;
		write(chunk: Uint8Array | string): string;
		end(chunk?: Uint8Array | string): string;
	}
	const all: { StringDecoder: typeof StringDecoder };
	export default all;
}
declare module "node:string_decoder" {
	export * from "string_decoder";
	export { default } from "string_decoder";
}

declare module "crypto" {
	type Data = string | ArrayBuffer | ArrayBufferView;
	interface Hash {
		update(data: Data, encoding?: string): this;
		digest(): Buffer;
		digest(encoding: string): string;
	}
	type KeyEncoding = "spki" | "pkcs8" | "pkcs1" | "sec1";
	/** A secret, or a key of type RSA, P-256, P-384, P-521 or Ed25519. */
	class KeyObject {
		private constructor();
		readonly type: "secret" | "public" | "private";
		/** Undefined for an asymmetric key. */
		readonly symmetricKeySize: number;
		readonly asymmetricKeyType?: "rsa" | "ec" | "ed25519";
		readonly asymmetricKeyDetails?: { modulusLength?: number; publicExponent?: bigint; namedCurve?: string };
		export(options?: { format: "der"; type: KeyEncoding }): Buffer;
		export(options: { format: "pem"; type: KeyEncoding }): string;
		export(options: { format: "jwk" }): JsonWebKey;
	}
	interface KeyOptions {
		key: Data | KeyObject | JsonWebKey;
		format?: "pem" | "der" | "jwk";
		type?: KeyEncoding;
		encoding?: string;
		padding?: number;
		saltLength?: number;
		dsaEncoding?: "der" | "ieee-p1363";
	}
	/** Text and bytes are an unencrypted key or a certificate, in PEM format. */
	type KeyInput = Data | KeyObject | KeyOptions;
	interface SignedData {
		update(data: Data, encoding?: string): this;
		write(data: Data, encoding?: string): boolean;
		end(data?: Data, encoding?: string): this;
	}
	interface Sign extends SignedData {
		sign(key: KeyInput): Buffer;
		sign(key: KeyInput, encoding: string): string;
	}
	interface Verify extends SignedData {
		verify(key: KeyInput, signature: Data, encoding?: string): boolean;
	}
	/** N * r * p is at most 1,048,576. The defaults are 16384, 8 and 1, and a maxmem of 32 MiB. */
	interface ScryptOptions { N?: number; r?: number; p?: number; cost?: number; blockSize?: number; parallelization?: number; maxmem?: number }
	interface NodeCrypto {
		KeyObject: typeof KeyObject;
		createHash(algorithm: string): Hash;
		createHmac(algorithm: string, key: Data | KeyObject): Hash;
		createSecretKey(key: Data, encoding?: string): KeyObject;
		createPrivateKey(key: KeyInput): KeyObject;
		createPublicKey(key: KeyInput): KeyObject;
		createSign(algorithm: string): Sign;
		createVerify(algorithm: string): Verify;
		/** The algorithm is a hash, such as "sha256", or null for Ed25519. */
		sign(algorithm: string | null | undefined, data: Data, key: KeyInput): Buffer;
		sign(algorithm: string | null | undefined, data: Data, key: KeyInput, callback: (error: null, signature: Buffer) => void): void;
		verify(algorithm: string | null | undefined, data: Data, key: KeyInput, signature: ArrayBuffer | ArrayBufferView): boolean;
		verify(algorithm: string | null | undefined, data: Data, key: KeyInput, signature: ArrayBuffer | ArrayBufferView, callback: (error: null, valid: boolean) => void): void;
		readonly constants: Record<"RSA_PKCS1_PADDING" | "RSA_PKCS1_PSS_PADDING" | "RSA_PSS_SALTLEN_DIGEST" | "RSA_PSS_SALTLEN_MAX_SIGN" | "RSA_PSS_SALTLEN_AUTO", number>;
		getHashes(): string[];
		getRandomValues: Crypto["getRandomValues"];
		randomBytes(size: number): Buffer;
		randomBytes(size: number, callback: (error: null, bytes: Buffer) => void): void;
		randomInt(max: number): number;
		randomInt(min: number, max: number): number;
		randomUUID(): string;
		scrypt(password: Data, salt: Data, keylen: number, callback: (error: Error | null, key: Buffer) => void): void;
		scrypt(password: Data, salt: Data, keylen: number, options: ScryptOptions, callback: (error: Error | null, key: Buffer) => void): void;
		scryptSync(password: Data, salt: Data, keylen: number, options?: ScryptOptions): Buffer;
		readonly subtle: SubtleCrypto;
		timingSafeEqual(a: ArrayBuffer | ArrayBufferView, b: ArrayBuffer | ArrayBufferView): boolean;
		readonly webcrypto: Crypto;
	}
	const crypto: NodeCrypto;
	export default crypto;
	export { KeyObject };
	export const createHash: NodeCrypto["createHash"], createHmac: NodeCrypto["createHmac"], createSecretKey: NodeCrypto["createSecretKey"];
	export const createPrivateKey: NodeCrypto["createPrivateKey"], createPublicKey: NodeCrypto["createPublicKey"], getHashes: NodeCrypto["getHashes"];
	export const getRandomValues: NodeCrypto["getRandomValues"], randomBytes: NodeCrypto["randomBytes"], randomInt: NodeCrypto["randomInt"];
	export const createSign: NodeCrypto["createSign"], createVerify: NodeCrypto["createVerify"];
	export const sign: NodeCrypto["sign"], verify: NodeCrypto["verify"], constants: NodeCrypto["constants"];
	export const scrypt: NodeCrypto["scrypt"], scryptSync: NodeCrypto["scryptSync"];
	export const randomUUID: NodeCrypto["randomUUID"], subtle: SubtleCrypto, timingSafeEqual: NodeCrypto["timingSafeEqual"], webcrypto: Crypto;
}
declare module "node:crypto" {
	export * from "crypto";
	export { default } from "crypto";
}

declare module "stream/web" {
	const ReadableStream_: typeof globalThis.ReadableStream;
	type ReadableStream_<T = any> = globalThis.ReadableStream<T>;
	const ReadableStreamDefaultReader_: typeof globalThis.ReadableStreamDefaultReader;
	type ReadableStreamDefaultReader_<T = any> = globalThis.ReadableStreamDefaultReader<T>;
	const WritableStream_: typeof globalThis.WritableStream;
	type WritableStream_<T = any> = globalThis.WritableStream<T>;
	const WritableStreamDefaultWriter_: typeof globalThis.WritableStreamDefaultWriter;
	type WritableStreamDefaultWriter_<T = any> = globalThis.WritableStreamDefaultWriter<T>;
	const ReadableStreamDefaultController_: typeof globalThis.ReadableStreamDefaultController;
	const WritableStreamDefaultController_: typeof globalThis.WritableStreamDefaultController;
	const TransformStreamDefaultController_: typeof globalThis.TransformStreamDefaultController;
	const TransformStream_: typeof globalThis.TransformStream;
	type TransformStream_<I = any, O = any> = globalThis.TransformStream<I, O>;
	const TextEncoderStream_: typeof globalThis.TextEncoderStream;
	const TextDecoderStream_: typeof globalThis.TextDecoderStream;
	const CompressionStream_: typeof globalThis.CompressionStream;
	const DecompressionStream_: typeof globalThis.DecompressionStream;
	const CountQueuingStrategy_: typeof globalThis.CountQueuingStrategy;
	const ByteLengthQueuingStrategy_: typeof globalThis.ByteLengthQueuingStrategy;
	export {
		ReadableStream_ as ReadableStream,
		ReadableStreamDefaultReader_ as ReadableStreamDefaultReader,
		WritableStream_ as WritableStream,
		WritableStreamDefaultWriter_ as WritableStreamDefaultWriter,
		ReadableStreamDefaultController_ as ReadableStreamDefaultController,
		WritableStreamDefaultController_ as WritableStreamDefaultController,
		TransformStreamDefaultController_ as TransformStreamDefaultController,
		TransformStream_ as TransformStream,
		TextEncoderStream_ as TextEncoderStream,
		TextDecoderStream_ as TextDecoderStream,
		CompressionStream_ as CompressionStream,
		DecompressionStream_ as DecompressionStream,
		CountQueuingStrategy_ as CountQueuingStrategy,
		ByteLengthQueuingStrategy_ as ByteLengthQueuingStrategy,
	};
}
declare module "node:stream/web" {
	export * from "stream/web";
}
