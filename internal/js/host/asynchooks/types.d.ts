declare module "async_hooks" {
	/** Holds a value, the store, across await, then and timers. A store is never visible to another hook call. */
	export class AsyncLocalStorage<T = any> {
		constructor(options?: { defaultValue?: T; name?: string });
		/** Returns a function that calls fn with the current stores. */
		static bind<F extends (...args: any[]) => any>(fn: F): F;
		/** Returns a function that calls its argument with the current stores. */
		static snapshot(): <R, A extends any[]>(fn: (...args: A) => R, ...args: A) => R;
		readonly name: string;
		/** The current store, or the default value. */
		getStore(): T | undefined;
		/** Calls fn. It and the asynchronous work that it starts see the store. */
		run<R, A extends any[]>(store: T, fn: (...args: A) => R, ...args: A): R;
		/** Calls fn without a store. */
		exit<R, A extends any[]>(fn: (...args: A) => R, ...args: A): R;
		/** Sets the store for the rest of the running code and the asynchronous work that it starts. */
		enterWith(store: T): void;
		/** Drops all existing stores of this storage. */
		disable(): void;
	}
	/** Remembers the stores that were current when it was created. */
	export class AsyncResource {
		constructor(type?: string);
		static bind<F extends (...args: any[]) => any>(fn: F, type?: string, thisArg?: unknown): F;
		bind<F extends (...args: any[]) => any>(fn: F, thisArg?: unknown): F;
		runInAsyncScope<R, A extends any[]>(fn: (...args: A) => R, thisArg?: unknown, ...args: A): R;
		emitDestroy(): this;
	}
}
declare module "node:async_hooks" {
	export * from "async_hooks";
}
