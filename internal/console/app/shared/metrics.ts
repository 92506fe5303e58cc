import { data } from "./api.ts";
import { scope } from "./scope.ts";
import type { Seen } from "./stream.ts";

/** The requests of a period, or the attempts of a service: see `GET /dgate/stats`. */
export interface Counts {
  requests: number;
  status: Record<"1xx" | "2xx" | "3xx" | "4xx" | "5xx", number>;
  /** The 429 responses among 4xx. */
  throttled: number;
  /** The 499s among 4xx: the client left. */
  canceled: number;
  p50?: number;
  p95?: number;
  p99?: number;
}

/** A response that is merged from all nodes. `missing` names those whose data it lacks. */
export interface Merged {
  missing: string[];
}

export interface TimeSeries extends Merged {
  from: string;
  to: string;
  /** The interval between two points, in nanoseconds. */
  step: number;
  points: (Counts & { time: string })[];
  total: Counts;
  /** The routes with requests in flight now, the busiest first. It is missing if there are none. */
  inFlight?: { namespace: string; route: string; requests: number }[];
}

/** The counts of a route or a service, or with an address, of one upstream of that service. */
export type Ranked = Counts & { namespace: string; name: string; address?: string };

export interface Ranking extends Merged {
  from: string;
  to: string;
  rows: Ranked[];
}

export interface Failures extends Merged {
  /** Newest first. */
  events: Seen[];
  more: number;
}

/** Query parameters. Empty ones are left out. */
export type Query = Record<string, string | undefined>;

/** Requests statistics below `/dgate/stats`, by default those of the chosen namespace. */
export function stats<T>(path: string, query: Query, signal: AbortSignal): Promise<T> {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries({ ...query, namespace: query.namespace || scope() }))
    if (value) parameters.set(name, value);
  return data<T>(`stats${path && "/" + path}?${parameters}`, { signal });
}

/** What "Errors" means on every page: responses with a status of 400 or more. */
export function errors(counts: Counts): number {
  return counts.status["4xx"] + counts.status["5xx"];
}

/** The name of a resource, with its namespace unless that is implied. */
export function qualified(namespace: string | undefined, name: string): string {
  return !namespace || namespace === (scope() || "default") ? name : `${namespace}/${name}`;
}
