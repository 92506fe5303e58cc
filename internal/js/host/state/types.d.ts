declare module "dgate/state" {
	/**
	 * Reads a document, or null if it does not exist. Reads are local and do not wait for other
	 * nodes; a node always sees its own writes, and those of other nodes about 30 ms later.
	 *
	 * Rejects with `collection not found: …` if the collection does not exist.
	 *
	 * @example
	 * const link = await getDocument<{ url: string }>(ctx.pathParam("id"), "links");
	 */
	export function getDocument<T = any>(id: string, collection: string, options?: ReadOptions | null): Promise<Document<T> | null>;

	/**
	 * Like {@link getDocument}, but sees every write that any node has acknowledged. It asks the
	 * cluster's leader, and rejects with code `no_leader` if there is none.
	 */
	export function getLatestDocument<T = any>(id: string, collection: string, options?: ReadOptions | null): Promise<Document<T> | null>;

	/**
	 * Like {@link getDocuments}, but selects by id. Paging with `after` skips no document, even if
	 * others are deleted meanwhile.
	 *
	 * @example
	 * const page = await listDocuments({ collection: "orders", prefix: "ada/", after: previous.at(-1)?.id });
	 */
	export function listDocuments<T = any>(query: DocumentRange): Promise<Document<T>[]>;

	/**
	 * Lists documents in a collection, in byte order of their ids. Their total size must not exceed
	 * the `body` limit (10 MiB by default).
	 */
	export function getDocuments<T = any>(query: DocumentQuery): Promise<Document<T>[]>;

	/**
	 * Creates or replaces a document. Resolves with the stored document once it is replicated and
	 * readable on this node. Await it: a write that the hook does not wait for may be lost.
	 *
	 * Rejects with a {@link StateError}, whose `code` is `validation_failed` if the data does not
	 * match the collection's schema.
	 *
	 * @example
	 * // creates it, and is rejected with code precondition_failed if it exists
	 * await addDocument({ id, collection: "links", data: { url } }, { ifVersion: 0 });
	 * @example
	 * // a counter that resets after an hour
	 * const { data } = await addDocument({ id, collection: "visits", increment: { n: 1 }, expiresAt: new Date(Date.now() + 3600e3) });
	 */
	export function addDocument<T = any>(document: (NewDocument<T> | CountedDocument<T>) & WriteOptions, options?: WriteOptions | null): Promise<Document<T>>;

	/** Deletes a document, if it exists, and returns its argument. */
	export function deleteDocument<K extends DocumentKey & WriteOptions>(document: K, options?: WriteOptions | null): Promise<K>;

	/**
	 * Atomically changes up to 1000 distinct documents. Resolves with the stored documents in the order
	 * of the changes, with null for each deletion.
	 *
	 * @example
	 * await changeDocuments([
	 *   { id: buyer, collection: "accounts", increment: { credit: -5 } },
	 *   { id: order, collection: "orders", data: { buyer }, ifVersion: 0 },
	 *   { id: buyer, collection: "carts", delete: true },
	 * ]);
	 */
	export function changeDocuments(changes: DocumentChange[]): Promise<(Document | null)[]>;

	/** Reads a collection. The promise is rejected with code `not_found` if it does not exist. */
	export function getCollection(name: string, options?: ReadOptions | null): Promise<Collection>;

	/**
	 * Creates or replaces a collection; omitted fields get their defaults. If it holds documents, they
	 * must all match the new schema, and its type cannot change.
	 */
	export function addCollection(collection: NewCollection): Promise<Collection>;

	/** Deletes a collection, which must be empty, and returns its argument. */
	export function deleteCollection<C extends { name: string }>(collection: C): Promise<C>;

	/** Identifies a document in the module's namespace. */
	export interface DocumentKey {
		/** Up to 256 bytes, without control characters. */
		id: string;
		collection: string;
		/** Only the module's own namespace can be written to. */
		namespace?: string | null;
	}

	export interface NewDocument<T = any> extends DocumentKey {
		/** Any JSON value, up to 1 MiB, that matches the collection's schema. A Map, a Set or bytes in it are an error. */
		data: T;
		/** Expiry time. Without it, the document is kept until deleted. */
		expiresAt?: Date | string | null;
	}

	/** An atomic increment of a document's numeric fields. Concurrent increments are never lost. */
	export interface CountedDocument<T = any> extends DocumentKey {
		/** The integer to add to each field. Missing fields start at 0. */
		increment: Record<string, number>;
		/** Initial data if the document does not exist yet. Default: an empty object. */
		data?: T;
		/** Expiry time of a new document. An existing document keeps its own. */
		expiresAt?: Date | string | null;
	}

	/** One change in a transaction. A document to delete must exist. */
	export type DocumentChange = (NewDocument | CountedDocument | (DocumentKey & { delete: true })) & WriteOptions;

	export interface Document<T = any> {
		id: string;
		/** When it was first stored, as an RFC 3339 time; `new Date(createdAt)` reads it. */
		createdAt: string;
		/** When it last changed. */
		updatedAt: string;
		/** Grows with each change of the document. */
		version: number;
		namespace: string;
		collection: string;
		data: T;
		/** Expiry time, if any. */
		expiresAt?: string;
	}

	export interface NewCollection {
		name: string;
		/** A JSON Schema that the data of all documents must match. Without one any JSON is valid. */
		schema?: object | boolean | null;
		/** private (the default): only modules in this namespace have access; public: any module may read. */
		visibility?: "private" | "public" | null;
		type?: "document" | null;
		tags?: string[] | null;
	}

	export interface Collection {
		name: string;
		createdAt: string;
		updatedAt: string;
		version: number;
		namespace: string;
		schema?: any;
		type: string;
		visibility: "private" | "public";
		tags: string[];
	}

	export interface DocumentQuery extends ReadOptions {
		collection: string;
		/** Maximum number of documents, up to 1000. Default: 100. */
		limit?: number | null;
		/** Number of documents to skip. Default: 0. */
		offset?: number | null;
	}

	export interface DocumentRange extends ReadOptions {
		collection: string;
		/** Only documents whose id begins with this. */
		prefix?: string | null;
		/** Only documents whose id sorts after this one, which need not exist. */
		after?: string | null;
		/** Maximum number of documents, up to 1000. Default: 100. */
		limit?: number | null;
	}

	export interface ReadOptions {
		/** The collection's namespace. A collection outside the module's namespace must be public. */
		namespace?: string | null;
	}

	export interface WriteOptions {
		/**
		 * Write only if the document has this version (0: only if it does not exist); otherwise reject
		 * with code `precondition_failed`. Without it, the last write wins.
		 */
		ifVersion?: number | null;
	}

	/** The error with which this module's promises reject. */
	export interface StateError extends Error {
		code: "not_found" | "validation_failed" | "precondition_failed" | "conflict" | "in_use" | "unauthorized"
			| "too_large" | "no_leader" | "overloaded" | "outcome_unknown" | "index_timeout" | "internal" | (string & {});
		/** Validation errors in the data or the schema, if any. */
		fields?: { field: string; problem: string; value?: string }[];
	}

	const state: typeof import("dgate/state");
	export default state;
}
