import { ended, noRoute, type Period, periodQuery } from "../shared/filter.ts";
import { type Counts, type Failures, type Query, stats } from "../shared/metrics.ts";
import { failuresLike, lookback } from "./evidence.ts";
import { causeOf, type Finding } from "./findings.ts";
import { seriesOf } from "./unmatched.ts";

/** When the failures or delays of a finding began. */
export interface Onset {
  /**
   * The start of the last healthy interval before them, if there is one. A change in that interval may have come after
   * its requests.
   */
  healthy: number | undefined;
  /** The time by which they had begun. */
  began: number;
}

type Interval = Counts & Period;

/** The usual interval of a whole day's series, in milliseconds. */
const dayInterval = 300_000;

/** How late a busy node may end an interval, in milliseconds. */
const samplingDelay = 2000;

/** Loads the intervals that have requests, back to the oldest data. The recent ones are as short as possible. */
async function intervalsUntil(subject: Query, to: number, signal: AbortSignal): Promise<Interval[]> {
  const load = async (period: Period) => {
    const { points, step } = await seriesOf({ ...subject, ...periodQuery(period) }, signal);
    return points.map((p) => ({ ...p, from: Date.parse(p.time), to: Date.parse(p.time) + step / 1e6 }));
  };

  const from = Math.floor((to - lookback) / dayInterval) * dayInterval;
  const [older, recent] = await Promise.all([load({ from: 0, to: from }), load({ from, to })]);
  return [...older.filter((interval) => interval.to <= from), ...recent].filter((interval) => interval.requests);
}

/**
 * Returns the first point of the last run of failures. A point with less than a tenth of the run's failure rate is
 * healthy, and the run begins after enough healthy requests that chance explains them in under 1 % of cases.
 * Routine failures, at the lower quartile of all rates, are not part of the run.
 */
function firstOfRun<T extends Counts>(points: T[], status: number): T | undefined {
  const rates = points.filter((p) => p.requests).map((p) => failuresLike(status, p) / p.requests);
  const routineRate = rates.sort((a, b) => a - b)[rates.length >> 2] ?? 0;

  let first: T | undefined;
  let failed = 0;
  let requests = 0;
  let healthy = 0;
  for (const point of [...points].reverse()) {
    const failedInPoint = failuresLike(status, point);
    const rate = requests && failed / requests;
    const threshold = rate / 10 + (routineRate < rate / 3 ? 2 * routineRate : 0);

    if (failedInPoint > point.requests * threshold) {
      first = point;
      failed += failedInPoint;
      requests += healthy + point.requests;
      healthy = 0;
    } else if (first) {
      healthy += point.requests;
      if ((1 - rate) ** healthy < 0.01) break;
    }
  }
  return first;
}

/** Returns the end of the first interval in the last run of slow ones. */
function firstDelay({ suspect, slow }: Finding, intervals: Interval[]): number | undefined {
  // The intervals are those of the whole service, in which one slow upstream may show only in the highest percentile.
  const field = suspect.upstream ? "p99" : slow!.field;

  let first: Interval | undefined;
  for (const interval of [...intervals].reverse()) {
    if ((interval[field] ?? 0) >= (slow!.usual + slow!.now) / 2) first = interval;
    else if (first) break;
  }
  return first?.to;
}

/** Returns the time of the first failure. Its interval is found from the counts, because nodes drop records. */
async function firstFailure(
  { suspect, events: known }: Finding,
  subject: Query,
  intervals: Interval[],
  signal: AbortSignal,
) {
  const { status = 500 } = suspect;
  const first = firstOfRun(intervals, status);
  if (!first) return known.length ? ended(known.at(-1)!) : undefined;

  const load = async (to: number, only?: string) => {
    const query = { ...subject, ...periodQuery({ from: first.from, to }), status: only, limit: "1000" };
    return (await stats<Failures>("failures", query, signal)).events;
  };
  const [inInterval, inRun] = await Promise.all([load(first.to), load(intervals.at(-1)!.to, String(status))]);
  const same = [...inInterval, ...inRun, ...known].filter(
    (seen) => causeOf(seen) === causeOf(suspect) && ended(seen) >= first.from,
  );
  if (!same.length) return first.to;

  const recorded = Math.min(...same.map(ended));
  // If the interval has records of a similar status but none of this cause, the run began with another cause.
  const hasSimilarRecords = inInterval.some((seen) => Math.floor(seen.status! / 100) === Math.floor(status / 100));
  return hasSimilarRecords || recorded < first.to + samplingDelay ? recorded : first.to;
}

/** Finds the onset of a finding, which may be before its period but not after it. */
export async function onset(finding: Finding, period: Period, signal: AbortSignal): Promise<Onset> {
  const { namespace, route, service, status = 500 } = finding.suspect;
  const byService = service && (!route || status < 400);
  const subject = byService ? { namespace, service } : { namespace, route: route ?? noRoute };
  const [newest] = finding.events;

  const intervals = await intervalsUntil(subject, newest ? Math.ceil(ended(newest)) + 1 : period.to, signal);
  const first = finding.slow ? firstDelay(finding, intervals) : await firstFailure(finding, subject, intervals, signal);
  if (first === undefined) return { healthy: undefined, began: period.to };

  // Times lose their fractions of a millisecond when they are parsed, so an event of the failed request can seem later.
  return { healthy: intervals.filter((interval) => interval.to < first).at(-1)?.from, began: Math.ceil(first) };
}
