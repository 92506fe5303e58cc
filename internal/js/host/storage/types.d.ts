declare module "dgate/storage" {
	/**
	 * Caches a copy of a value for the modules of this namespace. The cache is local to the node,
	 * holds 64 MiB in total and 8 MiB per value, and may evict a value at any time.
	 *
	 * @param id a non-empty string
	 * @param value any JSON value, or an ArrayBuffer or typed array. A Map, a Set or nested bytes are an error
	 */
	export function setCache(id: string, value: unknown, options?: CacheOptions | null): void;

	/** A copy of the cached value, or null. */
	export function getCache<T = any>(id: string): T | null;

	/**
	 * A copy of the cached value. If there is none, one caller on this node computes and caches it while the
	 * others wait. If compute throws, they get a copy of the error, and nothing is cached.
	 *
	 * The result is a copy as in {@link setCache}, whatever T says: a Date becomes a string.
	 *
	 * @param options ttl is in seconds, and may be a function of the computed value
	 */
	export function getOrSetCache<T>(
		id: string,
		compute: () => T | PromiseLike<T>,
		options?: { ttl?: number | null | ((value: T) => number); shared?: boolean } | null,
	): Promise<T>;

	/** Deletes a cached value and returns whether it existed. */
	export function deleteCache(id: string): boolean;

	export interface CacheOptions {
		/** Time to live, in seconds; may be fractional. Without it, the value does not expire. */
		ttl?: number | null;
		/**
		 * Declares the value as state of all versions of the module, such as a session or a counter. Both groups of
		 * a canary use it, and a revert or rollback keeps it. Default: false.
		 */
		shared?: boolean;
	}

	const storage: typeof import("dgate/storage");
	export default storage;
}
