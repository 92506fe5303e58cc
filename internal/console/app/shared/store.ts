import { type ApiError, api, exactData } from "./api.ts";
import { listed } from "./access.ts";
import { type Kind, kindOf, nameOf, type Resource } from "./registry.ts";
import { scope } from "./scope.ts";

/** Sorts the numbers in names by value: r2 comes before r10. */
const naturalOrder = new Intl.Collator("en", { numeric: true });

/** The resources of a kind in a namespace, or in all for "*", sorted by name. */
export async function list(
  kindOrName: Kind | string,
  namespace = scope() || "*",
  { references = false } = {},
): Promise<Resource[]> {
  const kind = typeof kindOrName === "string" ? kindOf(kindOrName)! : kindOrName;
  const query = new URLSearchParams({ namespace: kind.keys.length > 1 ? namespace : "*" });
  if (references) query.set("references", "true");

  const all = await exactData<Resource[]>(`${api(kind.name)}?${query}`);
  return all.sort((a, b) => naturalOrder.compare(nameOf(kind, a), nameOf(kind, b)));
}

/** Loads all resources except documents, by kind. A kind that the user may not read is empty. */
export function everything(): { kind: Kind; resources: Promise<Resource[]> }[] {
  const emptyIfForbidden = (error: ApiError) => (error.status === 403 ? [] : Promise.reject(error));
  return listed().map((kind) => ({ kind, resources: list(kind, "*").catch(emptyIfForbidden) }));
}

/** How many documents are read at once. */
export const pageSize = 200;

/** One page of the documents of a collection, ordered by id. */
export function documents(path: string[], offset: number): Promise<Resource[]> {
  return exactData<Resource[]>(`${api("document", ...path)}?limit=${pageSize}&offset=${offset}`);
}

/** A resource that needs another one. */
export interface Dependent {
  kind: Kind;
  resource: Resource;
}

/** A resource with what it needs according to the server, each as "kind/name". */
export interface Referrer extends Dependent {
  targets: string[];
}

/** The resources of a kind that can refer to those of a namespace. */
export async function referrers(kind: Kind, namespace: string): Promise<Referrer[]> {
  const all = await list(kind, namespace, { references: true });
  return all
    .filter((resource) => kind.name !== "namespace" || resource.name === namespace)
    .map(({ references, ...resource }) => ({ kind, resource, targets: references as string[] }));
}

/** How many documents can be deleted with their collection. */
const maxDocuments = 1000;

/** All documents of a collection that is to be deleted. */
export async function documentsOf(collection: Resource): Promise<Dependent[]> {
  const kind = kindOf("document")!;
  const name = nameOf(kindOf("collection")!, collection);
  const all: Resource[] = [];

  for (let more = true; more;) {
    const page = await documents([String(collection.namespace), name], all.length);
    all.push(...page);
    more = page.length === pageSize;

    if (all.length > maxDocuments)
      throw new Error(
        `The collection ${name} has more than ${maxDocuments} documents. ` +
          `Delete them first, with dgate-cli document delete --all`,
      );
  }

  return all.map((resource) => ({ kind, resource }));
}
