import { api, data } from "../shared/api.ts";
import { type Child, h } from "../shared/dom.ts";
import { caller, noRoute, type Period } from "../shared/filter.ts";
import { amount, clock, count, took } from "../shared/format.ts";
import { qualified, type Query } from "../shared/metrics.ts";
import { statusClass } from "../shared/status.ts";
import type { Seen } from "../shared/stream.ts";
import type { Resource } from "../shared/registry.ts";
import { servicesOf } from "../shared/use.ts";
import { type Evidence, loadEvidence, lookback } from "./evidence.ts";
import {
  delay,
  failures,
  type Finding,
  ranked,
  refusedByGateway,
  rise,
  slowInstances,
  slowRoutes,
} from "./findings.ts";
import { onset } from "./onset.ts";

/** How many slow routes are examined. Each takes a request. */
const maxSlowRoutes = 10;

/** Finds the failed and slow requests of a period. A slow route is left out if a slow upstream explains it. */
export async function diagnose(
  subject: Query,
  period: Period,
  signal: AbortSignal,
): Promise<{ findings: Finding[]; now: Evidence; before: Evidence }> {
  const servicesBehind = async (namespace = "default", route?: string) => {
    if (!route || route === noRoute) return [];

    // The route may have been deleted.
    const resource = await data<Resource>(api("route", namespace, route), { signal }).catch(() => undefined);
    return servicesOf(resource);
  };

  const services = subject.service ? [subject.service] : await servicesBehind(subject.namespace, subject.route);
  const now = await loadEvidence(subject, services, period, signal);
  const from = now.from - Math.max(lookback, period.to - period.from);
  const before = await loadEvidence(subject, services, { from, to: now.from }, signal);

  // If the incident began before the period, its own first failures must not count as the usual ones.
  const failuresOfIncident = async () => {
    const found = failures(now, before);
    const [main] = ranked(found);
    if (!main?.expected) return found;

    const { healthy, began } = await onset(main, period, signal);
    if (healthy === undefined || healthy <= from || began > now.from) return found;

    // The last healthy interval may end with a few of them, so it counts only if there is no earlier traffic.
    const until = (to: number) => loadEvidence(subject, services, { from, to }, signal);
    const earlier = await until(healthy);
    return failures(now, earlier.requests ? earlier : await until(healthy + 1));
  };

  const instances = slowInstances(now, before);
  const keepIfUnexplained = async (route: Finding) => {
    const { namespace } = route.suspect;
    const routeServices = await servicesBehind(namespace, route.suspect.route);
    const explains = (finding: Finding) =>
      finding.suspect.namespace === namespace &&
      routeServices.includes(finding.suspect.service ?? "") &&
      delay(finding) > delay(route) / 2;
    return instances.some(explains) ? [] : [route];
  };

  const routes = await Promise.all(ranked(slowRoutes(now, before)).slice(0, maxSlowRoutes).map(keepIfUnexplained));
  return { findings: [...(await failuresOfIncident()), ...instances, ...routes.flat()], now, before };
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

  // Without stored requests, a round status stands for its whole class.
  const statusIsExact = events.length > 0 || status % 100 !== 0;
  return statusIsExact ? String(status) : `${status / 100}xx`;
}

function trend(finding: Finding): string {
  if (!rise(finding)) return "no rise";
  if (finding.slow) return "slower";
  return finding.expected ? `usually about ${amount(Math.max(1, Math.round(finding.expected)))}` : "new";
}

function ending({ afterwards }: Finding): string | undefined {
  if (!afterwards) return undefined;
  const later = count(afterwards.requests, "later request");
  return afterwards.failed ? `not seen in ${later}` : `${later} succeeded`;
}

/**
 * A button that summarizes a finding: what failed, why, for whom and when. `compared` is false without earlier traffic.
 */
export function causeEntry(finding: Finding, compared: boolean, open: () => void): HTMLElement {
  const { suspect, events, slow } = finding;
  const mostFrequentOf = (field: (seen: Seen) => string | undefined) => mostFrequent(events.map(field));
  const callers = mostFrequentOf(caller);
  const affected = Math.max(1, Math.round(finding.count));

  const line = (name: string, value: Child) => value && h("small", {}, `${name} `, h("b", {}, value));
  const reason = slow ? `${slow.percentile} ${took(slow.now)}; ${took(slow.usual)} ${slow.against}` : suspect.reason;
  const mayBeUpstream = suspect.status! >= 400 && suspect.outcome !== "script" && !refusedByGateway(suspect);
  // With discovery, one URL has several addresses.
  const addresses = mayBeUpstream && mostFrequentOf((seen) => seen.upstream);
  const otherAddresses = addresses && !suspect.failedUpstream?.includes(addresses) && addresses;
  const addressLabel = reason || suspect.status === 499 ? "Address" : "Response from";

  return h(
    "button",
    { type: "button", class: "entry", on: { click: open } },
    h(
      "span",
      { class: "entry-head" },
      h("span", { class: `badge ${statusClass(suspect.status ?? 0) || "warn"}` }, label(finding)),
      h("b", {}, qualified(suspect.namespace, suspect.route ?? suspect.service ?? "(no route)")),
      h("span", { class: "muted" }, affected !== events.length && "about ", count(affected, "request")),
    ),
    reason && h("span", { class: "reason clamp" }, reason),
    line("Ended", ending(finding)),
    line("Trend", compared && trend(finding)),
    line("Node", nodesOf(events)),
    line("Service", mostFrequentOf((seen) => seen.service)),
    line("Upstream", slow ? suspect.service && (suspect.upstream ?? "all") : suspect.failedUpstream),
    line(addressLabel, otherAddresses),
    line("Policy", suspect.policy),
    line("Canary", suspect.canary),
    callers ? line("Consumer", callers) : line("Client", mostFrequentOf((seen) => seen.client)),
    line("Path", mostFrequentOf((seen) => seen.path)),
    events.length > 0 &&
      h(
        "small",
        {},
        affected > events.length && "Stored details: ",
        [...new Set([clock(events.at(-1)!.time), clock(events[0]!.time)])].join(" to "),
      ),
  );
}
