import { type ApiError, api, exactData } from "./api.ts";
import { listed } from "./access.ts";
import { type Kind, kindOf, nameOf, type Resource } from "./registry.ts";
import { scope } from "./scope.ts";
import { servicesOf, stepModules } from "./use.ts";

/** Names with numbers in their order: r2 comes before r10. */
const order = new Intl.Collator("en", { numeric: true });

/** The resources of a kind in a namespace, or in all for "*", sorted by name. */
export async function list(of: Kind | string, namespace = scope() || "*"): Promise<Resource[]> {
  const kind = typeof of === "string" ? kindOf(of)! : of;
  const all = await exactData<Resource[]>(
    `${api(kind.name)}?namespace=${kind.keys.length > 1 ? encodeURIComponent(namespace) : "*"}`,
  );
  return all.sort((a, b) => order.compare(nameOf(kind, a), nameOf(kind, b)));
}

/** All resources but documents, kind by kind, as far as whoever asks may see them. */
export function everything(): { kind: Kind; resources: Promise<Resource[]> }[] {
  const hidden = (e: ApiError) => (e.status === 403 ? [] : Promise.reject(e));
  return listed().map((kind) => ({ kind, resources: list(kind, "*").catch(hidden) }));
}

/** How many documents are read at once. */
export const pageSize = 200;

/** Some documents of a collection, by id. */
export function documents(path: string[], offset: number): Promise<Resource[]> {
  return exactData<Resource[]>(`${api("document", ...path)}?limit=${pageSize}&offset=${offset}`);
}

/** A resource that needs another one. */
export interface Dependent {
  kind: Kind;
  resource: Resource;
}

/** What names a resource, and what names that, so that it comes before what it needs. */
export async function dependents(kind: Kind, resource: Resource): Promise<Dependent[]> {
  if (kind.name === "token") return [];
  const users = new Map<string, Dependent[]>();
  const candidates = listed().filter((k) => k.name !== "namespace");
  const lists = await Promise.all(candidates.map((k) => list(k, String(resource.namespace ?? resource.name))));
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
      if (found.has(user)) continue;
      visit(user);
      found.add(user);
    }
  };
  visit({ kind, resource });
  const collections = [...found, { kind, resource }].filter((d) => d.kind.name === "collection");
  const contents = await Promise.all(collections.map((d) => documentsOf(d.resource)));
  return [...contents.flat(), ...found];
}

/** How many documents can be deleted with their collection. */
const mostDocuments = 1000;

async function documentsOf(collection: Resource): Promise<Dependent[]> {
  const kind = kindOf("document")!,
    name = nameOf(kindOf("collection")!, collection),
    all: Resource[] = [];
  for (let more = true; more;) {
    const page = await documents([String(collection.namespace), name], all.length);
    all.push(...page);
    more = page.length === pageSize;
    if (all.length > mostDocuments)
      throw new Error(
        `The collection ${name} has more than ${mostDocuments} documents. Delete them first, with dgate-cli document delete --all`,
      );
  }
  return all.map((resource) => ({ kind, resource }));
}

/** The resources that a resource names, each as "kind/name". */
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
