declare namespace DGate {
	/** Types accepted as a body. */
	type Bytes = string | ArrayBuffer | ArrayBufferView;

	/**
	 * Custom properties on ctx, its request or its response. They last for the request and are passed as JSON
	 * between hooks, including those of other modules. Declare them so that a misspelled name is a type error.
	 *
	 * @example
	 * declare global { namespace DGate { interface Properties { user?: string } } }
	 */
	interface Properties {}

	/** Has the member 2027 if the modules have that edition. `dgate-cli types` adds it by default. */
	interface Edition {}

	/** The first type with edition 2027, and otherwise the second. */
	type ByEdition<Standard, Older> = 2027 extends keyof Edition ? Standard : Older;

	/** The argument of the scheduled hook. */
	interface ScheduledEvent {
		/** The module's cron schedule. */
		readonly cron: string;
		/** When the run was due, in milliseconds since 1970. */
		readonly scheduledTime: number;
		/** Does nothing, because a failed run is never retried. For Cloudflare Workers. */
		noRetry(): void;
	}

	/** The argument of a hook: the request, its response, and the route that matched. */
	interface Context extends Properties {
		/**
		 * Lets a promise settle after the hook returns, within the hook's timeout. The request and the
		 * other members of ctx are no longer available by then.
		 */
		waitUntil(promise: any): void;
		/** The request ID, which logs have as `uuid`. It is the only property that JSON.stringify includes. */
		readonly id: string;
		/** Returns the request. Its fields can also be read and set directly, as in ctx.request.method. */
		readonly request: (() => IncomingRequest) & RequestFields & FetchRequest;
		/** The script's own response; null in responseModifier, which uses upstream(). */
		response(): OutgoingResponse;
		/** The upstream response in responseModifier, null in other hooks. */
		upstream(): Upstream;
		/** The query parameters, the same object as request().query. */
		query(): Query;
		/** The service of the route, or the one that fetchUpstream has chosen, or null. */
		service(): Named<Service> & ServiceTargets | null;
		/** The route, or null where there is none. */
		route(): Named<Route>;
		/** The namespace, or null where there is none. */
		namespace(): Named<Namespace>;
		/** A parameter of the route's path, unescaped; "*" is what the wildcard matched. "" if there is none. */
		pathParam(name: string): string;
		/** All parameters of the route's path. */
		pathParams(): Record<string, string>;
		/** All parameters of the route's path. */
		readonly params: Record<string, string>;
		/** The consumer authenticated by the key-auth policy, or null. */
		readonly consumer: Consumer | null;
		/** The module's options in the route's `use` list, or an empty object. */
		options: any;
		/** The claims verified by an earlier `jwt`, `oidc` or `authenticate` policy. */
		claims?: Claims;
		/** A value stored with set during this request, or null. */
		get(key: string): any;
		/**
		 * Stores a copy of a value for later hooks of this request, including those of other modules: a
		 * primitive, plain object, array, Date, ArrayBuffer or typed array. Throws for an object that contains
		 * what JSON cannot hold, such as a Map or bytes.
		 */
		set(key: string, value: any): void;

		/** The first value of a query parameter, or null. */
		queryParam(name: string): string | null;
		/** Short for response().status. */
		status(code: number | string): OutgoingResponse;
		/** Short for response().status. */
		setStatus(code: number | string): OutgoingResponse;
		/** Sets a response header. */
		setHeader(name: string, value: any): void;
		/** Short for response().json. */
		json(value: any): OutgoingResponse;
		/** Short for response().send. */
		send(body?: Bytes): OutgoingResponse;
		/** Short for response().send. */
		write(body?: Bytes): OutgoingResponse;
		/** Short for response().redirect. */
		redirect(url: string, status?: number): void;

	}

	/** A user whom the hook `authenticate` has verified. Its properties become the claims of the request. */
	interface Identity {
		/** The user's ID. It must not be empty, and no two users of the module may share it. */
		sub: string | number;
		/** Selects a limit from the `plans` of `rate-limit`. */
		plan?: string;
		[claim: string]: any;
	}

	/** The claims of a JSON Web Token. */
	interface Claims {
		/** Issuer. */
		iss?: string;
		/** Subject: the user ID. */
		sub?: string;
		/** Audience. */
		aud?: string | string[];
		/** Expiration time, in Unix seconds. */
		exp?: number;
		/** Not-before time, in Unix seconds. */
		nbf?: number;
		/** Issue time, in Unix seconds. */
		iat?: number;
		/** The id of the token. */
		jti?: string;
		/** Any other claim. */
		[claim: string]: any;
	}

