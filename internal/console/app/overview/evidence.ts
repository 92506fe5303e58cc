import { noRoute, type Period, periodQuery } from "../shared/filter.ts";
import { type Counts, type Failures, type Query, type Ranked, type Ranking, stats } from "../shared/metrics.ts";
import type { Seen } from "../shared/stream.ts";
import { seriesOf } from "./unmatched.ts";

/**
 * A period is compared with at least this much earlier time, in milliseconds. Nodes keep their shortest intervals for
 * that long.
 */
export const lookback = 50 * 60_000;

/** What the nodes know about a period. The counts are complete, but the failed requests may be a sample. */
export interface Evidence {
  /** The start of the counts, which may be before the period. */
  from: number;
  requests: number;
  /** The total length of the intervals that have requests, in nanoseconds. */
  active: number;
  routes: Ranked[];
  instances: Ranked[];
  events: Seen[];
  missing: string[];
}

/**
 * Loads the evidence about a route, a service or all traffic. The upstreams are limited to those of `services`, if
 * there are any.
 */
export async function loadEvidence(
  subject: Query,
  services: string[],
  period: Period,
  signal: AbortSignal,
): Promise<Evidence> {
  const range = { namespace: subject.namespace, ...periodQuery(period), limit: "1000" };
  const [failures, ranked, upstreams] = await Promise.all([
    stats<Failures>("failures", { ...subject, ...range }, signal),
    stats<Ranking>("routes", range, signal),
    stats<Ranking>("instances", { ...range, service: services.length === 1 ? services[0] : undefined }, signal),
  ]);
  const { points, step } = await seriesOf({ ...subject, since: ranked.from, until: ranked.to }, signal);

  const routes = subject.service
    ? []
    : ranked.rows.filter((row) => !subject.route || (row.name || noRoute) === subject.route);
  const instances = subject.route ? upstreams.rows.filter((row) => services.includes(row.name)) : upstreams.rows;

  let counted = routes;
  if (subject.service) counted = instances;
  else if (subject.route === noRoute) counted = ranked.rows;

  return {
    from: Date.parse(ranked.from),
    requests: total(counted),
    active: step * points.filter((p) => p.requests).length,
    routes,
    instances,
    events: failures.events,
    missing: [...new Set([...failures.missing, ...upstreams.missing])],
  };
}

export function total(rows: Counts[]): number {
  return rows.reduce((n, row) => n + row.requests, 0);
}

/** The status that represents the class in which a status is counted. 429 and 499 have counters of their own. */
export function classOf(status: number): number {
  return status === 429 || status === 499 ? status : Math.min(500, status - (status % 100));
}

/** Counts the failures in the class of a status. A retried request is a failed attempt of its service. */
export function failuresLike(status: number, counts: Counts): number {
  if (status === 429) return counts.throttled;
  if (status === 499) return counts.canceled;
  return classOf(status) === 400 ? counts.status["4xx"] - counts.throttled - counts.canceled : counts.status["5xx"];
}

export function groupBy<T>(items: T[], key: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const group = groups.get(key(item));
    if (group) group.push(item);
    else groups.set(key(item), [item]);
  }
  return groups;
}
