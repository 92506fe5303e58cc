import { listed } from "./access.ts";
import type { Kind, Resource } from "./registry.ts";
import { type Dependent, documentsOf, type Referrer, referrers } from "./store.ts";

/** The resources that depend on one that is to be deleted, directly or indirectly. */
export interface Dependents {
  /** Those that are deleted with it. Each comes before those that it needs. */
  deleted: Dependent[];
  /** Those that serve others too. They stay, so the server refuses the deletion. */
  blocking: Dependent[];
}

const idOf = ({ kind, resource }: Dependent) => `${kind.name}/${resource.name}`;

/** Finds what the deletion of a resource affects. */
export async function dependents(kind: Kind, resource: Resource): Promise<Dependents> {
  if (kind.name === "token" || kind.name === "document") return { deleted: [], blocking: [] };

  const root = { kind, resource };
  const users = await usersByTarget(String(resource.namespace ?? resource.name));
  const affected = new Set([idOf(root)]);
  const found: Referrer[] = [];

  const visit = (target: Dependent) => {
    for (const user of users.get(idOf(target)) ?? []) {
      if (affected.has(idOf(user))) continue;
      affected.add(idOf(user));
      if (user.kind.name !== "namespace") visit(user);
      found.push(user);
    }
  };

  visit(root);
  const blocking = found.filter((user) => servesOthers(user, affected));
  if (blocking.length) return { deleted: [], blocking };

  const collections = [...found, root].filter((dependent) => dependent.kind.name === "collection");
  const contents = await Promise.all(collections.map((dependent) => documentsOf(dependent.resource)));
  return { deleted: [...contents.flat(), ...found], blocking };
}

/** For each "kind/name" in a namespace, the resources that refer to it. */
async function usersByTarget(namespace: string): Promise<Map<string, Referrer[]>> {
  const lists = await Promise.all(listed().map((kind) => referrers(kind, namespace)));
  const users = new Map<string, Referrer[]>();

  for (const user of lists.flat()) {
    for (const target of user.targets) {
      const others = users.get(target);
      if (others) others.push(user);
      else users.set(target, [user]);
    }
  }
  return users;
}

/**
 * Reports whether a route would lose only some of its services, or a token only some of its namespaces. A namespace
 * that uses a module always has more to serve.
 */
function servesOthers({ kind, targets }: Referrer, affected: Set<string>): boolean {
  if (kind.name === "namespace") return true;

  const servedKind = kind.name === "token" ? "namespace" : "service";
  const served = targets.filter((target) => target.startsWith(`${servedKind}/`));
  const lost = served.filter((target) => affected.has(target));
  return lost.length > 0 && lost.length < served.length;
}