	/** The ctx passed to a default export's fetch method. */
	interface WorkerContext extends Context {
		/** If the Worker then throws before it reads the body, the request goes to the route's service, if any. */
		passThroughOnException(): void;
	}

	/** A Worker-style default export, equivalent to requestHandler. */
	interface Worker<Env = Record<string, string>> {
		/** Handles a request. env contains the environment variables that the server allows, and the namespace's secrets. */
		fetch(request: Request, env: Env, ctx: WorkerContext): MaybePromise<Response>;
		/** Runs the job of a module that has a schedule. */
		scheduled?(controller: ScheduledEvent, env: Env, ctx: Pick<WorkerContext, "waitUntil">): MaybePromise<void>;
	}

	/** A read-only service, route or namespace with every field set. */
	type Named<Kind> = Readonly<Required<Kind>> & {
		/** The name. */
		getName(): string;
	};

	/** What a load balancer needs of a service. */
	interface ServiceTargets {
		/**
		 * The URLs of the current upstreams, healthy or not, from urls, discovery or instances. Return some of them from
		 * fetchUpstream, best first. The array is frozen, so use toSorted or filter. It is the same one until they change.
		 */
		targets(): readonly string[];
	}

	/** The client's request. Changes to it are sent to the upstream. */
	interface IncomingRequest extends RequestFields, Omit<FetchRequest, keyof Properties>, Properties {}

	/** The body methods of the Fetch API. Unlike there, the body can be read again, and is still passed on. */
	interface FetchBody {
		/** The body as JSON, like readJson. */
		json<T = any>(): Promise<T>;
		/** The body as text. It is decoded as UTF-8, whatever its charset. */
		text(): Promise<string>;
		/** The fields and files of a multipart or URL-encoded form. Rejects with a TypeError for any other body. */
		formData(): Promise<FormData>;
		/** The whole body, like readBody. */
		arrayBuffer(): Promise<ArrayBuffer>;
	}

	/** What a request has in common with a Request. A custom property takes precedence over a method. */
	interface FetchRequest extends FetchBody {
		/** The absolute URL, with the client's Host. To change it, set path, query or host. */
		readonly url: string;
	}

	/** The fields of a request. */
	interface RequestFields {
		/** The method, in upper case. Can be set, to anything but CONNECT. */
		method: string;
		/** The path, percent-decoded. Can be set, also decoded; it must begin with / and have no query. */
		path: string;
		/** The headers. With edition 2027, they include host. */
		readonly headers: ByEdition<Headers, HeaderView>;
		/** The query parameters. Can be set to a string, an object or URLSearchParams. */
		get query(): Query;
		set query(value: Query | URLSearchParams | Record<string, any> | string | null);
		/** The host, with the port if the client has sent one. Can be set; the upstream then gets that one. */
		host: string;
		/** The IP address of the client, as trusted proxies report it. */
		readonly remoteAddress: string;
		/** The protocol, such as "HTTP/1.1". */
		readonly proto: string;
		/** The length of the body in bytes, -1 if it is not known. */
		readonly contentLength: number;
		/** The client's TLS connection; undefined without TLS. Omitted by JSON.stringify. */
		readonly tls?: RequestTLS;
		/** The body as text. Can be set. */
		body: any;
		/** The whole body. It can be read again and is still proxied. Throws if it exceeds the body limit. */
		readBody(): ArrayBuffer;
		/** The body as JSON. Numbers that the script does not change, such as 64-bit ids, keep their digits when they are written again. */
		readJson(): any;
		/** Replaces the body. A form also sets Content-Type: FormData is multipart, and URLSearchParams is URL-encoded. */
		writeBody(body: Bytes | FormData | URLSearchParams): void;
		/** Replaces the body with JSON and sets Content-Type. */
		writeJson(value: any): void;
	}

	/** The TLS connection of a client. */
	interface RequestTLS {
		/** The version, "tls1.2" or "tls1.3". */
		readonly version: string;
		/** The cipher suite, such as "TLS_AES_128_GCM_SHA256". */
		readonly cipher: string;
		/** The server name (SNI) sent by the client, or "". */
		readonly sni: string;
		/** The negotiated protocol (ALPN): "http/1.1", "h2", "h3", or "". */
		readonly proto: string;
		/** The certificate of the client, if it has one and it was verified; otherwise null. */
		readonly client: ClientCertificate | null;
	}

