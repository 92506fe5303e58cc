/** The error thrown by dgate.fail. */
interface GoError extends Error {}
declare var GoError: { readonly prototype: GoError; new (message?: string): GoError; (message?: string): GoError };

declare module "dgate" {
	/** Throws a GoError. */
	export function fail(message?: string): never;
	/** Blocks the hook for a number of seconds, or a duration such as "200ms". Throws if the client disconnects. */
	export function sleep(time: number | string): void;
	/** A promise that is fulfilled after a number of seconds, or a duration such as "200ms". */
	export function asyncSleep(time: number | string): Promise<void>;
	/**
	 * Calls fn with 0, 1, 2, … up to count times and returns the first truthy result, or null.
	 * An exception from the last attempt is rethrown. If fn returns promises, so does retry.
	 */
	export function retry<T>(count: number, fn: (attempt: number) => Promise<T>): Promise<T | null>;
	export function retry<T>(count: number, fn: (attempt: number) => T): T | null;

	/** A service of the same namespace. */
	export interface ServiceClient {
		/**
		 * Sends a request to the service with its load balancing, retries, health checks, timeouts and TLS
		 * settings, but without its policies. The path must begin with /. A Request keeps its path and query.
		 * ctx.request() is sent with the route's path, host and prefix, as for a retry, but passes no later steps.
		 */
		fetch(input: string | Request | DGate.IncomingRequest, init?: RequestInit): Promise<Response>;
	}
	/**
	 * Returns a client for a service. The name is resolved on each fetch. Return the client from fetchUpstream to
	 * proxy the request to that service.
	 *
	 * @example
	 * const res = await service("orders").fetch("/orders/7");
	 */
	export function service(name: string): ServiceClient;

	const httpModule: typeof import("dgate/http");
	const cryptoModule: typeof import("dgate/crypto");
	const stateModule: typeof import("dgate/state");
	const secretModule: typeof import("dgate/secret");
	const jwtModule: typeof import("dgate/jwt");
	const limitModule: typeof import("dgate/limit");
	const storageModule: typeof import("dgate/storage");
	const utilModule: typeof import("dgate/util");
	const expModule: typeof import("dgate/exp");
	const xModule: typeof import("dgate/x");
	export {
		httpModule as http, cryptoModule as crypto, stateModule as state, secretModule as secret, jwtModule as jwt,
		limitModule as limit, storageModule as storage, utilModule as util, expModule as exp, xModule as x,
	};

	const dgate: typeof import("dgate");
	export default dgate;
}
/** Empty; kept for compatibility with the original DGate. */
declare module "dgate/exp" {
	const nothing: {};
	export default nothing;
}
/** Empty; kept for compatibility with the original DGate. */
declare module "dgate/x" {
	const nothing: {};
	export default nothing;
}
