import { api, exactData } from "../shared/api.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { list } from "../shared/store.ts";

/** How many documents are read with one request. */
const pageSize = 200;
/** How many documents are added to a list at once. */
const batchSize = 10_000;

/** The resources of a list, as far as they are loaded. */
export interface Listing {
  all: Resource[];
  /** Whether there can be no others. */
  complete: boolean;
}

/** Loads all resources of a kind, or the first documents of the collection that the path names. */
export async function loadListing(kind: Kind, path: string[], signal: AbortSignal): Promise<Listing> {
  return path.length > 1 ? addDocuments(path, [], signal) : { all: await list(kind), complete: true };
}

/** Loads the next batch of a collection's documents, and returns it together with the known ones. */
export async function addDocuments(path: string[], known: Resource[], signal: AbortSignal): Promise<Listing> {
  const all = [...known];
  let complete = false;

  while (!complete && all.length < known.length + batchSize && !signal.aborted) {
    const query = new URLSearchParams({ limit: String(pageSize), after: String(all.at(-1)?.id ?? "") });
    const page = await exactData<Resource[]>(`${api("document", ...path)}?${query}`);
    all.push(...page);
    complete = page.length < pageSize;
  }

  return { all, complete };
}