	/** A client certificate verified against a CA that the site trusts (mutual TLS). */
	interface ClientCertificate {
		/** The subject, such as "CN=alice,O=example". With several CNs, it equals `subjectDN`. */
		readonly subject: string;
		/** The whole subject in the form of RFC 4514, such as "CN=alice,CN=Users,DC=example". It may be empty. */
		readonly subjectDN: string;
		/** The issuer, in the format of `subject`. */
		readonly issuer: string;
		/** Subject alternative names: DNS names, email addresses, IP addresses and URIs. */
		readonly sans: string[];
		/** The SHA-256 of the certificate, as hexadecimal digits. */
		readonly fingerprint: string;
		/** The serial number, as hexadecimal digits. */
		readonly serial: string;
	}

	/** The script's own response. Once it is sent, the upstream is not called. */
	interface OutgoingResponse extends Properties {
		/** The headers; mutable until they are sent. */
		readonly headers: ByEdition<Headers, HeaderView>;
		/** Whether the headers have been sent. */
		readonly headersSent: boolean;
		/** The status, from 200 to 599. Can be set until the headers are sent. */
		statusCode: number;
		/** Custom values that last for the request, passed as JSON between hooks. */
		locals: Record<string, any>;
		/** Sets the status, from 200 to 599. */
		status(code: number | string): this;
		/** Sends text or bytes; may be called again. */
		send(body?: Bytes): this;
		/** The same as send. */
		end(body?: Bytes): this;
		/** Sends JSON, of type application/json. */
		json(value: any): this;
		/** Sets a cookie. */
		cookie(name: string, value: any, options?: CookieOptions): this;
		/** A cookie of the request, or null. */
		getCookie(name: string): Cookie | null;
		/** The cookies of the request. */
		getCookies(): Cookie[];
		/** Sets the Location header. */
		location(url: string): this;
		/** Redirects with the given status, a previously set 3xx status, or 307. Relative URLs are resolved. */
		redirect(url: string, status?: number): void;
		redirect(status: number, url: string): void;
		/** Redirects with 301. */
		redirectPermanent(url: string): void;
	}

	/** The upstream response, in responseModifier. */
	interface Upstream extends FetchBody {
		/** The headers. */
		readonly headers: ByEdition<Headers, HeaderView>;
		/** The status, from 200 to 599. Can be set. */
		statusCode: number;
		/** Whether the status is from 200 to 299. */
		readonly ok: boolean;
		/** The status and its text, such as "200 OK". */
		readonly statusText: string;
		/** The trailers that have been announced. */
		readonly trailer: ByEdition<Headers, HeaderView>;
		/** The protocol, such as "HTTP/1.1". */
		readonly protocol: string;
		/** Whether the body was transparently decompressed. */
		readonly uncompressed: boolean;
		/** The length of the body in bytes, -1 if it is not known. */
		readonly contentLength: number;
		/** The transfer encodings, for example ["chunked"]. */
		readonly transferEncoding: string[];
		/** The body as text, not a stream. Can be set. To read it, use `await upstream.text()`: in a step of `use`, this property throws before that. */
		body: any;
		/** The whole body, decompressed. It can be read again and is still sent to the client. If the module exports `bodies`, such as `["text/html"]`, other media types throw. */
		readBody(): Promise<ArrayBuffer>;
		/** The body as JSON; {} if there is no body, as in a 204. Numbers that the script does not change, such as 64-bit ids, keep their digits when they are written again. */
		readJson(): Promise<any>;
		/** Replaces the body. A form also sets Content-Type: FormData is multipart, and URLSearchParams is URL-encoded. */
		writeBody(body: Bytes | FormData | URLSearchParams): this;
		/** Replaces the body with JSON and sets Content-Type. */
		writeJson(value: any): this;
		/** The status, from 200 to 599. Can be set. Without edition 2027, calling `status(code)` sets it too. */
		get status(): ByEdition<number, number & ((code: number | string) => this)>;
		set status(code: number);
		/** Turns the response into a redirect with the given status, a previously set one, or 307. */
		redirect(url: string, status?: number): void;
		redirect(status: number, url: string): void;
		/** Turns the response into a 301 redirect. */
		redirectPermanent(url: string): void;
		/** The query parameters of the upstream request. */
		query(): Query;
		/** The cookies that the upstream sets. */
		cookie(): Cookie[];
	}

