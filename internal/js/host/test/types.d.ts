declare module "dgate/test" {
	/** Defines a test, which passes unless the function throws or rejects. Test files are named *.test.ts. */
	export const test: Test<unknown>;

	/** Groups tests and scopes beforeEach and afterEach to them. */
	export const describe: Test<void>;

	interface Test<R> extends Define<R> {
		/** Runs only the tests marked with only. */
		only: Define<R>;
		/** Skips this test. */
		skip: Define<R>;
	}

	interface Define<R> {
		(name: string, fn: () => R): void;
		/** Defines one per row, with the row's items as arguments. In the name, %s is the next argument and %# the row's index. */
		each<T extends readonly unknown[] | [unknown]>(rows: readonly T[]): (name: string, fn: (...row: T) => R) => void;
		/** Defines one per row of a template whose first line names the columns. In the name, $column is a value. */
		each(table: TemplateStringsArray, ...values: unknown[]): (name: string, fn: (row: any) => R) => void;
		/** Defines one per value. In the name, %s is the value and $key one of its properties. */
		each<T>(values: readonly T[]): (name: string, fn: (value: T) => R) => void;
	}

	/** Runs before each test of the file or group. */
	export function beforeEach(fn: () => unknown): void;
	/** Runs after each test of the file or group, even a failed one. */
	export function afterEach(fn: () => unknown): void;

	/**
	 * Creates a complete in-memory gateway without network access.
	 *
	 * @param resources resource files, relative to the test file, or their contents as objects
	 *
	 * @example
	 * const gw = gateway("resources.yaml", { upstreams: { users: (request) => Response.json({ name: "ada" }) } });
	 * const response = await gw.fetch("/users/1");
	 */
	export function gateway(resources: Resources | Resources[], options?: GatewayOptions): Gateway;

	/** The path of a resource file, or its contents, such as { routes: [{ name: "hello", … }] }. */
	export type Resources = string | { edition?: 2026 | 2027; [kind: string]: object[] | number | undefined };

	export interface GatewayOptions {
		/** Fakes for services and other hosts. The gateway can reach nothing else. */
		upstreams?: Upstreams;
		/** Environment variables for process.env in modules and {env.NAME} in resource files. Default: none. */
		env?: Record<string, string>;
	}

	/** Handlers keyed by service name, or by a host such as "api.example.com" or "localhost:8080". Response.error() simulates a connection failure. */
	export type Upstreams = Record<string, (request: Request) => Response | Promise<Response>>;

	export interface Gateway {
		/**
		 * Sends a client request to a path, or to a URL whose host matches a domain. Redirects are not followed.
		 * The X-Forwarded-For header sets the client's address.
		 * A domain with clientCA takes clientCertificate for verified. It needs an https:// URL.
		 */
		fetch(input: string | URL | Request, init?: RequestInit & { clientCertificate?: Partial<DGate.ClientCertificate> }): Promise<Response>;
		/**
		 * Opens a WebSocket to a path or URL, and returns both of its ends until the test is over. The upstream needs no fake,
		 * and selects the first of the protocols. Rejects with the status if the handshake is refused.
		 */
		connect(input: string | URL, init?: { headers?: RequestInit["headers"]; protocols?: string | string[] }): Promise<{ client: SocketEnd; upstream: SocketEnd }>;
		/** The fake upstreams from the options. A test can change them. */
		upstreams: Upstreams;
		/** The gateway's document store, with the API of dgate/state. */
		state: typeof import("dgate/state");
		/** Creates or replaces resources. */
		apply(resources: Resources | Resources[]): Promise<void>;
		/** Runs a module's `scheduled` hook, and rejects if it fails. */
		runScheduled(module: string): Promise<void>;
	}

	/** The client or the upstream of a WebSocket. */
	export interface SocketEnd {
		/** Sends a text or binary message. */
		send(data: string | ArrayBuffer | ArrayBufferView): void;
		/** Waits for the next message. Rejects if the connection closes first. */
		receive(): Promise<string | ArrayBuffer>;
		/** Closes the connection, by default with 1000. */
		close(code?: number, reason?: string): void;
		/** The close frame that this end receives. The code is 1006 if there is none. */
		readonly closed: Promise<{ code: number; reason: string }>;
	}

	/** The clock used by modules and for the expiry of tokens, keys, caches and rate limits. Reset to real time for each test. */
	export const clock: {
		/** Sets the clock, which keeps running. */
		set(time: Date | string | number): void;
		/** Advances the clock by a number of seconds, or a duration such as "1h30m". */
		advance(duration: number | string): void;
	};

	/** Makes an assertion, with Jest- and Vitest-style matchers. */
	export function expect<T>(actual: T): Matchers<void> & {
		not: Matchers<void>;
		/** Matches the resolved value of a promise. */
		resolves: Matchers<Promise<void>> & { not: Matchers<Promise<void>> };
		/** Matches the rejection reason of a promise. */
		rejects: Matchers<Promise<void>> & { not: Matchers<Promise<void>> };
	};

	/** Asymmetric matchers, which stand for values in toEqual, toMatchObject and the other deep comparisons. */
	export namespace expect {
		/** Any instance of a class, or any primitive of a type such as Number. */
		function any(type: Function): any;
		/** Any value but null and undefined. */
		function anything(): any;
		/** An object that has at least these properties. */
		function objectContaining(properties: object): any;
		/** An array that has at least these items, in any order. */
		function arrayContaining(items: readonly unknown[]): any;
		/** A string that contains a substring. */
		function stringContaining(substring: string): any;
		/** A string that matches a regular expression. */
		function stringMatching(pattern: string | RegExp): any;
		/** The opposites of these matchers. */
		const not: Pick<typeof expect, "objectContaining" | "arrayContaining" | "stringContaining" | "stringMatching">;
	}

	export interface Matchers<R> {
		/** The same value, compared with Object.is. */
		toBe(expected: unknown): R;
		/** Deep equality, ignoring undefined properties. */
		toEqual(expected: unknown): R;
		/** Deep equality, including classes. */
		toStrictEqual(expected: unknown): R;
		/** An object that has at least these properties. */
		toMatchObject(expected: object): R;
		/** A string that contains a substring or matches a pattern. */
		toMatch(expected: string | RegExp): R;
		/** A string that contains a substring, or an array that contains an item. */
		toContain(item: unknown): R;
		/** An array that contains a deeply equal item. */
		toContainEqual(item: unknown): R;
		toHaveLength(length: number): R;
		toHaveProperty(path: string | string[], value?: unknown): R;
		/** A function that throws, optionally matching a message substring, a pattern or an error class. */
		toThrow(expected?: string | RegExp | Error | (new (...args: any[]) => Error)): R;
		toBeTruthy(): R;
		toBeFalsy(): R;
		toBeNull(): R;
		toBeUndefined(): R;
		toBeDefined(): R;
		toBeNaN(): R;
		toBeInstanceOf(expected: Function): R;
		toBeGreaterThan(expected: number): R;
		toBeGreaterThanOrEqual(expected: number): R;
		toBeLessThan(expected: number): R;
		toBeLessThanOrEqual(expected: number): R;
		toBeCloseTo(expected: number, digits?: number): R;
	}
}
