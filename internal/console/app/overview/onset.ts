import { ended, type Period, periodQuery } from "../shared/filter.ts";
import { type Counts, type Failures, stats, type TimeSeries } from "../shared/metrics.ts";
import type { Seen } from "../shared/stream.ts";
import { like, lookback } from "./evidence.ts";
import { causeOf, type Suspect } from "./findings.ts";

/**
 * Returns the first point of the last run of failures. A point with less than a tenth of the run's failure rate is
 * healthy, and the run begins after enough healthy requests that five would have failed at that rate. Routine failures,
 * at the lower quartile of all rates, are not part of the run.
 */
function firstOfRun<T extends Counts>(points: T[], status: number): T | undefined {
  const rates = points.filter((p) => p.requests).map((p) => like(status, p) / p.requests),
    routine = rates.sort((a, b) => a - b)[rates.length >> 2] ?? 0;
  let first: T | undefined,
    failed = 0,
    requests = 0,
    healthy = 0;
  for (const point of [...points].reverse()) {
    const n = like(status, point),
      rate = requests && failed / requests;
    if (n > point.requests * (rate / 10 + (routine < rate / 3 ? 2 * routine : 0))) {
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
  cause: Seen[] | undefined,
  period: Period,
  signal: AbortSignal,
): Promise<number | undefined> {
  const { namespace, route, service, status = 500 } = suspect;
  const subject = route && status >= 400 ? { namespace, route } : { namespace, service };
  const to = cause ? Math.ceil(ended(cause[0]!)) + 1 : period.to;
  const range = periodQuery({ from: Math.min(period.from, to - lookback), to });
  const { points, step } = await stats<TimeSeries>("", { ...subject, ...range }, signal);
  const first = (subject.route || subject.service) && firstOfRun(points, status);
  if (!first) return cause && ended(cause.at(-1)!);
  const from = Date.parse(first.time),
    bar = { from, to: Math.min(from + step / 1e6, period.to) };
  const { events } = await stats<Failures>("failures", { ...subject, ...periodQuery(bar), limit: "1000" }, signal);
  const matches = (seen: Seen) => (cause ? causeOf(seen) === causeOf(suspect) : seen.status === status);
  const same = [...events, ...(cause ?? [])].filter((seen) => matches(seen) && ended(seen) >= from);
  const recorded = Math.min(period.to, ...same.map(ended));
  // If the bar has records of a similar status only, the run began with another cause.
  const other = cause && events.some((seen) => Math.floor(seen.status! / 100) === Math.floor(status / 100));
  return other ? recorded : Math.min(recorded, bar.to);
}
