import { api, type ApiError, data } from "../shared/api.ts";
import { stats } from "../shared/metrics.ts";
import type { Resource } from "../shared/registry.ts";
import { servicesOf } from "../shared/use.ts";
import type { Transaction } from "../views/transaction.ts";
import { groupBy } from "./evidence.ts";
import type { Finding } from "./findings.ts";

/** How many resources are looked up. Each takes a search of the history. */
const maxResources = 16;

/** Stands for the secret that was changed last. A module does not declare which ones it reads. */
export const anySecret = "a secret that modules can read";

/**
 * Turns 403 and 404 into undefined: a resource may have been deleted since the request, or be hidden from the token.
 */
const ignoreAbsent = (e: ApiError) => (e.status === 403 || e.status === 404 ? undefined : Promise.reject(e));

/** Loads a route or a service, unless it has been deleted. */
export function current(kind: string, namespace: string, name: string, signal: AbortSignal) {
  return data<Resource>(api(kind, namespace, name), { signal }).catch(ignoreAbsent);
}

/** Reports whether a resource is known to be gone. A failed lookup must not hide an outage. */
export function isDeleted(kind: string, namespace: string, name: string, signal: AbortSignal): Promise<boolean> {
  return data(api(kind, namespace, name), { signal }).then(() => false, (e: ApiError) => e.status === 404);
}

/** The secrets that a service or the options of a step name. */
function secretsIn(value: unknown): string[] {
  if (!value || typeof value !== "object") return [];
  return Object.entries(value).flatMap(([name, member]) => {
    const namesSecret = typeof member === "string" && ["secret", "cookie_secret", "clientCertificate"].includes(name);
    return namesSecret ? [`secret/${member}`] : secretsIn(member);
  });
}

/** The resources that the requests of a finding depend on, each as "kind/name". "secret/" is any secret. */
async function resourcesOf({ suspect, events }: Finding, namespace: string, signal: AbortSignal): Promise<string[]> {
  const mostFrequent = (kind: "route" | "service" | "consumer") =>
    [...groupBy(events.length ? events : [suspect], (seen) => seen[kind] ?? "")]
      .filter(([name]) => name)
      .sort((a, b) => b[1].length - a[1].length)
      .slice(0, 3)
      .map(([name]) => `${kind}/${name}`);

  const services = mostFrequent("service");
  const found = new Set([...mostFrequent("route"), ...services, ...mostFrequent("consumer"), `namespace/${namespace}`]);

  // The loop also visits what it adds, such as the service of a request that was rejected before it got there.
  for (const id of found) {
    const [kind = "", name = ""] = id.split(/\/(.*)/);
    if (found.size >= maxResources) break;

    if (kind === "consumer" && suspect.policy && suspect.status === 401) {
      const query = { namespace, consumer: name };
      const owned = await stats<{ keys: { name: string }[] }>("keys", query, signal).catch(ignoreAbsent);
      for (const key of owned?.keys.slice(0, 3) ?? []) found.add(`key/${key.name}`);
    }
    if (kind === "module") found.add("secret/");
    if (!["route", "service", "namespace", "module"].includes(kind)) continue;

    const path = kind === "namespace" ? api(kind, name) : api(kind, namespace, name);
    const resource = await data<Resource>(`${path}?references=true`, { signal }).catch(ignoreAbsent);
    if (!resource) continue;

    // If the services of the requests are known, the other shares of a split are left out.
    const shares = services.length ? servicesOf(resource).map((service) => `service/${service}`) : [];
    for (const other of [...(resource.references as string[]), ...secretsIn(resource)]) {
      if (!shares.includes(other)) found.add(other);
    }
  }
  return [...found].slice(0, maxResources);
}

/** A transaction, and the resources that it was the last to change. */
export type LastChange = Transaction & { of: string[] };

/**
 * Finds the last change of each resource behind a finding, newest first. A lowered limit or an expiry date takes effect
 * long after its change. `before` is the index of the first transaction that came too late, or 0.
 */
export async function lastChanges(
  finding: Finding | undefined,
  before: number,
  signal: AbortSignal,
): Promise<LastChange[]> {
  const namespace = finding?.suspect.namespace;
  if (!namespace) return [];

  const lastChangeOf = async (id: string) => {
    const [kind = "", name = ""] = id.split(/\/(.*)/);
    const query = new URLSearchParams({
      kind,
      name,
      limit: "1",
      before: String(before),
      ...(kind !== "namespace" && { namespace }),
    });
    const transactions = await data<Transaction[]>(`history?${query}`, { signal });
    return transactions.map((t) => ({ ...t, of: name ? `${kind} ${name}` : anySecret }));
  };

  const resources = await resourcesOf(finding, namespace, signal);
  const all = (await Promise.all(resources.map(lastChangeOf))).flat();

  // One transaction may be the last change of several resources.
  return [...groupBy(all, (t) => String(t.index)).values()]
    .map((same) => ({ ...same[0]!, of: same.map((t) => t.of).filter((of) => of !== anySecret || same.length === 1) }))
    .sort((a, b) => b.index - a.index);
}
