import { caller } from "../shared/filter.ts";
import type { Ranked } from "../shared/metrics.ts";
import type { Seen } from "../shared/stream.ts";
import { classOf, type Evidence, failuresLike, groupBy, total } from "./evidence.ts";

/** What is known about a failure or a delay: a stored request, or only the route or upstream that counted it. */
export type Suspect = Partial<Seen>;

/** A group of failed or slow requests. */
export interface Finding {
  suspect: Suspect;
  /** The stored requests, newest first. There may be none. */
  events: Seen[];
  /** How many requests are affected, and how many would be at the rate of the time before. Both can be estimates. */
  count: number;
  expected: number;
  /** The later requests of its route in the period, if they show that these failures have stopped. */
  afterwards?: { requests: number; failed: number };
  slow?: { field: "p50" | "p95" | "p99"; percentile: string; now: number; usual: number; against: string };
}

/** Reports whether the gateway itself could not take a request, for example for lack of memory or of a free VM. */
export function refusedByGateway({ status, outcome }: Suspect): boolean {
  return status === 503 && outcome === "gateway";
}

/**
 * A key that is equal for requests that failed for the same reason. Only the reasons of scripts, of guards and of the
 * gateway's refusals are regular enough to compare, and only without their numbers, such as ports and durations.
 */
export function causeOf(seen: Suspect): string {
  const refusedByGuard = seen.policy && [401, 403].includes(seen.status!);
  const threw = seen.outcome === "script";
  const reason = (threw || refusedByGuard || refusedByGateway(seen)) && seen.reason?.replace(/\d+/g, "");
  // Two exceptions can have the same message, especially if most of it is hidden.
  const position = threw && seen.reason?.match(/^\S+:\d+:\d+/)?.[0];
  return JSON.stringify([
    seen.status,
    seen.namespace,
    seen.route,
    seen.policy,
    seen.failedUpstream,
    seen.canary,
    reason,
    position,
  ]);
}

/** Fewer requests than this are too few to conclude anything. */
export const minRequests = 5;

/** Reports whether an upstream has responded with 4xx. */
export function rejectedByUpstream({ status = 0, upstream, policy, reason }: Suspect): boolean {
  return status >= 400 && status < 499 && !!upstream && !policy && !reason;
}

/** Reports whether a stranger can cause such a failure while all is well. */
export function isStray(seen: Suspect): boolean {
  return classOf(seen.status!) === 400 && !caller(seen) && (!rejectedByUpstream(seen) || seen.status === 404);
}

/** Reports whether requests look like a scanner's: a few strangers try paths that have nothing in common. */
export function isScan(events: Seen[]): boolean {
  const distinct = (field: (seen: Seen) => string | undefined) => new Set(events.map(field)).size;
  if (!events.every(isStray)) return false;

  const pathPrefixes = distinct((seen) => seen.path?.split("/")[1]);
  const clients = distinct((seen) => seen.client);
  return pathPrefixes >= Math.max(minRequests, clients);
}

/** Identifies the counter that includes a failure: its route and the class of its status. */
const counterOf = ({ namespace = "", route = "", status }: Suspect) => `${namespace}/${route}/${classOf(status!)}`;
export const nameOf = (row: Ranked) => `${row.namespace}/${row.name}`;

/** Divides the failures that each route has counted among the causes of its stored requests. */
function countByCause({ events, routes }: Evidence): Finding[] {
  const storedByCounter = groupBy(events, counterOf);
  const failuresPerStored = new Map<string, number>();
  const found: Finding[] = [];

  for (const row of routes) {
    for (const status of [500, 499, 429, 400]) {
      const suspect = { namespace: row.namespace, route: row.name || undefined, status };
      const count = failuresLike(status, row);
      const known = storedByCounter.get(counterOf(suspect));
      if (known) failuresPerStored.set(counterOf(suspect), Math.max(1, count / known.length));
      else if (count) found.push({ suspect, events: [], count, expected: 0 });
    }
  }

  for (const same of groupBy(events, causeOf).values()) {
    const suspect = same[0]!;
    const count = same.length * (failuresPerStored.get(counterOf(suspect)) ?? 1);
    found.push({ suspect, events: same, count, expected: 0 });
  }
  return found;
}

/**
 * Groups the failed requests of a period, and compares them with the time before. To count as a rise, both their rate
 * and their share of the traffic must grow: a slow upstream stalls its clients, which raises the share of all others.
 */
export function failures(now: Evidence, before: Evidence): Finding[] {
  const earlier = groupBy(countByCause(before), (finding) => counterOf(finding.suspect));
  const growth =
    before.requests && Math.max(now.requests / before.requests, before.active && now.active / before.active);

  return countByCause(now).map((finding) => {
    const same = (earlier.get(counterOf(finding.suspect)) ?? []).filter(
      (old) => !old.events.length || !finding.events.length || causeOf(old.suspect) === causeOf(finding.suspect),
    );
    return { ...finding, expected: growth * same.reduce((n, old) => n + old.count, 0) };
  });
}

