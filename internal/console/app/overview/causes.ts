import { api, data } from "../shared/api.ts";
import { type Child, h } from "../shared/dom.ts";
import { caller, noRoute, type Period } from "../shared/filter.ts";
import { amount, clock, count, took } from "../shared/format.ts";
import { qualified, type Query } from "../shared/metrics.ts";
import { statusClass } from "../shared/status.ts";
import type { Seen } from "../shared/stream.ts";
import type { Resource } from "../shared/registry.ts";
import { servicesOf } from "../shared/use.ts";
import { type Evidence, gather, lookback } from "./evidence.ts";
import { delay, failures, type Finding, ranked, rise, slowInstances, slowRoutes } from "./findings.ts";

/** How many slow routes are examined. Each takes a request. */
const maxSlowRoutes = 10;

/** Finds the failed and slow requests of a period. A slow route is left out if a slow upstream explains it. */
export async function diagnose(
  subject: Query,
  period: Period,
  signal: AbortSignal,
): Promise<{ findings: Finding[]; now: Evidence; before: Evidence }> {
  const servicesBehind = async (namespace = "default", route?: string) =>
    route && route !== noRoute
      ? servicesOf(await data<Resource>(api("route", namespace, route), { signal }).catch(() => undefined)) // it may be deleted
      : [];
  const services = subject.service ? [subject.service] : await servicesBehind(subject.namespace, subject.route);
  const now = await gather(subject, services, period, signal);
  const from = now.from - Math.max(lookback, period.to - period.from);
  const before = await gather(subject, services, { from, to: now.from }, signal);
  const instances = slowInstances(now, before);
  const unexplained = async (route: Finding) => {
    const { namespace } = route.suspect,
      own = await servicesBehind(namespace, route.suspect.route);
    const explains = (f: Finding) => f.suspect.namespace === namespace && own.includes(f.suspect.service ?? "") && delay(f) > delay(route) / 2;
    return instances.some(explains) ? [] : [route];
  };
  const routes = await Promise.all(ranked(slowRoutes(now, before)).slice(0, maxSlowRoutes).map(unexplained));
  return { findings: [...failures(now, before), ...instances, ...routes.flat()], now, before };
}

/** The three most frequent values, as in "globex (12), acme (3) and 2 more". */
function mostFrequent(values: (string | undefined)[]): string {
  const counts = new Map<string, number>();
  for (const value of values) if (value) counts.set(value, (counts.get(value) ?? 0) + 1);
  const top = [...counts].sort((a, b) => b[1] - a[1]).slice(0, 3);
  const more = counts.size > top.length ? ` and ${counts.size - top.length} more` : "";
  return top.map(([value, n]) => (n === values.length ? value : `${value} (${n})`)).join(", ") + more;
}

/** Where requests have failed, as in "only gw2". It is empty without a cluster. */
export function nodesOf(events: Seen[]): string {
  const nodes = mostFrequent(events.map((seen) => seen.nodeName));
  return events.length > 1 && nodes === events[0]!.nodeName ? `only ${nodes}` : nodes;
}

function label({ suspect: { status = 0 }, events, slow }: Finding): string {
  if (slow) return "Slow";
  if (status < 400) return `${status} after retry`;
  return events.length || status % 100 ? String(status) : `${status / 100}xx`;
}

function trend(f: Finding): string {
  if (!rise(f)) return "no rise";
  if (f.slow) return "slower";
  return f.expected ? `usually about ${amount(Math.max(1, Math.round(f.expected)))}` : "new";
}

/** A button that summarizes a finding: what failed, why, for whom and when. `compared` is false without earlier traffic. */
export function causeEntry(f: Finding, compared: boolean, open: () => void): HTMLElement {
  const { suspect, events, slow } = f,
    common = (field: (seen: Seen) => string | undefined) => mostFrequent(events.map(field)),
    callers = common(caller),
    n = Math.max(1, Math.round(f.count));
  const line = (name: string, value: Child) => value && h("small", {}, `${name} `, h("b", {}, value));
  const reason = slow ? `${slow.percentile} ${took(slow.now)}; ${took(slow.usual)} ${slow.against}` : suspect.reason;
  // With discovery, one URL has several addresses.
  const addresses = suspect.status! >= 400 && suspect.outcome !== "script" && common((seen) => seen.upstream);
  return h(
    "button",
    { type: "button", class: "entry", on: { click: open } },
    h(
      "span",
      { class: "entry-head" },
      h("span", { class: `badge ${statusClass(suspect.status ?? 0) || "warn"}` }, label(f)),
      h("b", {}, qualified(suspect.namespace, suspect.route ?? suspect.service ?? "(no route)")),
      h("span", { class: "muted" }, n !== events.length && "about ", count(n, "request")),
    ),
    reason && h("span", { class: "reason clamp" }, reason),
    line("Trend", compared && trend(f)),
    line("Node", nodesOf(events)),
    line("Service", common((seen) => seen.service)),
    line("Upstream", slow ? suspect.service && (suspect.upstream ?? "all") : suspect.failedUpstream),
    line(reason || suspect.status === 499 ? "Address" : "Response from", addresses && !suspect.failedUpstream?.includes(addresses) && addresses),
    line("Policy", suspect.policy),
    line("Canary", suspect.canary),
    callers ? line("Consumer", callers) : line("Client", common((seen) => seen.client)),
    line("Path", common((seen) => seen.path)),
    events.length > 0 &&
      h(
        "small",
        {},
        n > events.length && "Stored details: ",
        [...new Set([clock(events.at(-1)!.time), clock(events[0]!.time)])].join(" to "),
      ),
  );
}
