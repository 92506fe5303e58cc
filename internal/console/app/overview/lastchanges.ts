import { api, type ApiError, data } from "../shared/api.ts";
import { stats } from "../shared/metrics.ts";
import { kindOf, type Resource } from "../shared/registry.ts";
import { references } from "../shared/store.ts";
import type { Transaction } from "../views/transaction.ts";
import { grouped } from "./evidence.ts";
import type { Finding } from "./findings.ts";

/** How many resources are looked up. Each takes a search of the history. */
const maxResources = 16;

/** Stands for the secret that was changed last. A module does not declare which ones it reads. */
export const anySecret = "a secret that modules can read";

/** A resource may have been deleted since the request, or be hidden from the token. */
const absent = (e: ApiError) => (e.status === 403 || e.status === 404 ? undefined : Promise.reject(e));

/** Loads a route or a service, unless it has been deleted. */
export function current(kind: string, namespace: string, name: string, signal: AbortSignal) {
  return data<Resource>(api(kind, namespace, name), { signal }).catch(absent);
}

/** Reports whether a resource is known to be gone. A failed lookup must not hide an outage. */
export function isDeleted(kind: string, namespace: string, name: string, signal: AbortSignal): Promise<boolean> {
  return data(api(kind, namespace, name), { signal }).then(() => false, (e: ApiError) => e.status === 404);
}

/** The secrets that a service or the options of a step name. */
function secretsIn(value: unknown): string[] {
  if (!value || typeof value !== "object") return [];
  return Object.entries(value).flatMap(([name, member]) =>
    typeof member === "string" && (name === "secret" || name === "clientCertificate") ? [`secret/${member}`] : secretsIn(member),
  );
}

/** The resources that the requests of a finding depend on, each as "kind/name". "secret/" is any secret. */
async function resourcesOf({ suspect, events }: Finding, namespace: string, signal: AbortSignal): Promise<string[]> {
  const frequent = (kind: "route" | "service" | "consumer") =>
    [...grouped(events.length ? events : [suspect], (seen) => seen[kind] ?? "")]
      .filter(([name]) => name)
      .sort((a, b) => b[1].length - a[1].length)
      .slice(0, 3)
      .map(([name]) => `${kind}/${name}`);
  const services = frequent("service"),
    found = new Set([...frequent("route"), ...services, ...frequent("consumer"), `namespace/${namespace}`]);
  for (const id of found) {
    // The loop also visits what it adds: the service of a request that was rejected before it got there.
    const [kind = "", name = ""] = id.split(/\/(.*)/);
    if (found.size >= maxResources) break;
    if (kind === "consumer" && suspect.policy && suspect.status === 401) {
      const owned = await stats<{ keys: { name: string }[] }>("keys", { namespace, consumer: name }, signal).catch(absent);
      for (const key of owned?.keys.slice(0, 3) ?? []) found.add(`key/${key.name}`);
    }
    if (kind === "module") found.add("secret/");
    if (!["route", "service", "namespace", "module"].includes(kind)) continue;
    const resource = await data<Resource>(kind === "namespace" ? api(kind, name) : api(kind, namespace, name), { signal }).catch(absent);
    for (const other of resource ? [...references(kindOf(kind)!, resource), ...secretsIn(resource)] : [])
      if (!services.length || !other.startsWith("service/")) found.add(other); // not the other shares of a split
  }
  return [...found].slice(0, maxResources);
}

/** A transaction, and the resources that it was the last to change. */
export type LastChange = Transaction & { of: string[] };

/**
 * Finds the last change of each resource behind a finding, newest first. A lowered limit or an expiry date takes effect
 * long after its change. `before` is the index of the first transaction that came too late, or 0.
 */
export async function lastChanges(finding: Finding | undefined, before: number, signal: AbortSignal): Promise<LastChange[]> {
  const namespace = finding?.suspect.namespace;
  if (!namespace) return [];
  const last = async (id: string) => {
    const [kind = "", name = ""] = id.split(/\/(.*)/),
      query = new URLSearchParams({ kind, name, limit: "1", before: String(before), ...(kind !== "namespace" && { namespace }) });
    return (await data<Transaction[]>(`history?${query}`, { signal })).map((t) => ({ ...t, of: name ? `${kind} ${name}` : anySecret }));
  };
  const all = (await Promise.all((await resourcesOf(finding, namespace, signal)).map(last))).flat();
  return [...grouped(all, (t) => String(t.index)).values()]
    .map((same) => ({ ...same[0]!, of: same.map((t) => t.of).filter((of) => of !== anySecret || same.length === 1) }))
    .sort((a, b) => b.index - a.index);
}