	/** Query parameters, in order. Each is also a property holding its first value. Unlike URLSearchParams, it has no size or sort. */
	interface Query extends Iterable<[string, string]> {
		/** The first value. If there is none, null with edition 2027, and otherwise "". */
		get(name: string): ByEdition<string | null, string>;
		/** All values. */
		getAll(name: string): string[];
		/** The values of one parameter, or of all. */
		values(name?: string): string[];
		/** Replaces all values with one. */
		set(name: string, value: any): void;
		/** Adds a value. */
		add(name: string, value: any): void;
		/** Adds a value. */
		append(name: string, value: any): void;
		/** Removes all values. */
		del(name: string): void;
		/** Removes all values. */
		delete(name: string): void;
		/** Whether there is a value. */
		has(name: string): boolean;
		/** The distinct names. */
		keys(): string[];
		/** Names and values. */
		entries(): [string, string][];
		/** Calls a function for each value. */
		forEach(callback: (value: string, name: string, query: Query) => void, thisArg?: any): void;
		/** The query string, sorted by name. */
		encode(): string;
		/** The query string, in its current order. */
		toString(): string;
		/** The names with their first values. */
		toJSON(): Record<string, string>;
		/** The first value of a parameter. */
		[name: string]: any;
	}

	/** The headers of hooks without edition 2027, case-insensitive. Each is also a property holding its joined values. */
	interface HeaderView extends Iterable<[string, string]> {
		/** The first value, "" if there is none. */
		get(name: string): string;
		/** Replaces all values with one. */
		set(name: string, value: any): void;
		/** Adds a value. */
		add(name: string, value: any): void;
		/** Adds a value. */
		append(name: string, value: any): void;
		/** Removes the header. */
		del(name: string): void;
		/** Removes the header. */
		delete(name: string): void;
		/** Whether there is a value. */
		has(name: string): boolean;
		/** The values of a header, or of all. */
		values(name?: string): string[];
		/** The names, sorted, and capitalized as in X-Request-Id. So are those of entries, forEach and loops. */
		keys(): string[];
		/** Name-value pairs; repeated headers are joined, except for Set-Cookie. */
		entries(): [string, string][];
		/** Calls a function for each of the entries. */
		forEach(callback: (value: string, name: string, headers: HeaderView) => void, thisArg?: any): void;
		/** An independent copy. */
		clone(): HeaderView;
		/** The values of Set-Cookie. */
		getSetCookie(): string[];
		/** The values of a header, joined. */
		[name: string]: any;
	}

	/** Options of response().cookie. */
	interface CookieOptions {
		domain?: string;
		path?: string;
		/** Seconds; 0 or less removes the cookie. */
		maxAge?: number;
		/** Expiry: a Date, a date string, or milliseconds since 1970. */
		expires?: Date | string | number;
		secure?: boolean;
		httpOnly?: boolean;
		partitioned?: boolean;
		/** "lax", "strict" or "none", case-insensitive; true means strict. */
		sameSite?: string | boolean;
	}

	/** A cookie of a request or of an upstream response. */
	interface Cookie {
		name: string;
		value: string;
		path: string;
		domain: string;
		/** Seconds; 0 if there is none, -1 for one that is to be removed. */
		maxAge: number;
		secure: boolean;
		httpOnly: boolean;
		/** "lax", "strict", "none" or "". */
		sameSite: string;
		expires: Date | null;
	}

	/** The type of clientMessage and upstreamMessage. Returning a value is an error. */
	type MessageHook = (ctx: MessageContext, message: Message) => MaybePromise<void>;

	/** The ctx of a message hook. Its request is the handshake, and is read-only. set and get last for the connection. */
	interface MessageContext extends Omit<Context, "socket" | "response" | "status" | "setStatus" | "json" | "send" | "write" | "redirect" | "setHeader"> {
		/** The connection to the client. */
		socket(): Socket;
		/** Null, because the response has been sent. */
		response(): null;
	}

	/** A whole WebSocket message. It is forwarded as the hook leaves it. */
	interface Message {
		/** A string for a text message, and an ArrayBuffer for a binary one. */
		get data(): string | ArrayBuffer;
		set data(value: string | ArrayBuffer | ArrayBufferView);
		/** Parses the data. Unless the hook catches the error, invalid JSON from a client closes the connection with 1007. */
		readJson<T = any>(): T;
		/** Replaces the data with JSON. The message stays text or binary. */
		writeJson(value: unknown): void;
		/** Keeps the message from being forwarded. */
		drop(): void;
	}

	/** The client's WebSocket. Its methods take effect when the hook has ended without an error. */
	interface Socket {
		/** The subprotocol that the upstream has selected, or "". */
		readonly protocol: string;
		/** Sends a message to the client. */
		send(data: string | ArrayBuffer | ArrayBufferView): void;
		/** Drops the message and closes the connection. The default code is 1000, and the reason has at most 123 bytes. */
		close(code?: number, reason?: string): void;
		/** Closes the connection with 1008 at that time. It replaces the step's earlier deadline, such as close_after. */
		closeAt(date: Date): void;
	}
}