/** Each percentile with the share of requests that count as affected when it rises. */
const percentiles = [
  ["p50", "Median", 1],
  ["p95", "p95", 0.2],
  ["p99", "p99", 0.03],
] as const;

/** Returns a finding if a percentile of a row is twice that of a reference, and 20 ms more. */
function slower(suspect: Suspect, row: Ranked, reference: Ranked | undefined, against: string): Finding | undefined {
  for (const [field, percentile, share] of percentiles) {
    const now = row[field] ?? 0;
    const usual = reference?.[field] ?? Infinity;
    if (now >= 2 * usual && now - usual >= 20e6) {
      const slow = { field, percentile, now, usual, against };
      return { suspect, events: [], count: row.requests * share, expected: 0, slow };
    }
  }
  return undefined;
}

/**
 * Finds the upstreams that are slower than before, or than their peers. If all of a service are, it finds the service.
 */
export function slowInstances(now: Evidence, before: Evidence): Finding[] {
  const earlier = groupBy(before.instances, nameOf);
  return [...groupBy(now.instances, nameOf)].flatMap(([name, rows]): Finding[] => {
    const working = rows
      .filter((row) => row.status["5xx"] * 2 < row.requests)
      .sort((a, b) => (a.p50 ?? 0) - (b.p50 ?? 0));
    const medianPeer = working[(working.length - 1) >> 1];

    const found = rows.flatMap((row): Finding[] => {
      const suspect = { namespace: row.namespace, service: row.name, upstream: row.address };
      const ownEarlier = earlier.get(name)?.find((old) => old.address === row.address);
      const slowerThanBefore = slower(suspect, row, ownEarlier ?? earlier.get(name)?.[0], "before");
      const slowerThanPeer = slower(suspect, row, medianPeer, `on ${medianPeer?.address}`);

      if (slowerThanBefore) return [slowerThanBefore];
      if (slowerThanPeer) return [{ ...slowerThanPeer, expected: ownEarlier ? slowerThanPeer.count : 0 }];
      return [];
    });

    // The service is reported instead only if it has several upstreams, and all are slow to a similar degree.
    const [first] = ranked(found);
    if (!first || rows.length < 2 || found.length < rows.length) return found;
    if (found.some((finding) => delay(finding) < delay(first) / 2)) return found;

    const count = Math.min(total(rows), first.count * rows.length);
    return [{ ...first, suspect: { ...first.suspect, upstream: undefined }, count }];
  });
}

export function slowRoutes(now: Evidence, before: Evidence): Finding[] {
  const earlier = groupBy(before.routes, nameOf);
  return now.routes
    .filter((row) => row.name)
    .flatMap((row) => {
      const suspect = { namespace: row.namespace, route: row.name };
      return slower(suspect, row, earlier.get(nameOf(row))?.[0], "before") ?? [];
    });
}

/** By how many nanoseconds the requests of a finding are late. */
export function delay({ slow }: Finding): number {
  return slow ? slow.now - slow.usual : 0;
}

/** How many more requests are affected than chance explains, at two standard deviations. */
export function rise({ count, expected }: Pick<Finding, "count" | "expected">): number {
  return Math.max(0, count - expected - 2 * Math.sqrt(expected));
}

/**
 * Scores a finding by its rise, which counts less if most of the failures are routine. The number of requests counts a
 * little too, because an incident may be older than the time that it is compared with. For rejected clients, the
 * number only breaks ties. A request that was slow or retried weighs at most half as much as a failed one, and the
 * request of a scanner next to nothing.
 */
function score(finding: Finding): number {
  const { status = 0, failedUpstream } = finding.suspect;
  const rejected = status >= 400 && status < 500 && !failedUpstream;
  const size = Math.log10(1 + finding.count) / (rejected ? 1000 : 1);

  let weight = 1;
  if (finding.slow) weight = Math.min(0.5, delay(finding) / 2e9);
  else if (status < 400) weight = 0.5;
  else if (isScan(finding.events)) weight = 0.001;

  return (rise(finding) * (1 - finding.expected / finding.count) + size) * weight;
}

/** Sorts findings, the most likely cause first. */
export function ranked(findings: Finding[], slowFirst = false): Finding[] {
  return [...findings].sort((a, b) => (slowFirst && Number(!!b.slow) - Number(!!a.slow)) || score(b) - score(a));
}

/**
 * Picks up to three ranked findings, always including the first. If any has clearly risen, the others must have risen
 * too.
 */
export function notable(findings: Finding[]): Finding[] {
  const hasClearRise = findings.some((finding) => rise(finding) >= minRequests && !isScan(finding.events));
  const isNotable = (finding: Finding) => {
    if (finding.slow && finding.count < minRequests) return false;
    return !hasClearRise || rise(finding) > 0;
  };

  return findings.filter((finding, i) => i === 0 || isNotable(finding)).slice(0, 3);
}
