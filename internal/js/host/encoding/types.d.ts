/** Decodes base64 to a binary string, one character per byte. */
declare function atob(base64: string): string;
/** Encodes a binary string (characters up to U+00FF) as base64. */
declare function btoa(text: string): string;

/** Encodes strings as UTF-8. */
interface TextEncoder {
	readonly encoding: "utf-8";
	encode(text?: string): Uint8Array;
	/** Writes as many whole characters as there is room for. */
	encodeInto(text: string, target: Uint8Array): { read: number; written: number };
}
declare var TextEncoder: { readonly prototype: TextEncoder; new (): TextEncoder };

/** Decodes bytes to strings. */
interface TextDecoder {
	readonly encoding: string;
	readonly fatal: boolean;
	readonly ignoreBOM: boolean;
	/** With stream, an incomplete trailing sequence is buffered for the next call. */
	decode(data?: ArrayBuffer | ArrayBufferView, options?: { stream?: boolean }): string;
}
declare var TextDecoder: {
	readonly prototype: TextDecoder;
	/** Takes any label of the Encoding standard, such as utf-8 (the default), utf-16le, latin1 or shift_jis. */
	new (encoding?: string, options?: { fatal?: boolean; ignoreBOM?: boolean }): TextDecoder;
};
