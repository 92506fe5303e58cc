/** Types accepted as a body. Stream chunks are bytes or strings. */
type BodyInit = string | ArrayBuffer | ArrayBufferView | Blob | FormData | URLSearchParams | ReadableStream | number | boolean;

/** Body methods shared by Request and Response. A body can be read once. */
interface Body {
	readonly headers: Headers;
	/** The body as a stream, null if there is none. */
	readonly body: ReadableStream<Uint8Array> | null;
	readonly bodyUsed: boolean;
	/** Reads the whole body. Rejects if it exceeds the `body` limit (10 MiB by default); streams have no limit. */
	text(): Promise<string>;
	json<T = any>(): Promise<T>;
	arrayBuffer(): Promise<ArrayBuffer>;
	blob(): Promise<Blob>;
	/** The fields of a form, sent as multipart/form-data or application/x-www-form-urlencoded. */
	formData(): Promise<FormData>;
	bytes(): Promise<Uint8Array>;
}

interface RequestInit {
	/** Default: GET. Only DELETE, GET, HEAD, OPTIONS, POST and PUT are case-insensitive; write PATCH in upper case. */
	method?: string;
	/** A Host header overrides the URL's host, unless it is the Host of the incoming request. */
	headers?: HeadersInit;
	body?: BodyInit | null;
	/** Redirect mode. Default: follow, up to 20 times; manual if the options are the incoming request. */
	redirect?: "follow" | "manual" | "error";
	/** The same as redirect. */
	redirects?: "follow" | "manual" | "error";
	/** Aborts the request, including reading the response. */
	signal?: AbortSignal | null;
	/** Timeout, including reading the response: milliseconds, or a duration such as "2s". */
	timeout?: number | string;
	/** Optional: stream bodies are always sent as they are produced. */
	duplex?: "half";
	[ignored: string]: any;
}

/** An outgoing request, or the incoming one passed to a default export's fetch method. */
interface Request extends Body {
	readonly method: string;
	readonly url: string;
	readonly redirect: "follow" | "manual" | "error";
	readonly signal: AbortSignal;
	/** Returns a copy. Both can be read; data is buffered until both have read it. */
	clone(): Request;
	/** Custom properties. */
	[property: string]: any;
}
declare var Request: { readonly prototype: Request; new (input: string | URL | Request, init?: RequestInit): Request };

interface ResponseInit {
	/** From 200 to 599. Default: 200. */
	status?: number;
	statusText?: string;
	headers?: HeadersInit;
}

/** An HTTP response, as resolved by fetch or returned from a hook. */
interface Response extends Body {
	readonly status: number;
	/** For a fetched response, includes the status code, as in "200 OK". */
	readonly statusText: string;
	/** Whether the status is from 200 to 299. */
	readonly ok: boolean;
	/** The final URL after redirects; "" for a response created by a script. */
	readonly url: string;
	readonly redirected: boolean;
	readonly type: "basic" | "default" | "error";
	/** The duration of the fetch, in seconds. */
	readonly _debug_time?: number;
	/** Returns a copy. Both can be read; data is buffered until both have read it. */
	clone(): Response;
	/** Custom properties. */
	[property: string]: any;
}
declare var Response: {
	readonly prototype: Response;
	/**
	 * @example
	 * return new Response("not here", { status: 404, headers: { "cache-control": "no-store" } });
	 */
	new (body?: BodyInit | null, init?: ResponseInit | Response): Response;
	/** A response with a JSON body. */
	json(value: any, init?: ResponseInit): Response;
	/** A redirect; the URL may be relative. Default status: 302. */
	redirect(url: string | URL, status?: number): Response;
	/** A network error, which cannot be sent to a client. */
	error(): Response;
};

/**
 * Sends a request. Resolves when the response headers arrive, whatever the status, and rejects on
 * a network error. Gzip is decoded. The request is canceled when the hook ends, unless the hook
 * returns its response.
 */
declare function fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>;

declare var navigator: {
	/** The default User-Agent of fetch. */
	readonly userAgent: string;
};

declare module "dgate/http" {
	export const fetch: typeof globalThis.fetch;

	const http: typeof import("dgate/http");
	export default http;
}
