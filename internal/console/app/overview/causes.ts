import { api, data } from "../shared/api.ts";
import { type Child, h } from "../shared/dom.ts";
import { caller } from "../shared/filter.ts";
import { clock, count } from "../shared/format.ts";
import { qualified } from "../shared/metrics.ts";
import { statusClass } from "../shared/status.ts";
import type { Seen } from "../shared/stream.ts";
import type { Transaction } from "../views/transaction.ts";

/** Failed requests with the same status, route, policy and upstream, newest first. */
export type Cause = [Seen, ...Seen[]];

/** Groups failed requests: server errors first, then retried requests and 429, and the most frequent first within each. */
export function causes(events: Seen[]): Cause[] {
  const groups = new Map<string, Cause>();
  for (const seen of events) {
    const key = JSON.stringify([
      seen.status,
      seen.namespace,
      seen.route,
      seen.policy,
      seen.failedUpstream,
      seen.canary,
    ]);
    if (!groups.get(key)?.push(seen)) groups.set(key, [seen]);
  }
  const rank = ([{ status = 0 }]: Cause) => (status >= 500 ? 0 : status < 400 || status === 429 ? 1 : 2);
  return [...groups.values()].sort((a, b) => rank(a) - rank(b) || b.length - a.length);
}

/** The three most frequent values, as in "globex (12), acme (3) and 2 more". */
function mostFrequent(values: (string | undefined)[]): string {
  const counts = new Map<string, number>();
  for (const value of values) if (value) counts.set(value, (counts.get(value) ?? 0) + 1);
  const top = [...counts].sort((a, b) => b[1] - a[1]).slice(0, 3);
  const more = counts.size > top.length ? ` and ${counts.size - top.length} more` : "";
  return top.map(([value, n]) => (n === values.length ? value : `${value} (${n})`)).join(", ") + more;
}

/** A button that summarizes a cause: what failed, why, for whom and when. If `partial`, records are missing. */
export function causeEntry(cause: Cause, partial: boolean, open: (seen: Seen) => void): HTMLElement {
  const [last] = cause,
    callers = mostFrequent(cause.map(caller));
  const line = (name: string, value: Child) => value && h("small", {}, `${name} `, h("b", {}, value));
  return h(
    "button",
    { type: "button", class: "entry", on: { click: () => open(last) } },
    h(
      "span",
      { class: "entry-head" },
      h(
        "span",
        { class: `badge ${statusClass(last.status!) || "warn"}` },
        last.status! < 400 ? `${last.status} after retry` : last.status,
      ),
      h("b", {}, qualified(last.namespace, last.route ?? "(no route)")),
      h("span", { class: "muted" }, count(cause.length, "request")),
    ),
    last.reason && h("span", { class: "reason clamp" }, last.reason),
    line("Upstream", last.failedUpstream),
    line("Policy", last.policy),
    line("Canary", last.canary),
    callers ? line("Consumer", callers) : line("Client", mostFrequent(cause.map((seen) => seen.client))),
    line("Path", mostFrequent(cause.map((seen) => seen.path))),
    h("small", {}, partial && "Stored details: ", [...new Set([clock(cause.at(-1)!.time), clock(last.time)])].join(" to ")),
  );
}

/** What is known about a failure: a stored request, or only the route or service that counted it. */
export type Suspect = Partial<Seen>;

/** The fields of a route, service or namespace that name what it depends on. */
interface Uses {
  service?: string;
  modules?: string[];
  use?: { module?: string }[];
}

/**
 * Returns a test for transactions that change the route of a failure, its service, modules, consumer or canary. For a
 * rejection by a policy, so do changes to the namespace, to the secrets that policies name, and to credentials.
 */
export async function involving(seen: Suspect, signal: AbortSignal): Promise<(t: Transaction) => boolean> {
  const { namespace = "", policy } = seen;
  if (seen.canary) return (t) => !!t.canary && (t.canary.namespace || namespace) === namespace;
  const load = (kind: string, ...path: string[]): Promise<Uses> =>
    data<Uses>(api(kind, ...path), { signal }).catch(() => ({})); // it may be deleted
  const route = seen.route ? await load("route", namespace, seen.route) : {};
  const names: Record<string, (string | undefined)[]> = {
    route: [seen.route],
    service: [seen.service, route.service],
    module: [seen.module, ...(route.modules ?? []), ...(route.use ?? []).map((step) => step.module)],
    consumer: [seen.consumer],
    namespace: policy ? [namespace] : [],
  };
  const rejected = !!policy && [401, 403, 503].includes(seen.status!);
  const inherited = rejected
    ? await Promise.all([load("namespace", namespace), route.service ? load("service", namespace, route.service) : {}])
    : [];
  const steps = JSON.stringify([route, ...inherited].map((owner: Uses) => owner.use));
  const affects = ({ kind, key, action }: Transaction["changes"][number]) => {
    if (names[kind]?.includes(key.name)) return true;
    if (!rejected) return false;
    if (kind === "secret") return steps.includes(JSON.stringify(key.name));
    // A request with a key that is no longer valid has no consumer.
    return (kind === "key" || kind === "consumer") && action !== "created" && !seen.consumer && policy.endsWith("-auth");
  };
  return (t) => t.changes.some((c) => (c.key.namespace ?? c.key.name) === namespace && affects(c));
}
