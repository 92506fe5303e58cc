import { ended, type Period, periodQuery } from "../shared/filter.ts";
import { type Counts, type Failures, stats, type TimeSeries } from "../shared/metrics.ts";
import type { Cause, Suspect } from "./causes.ts";

/** How far back the start of failures is looked for at least, in milliseconds. Nodes have their shortest steps for it. */
const lookback = 50 * 60_000;

/** Counts the failures that are like those with a status. A retried request is a failed attempt of its service. */
function like(status: number, counts: Counts): number {
  if (status === 429) return counts.throttled;
  return status >= 400 && status < 500 ? counts.status["4xx"] - counts.throttled : counts.status["5xx"];
}

/**
 * Returns the first point of the last run of failures. A point with less than a tenth of the run's failure rate is
 * healthy, and the run begins after enough healthy requests that five would have failed at that rate.
 */
function firstOfRun<T extends Counts>(points: T[], status: number): T | undefined {
  let first: T | undefined,
    failed = 0,
    requests = 0,
    healthy = 0;
  for (const point of [...points].reverse()) {
    const n = like(status, point),
      rate = requests && failed / requests;
    if (n > (point.requests * rate) / 10) {
      [first, failed, requests, healthy] = [point, failed + n, requests + healthy + point.requests, 0];
    } else if (first && (healthy += point.requests) * rate >= 5) break;
  }
  return first;
}

/**
 * Returns the time by which the failures of a suspect had begun, which may be before the period but not after it.
 * It goes by the counts, because nodes drop records. `cause` has the suspect's records in the period.
 */
export async function onset(
  suspect: Suspect,
  cause: Cause | undefined,
  period: Period,
  signal: AbortSignal,
): Promise<number | undefined> {
  const { namespace, route, service, status = 500 } = suspect;
  const subject = route && status >= 400 ? { namespace, route } : { namespace, service };
  const to = cause ? Math.ceil(ended(cause[0])) + 1 : period.to;
  const range = periodQuery({ from: Math.min(period.from, to - lookback), to });
  const { points, step } = await stats<TimeSeries>("", { ...subject, ...range }, signal);
  const first = (subject.route || subject.service) && firstOfRun(points, status);
  if (!first) return cause && ended(cause.at(-1)!);
  const from = Date.parse(first.time),
    bar = { from, to: Math.min(from + step / 1e6, period.to) };
  const { events } = await stats<Failures>("failures", { ...subject, ...periodQuery(bar), limit: "1000" }, signal);
  const same = [...events, ...(cause ?? [])].filter((seen) => seen.status === status && ended(seen) >= from);
  const recorded = Math.min(period.to, ...same.map(ended));
  // If the bar has records of a similar status only, the run began with another cause.
  const other = cause && events.some((seen) => Math.floor(seen.status! / 100) === Math.floor(status / 100));
  return other ? recorded : Math.min(recorded, bar.to);
}
