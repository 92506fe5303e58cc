import { type ApiError, api, exactData } from "./api.ts";
import { listed } from "./access.ts";
import { type Kind, kindOf, nameOf, type Resource } from "./registry.ts";
import { scope } from "./scope.ts";
import { servicesOf, stepModules } from "./use.ts";

/** Sorts the numbers in names by value: r2 comes before r10. */
const naturalOrder = new Intl.Collator("en", { numeric: true });

/** The resources of a kind in a namespace, or in all for "*", sorted by name. */
export async function list(kindOrName: Kind | string, namespace = scope() || "*"): Promise<Resource[]> {
  const kind = typeof kindOrName === "string" ? kindOf(kindOrName)! : kindOrName;
  const all = await exactData<Resource[]>(
    `${api(kind.name)}?namespace=${kind.keys.length > 1 ? encodeURIComponent(namespace) : "*"}`,
  );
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

/**
 * Finds the resources that depend on one, directly or indirectly. Each comes before those that it needs. It leaves out
 * those that serve others too, so that the server refuses the deletion.
 */
export async function dependents(kind: Kind, resource: Resource): Promise<Dependent[]> {
  if (kind.name === "token") return [];

  // For each "kind/name", the resources that refer to it.
  const users = new Map<string, Dependent[]>();
  const candidates = listed().filter((other) => other.name !== "namespace");
  const namespace = String(resource.namespace ?? resource.name);
  const lists = await Promise.all(candidates.map((other) => list(other, namespace)));

  for (const [i, kind] of candidates.entries()) {
    for (const resource of lists[i]!) {
      const user = { kind, resource };
      for (const target of references(kind, resource)) {
        if (!users.has(target)) users.set(target, []);
        users.get(target)!.push(user);
      }
    }
  }

  const found = new Set<Dependent>();
  const visit = (target: Dependent) => {
    for (const user of users.get(`${target.kind.name}/${target.resource.name}`) ?? []) {
      if (found.has(user) || servesOthers(user, kind)) continue;
      visit(user);
      found.add(user);
    }
  };

  visit({ kind, resource });

  const collections = [...found, { kind, resource }].filter((dependent) => dependent.kind.name === "collection");
  const contents = await Promise.all(collections.map((dependent) => documentsOf(dependent.resource)));
  return [...contents.flat(), ...found];
}

/** Reports whether a token has other namespaces, or a route other services, than the one that is to be deleted. */
function servesOthers({ kind, resource }: Dependent, deleted: Kind): boolean {
  if (deleted.name !== "namespace" && deleted.name !== "service") return false;

  const alternatives = references(kind, resource).filter((reference) => reference.startsWith(`${deleted.name}/`));
  return new Set(alternatives).size > 1;
}

/** How many documents can be deleted with their collection. */
const maxDocuments = 1000;

async function documentsOf(collection: Resource): Promise<Dependent[]> {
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

/** The resources that a resource refers to, each as "kind/name". */
export function references(kind: Kind, resource: Resource): string[] {
  const inFields = kind.fields.flatMap((field) =>
    field.refers ? [resource[field.name] ?? []].flat().map((name) => `${field.refers}/${name}`) : [],
  );

  return [
    ...inFields,
    ...(resource.split ? servicesOf(resource) : []).map((name) => `service/${name}`),
    ...stepModules(resource).map((name) => `module/${name}`),
  ];
}
