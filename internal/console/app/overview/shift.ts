import { errors, type TimeSeries } from "../shared/metrics.ts";
import { minRequests, rise } from "./findings.ts";

/** The least share of failed requests that matters, and the least rise of that share. */
export const minShare = 0.05;

/**
 * By how many standard errors a share must rise. Hundreds of split points are tried, so chance would often reach two.
 */
const minStandardErrors = 4;

/** Consecutive intervals of a series. */
export interface Run {
  from: number;
  to: number;
  requests: number;
  failed: number;
}

/** The last intervals of a series, in which a greater share of requests has failed than before. */
export interface Shift extends Run {
  /** The share before them. */
  usual: number;
  /** Whether the failures have replaced successes. Those of a scanner come in addition to the successes. */
  displaces: boolean;
}

export const shareOf = ({ failed, requests }: Run) => failed / requests;

/** The intervals that have requests. The last one may not be over. */
export function intervalsOf({ points, step }: TimeSeries, failures = errors): Run[] {
  return points.flatMap((p) => {
    const from = Date.parse(p.time);
    const to = Math.min(from + step / 1e6, Math.max(Date.now(), from + 1000));
    return p.requests ? [{ from, to, requests: p.requests, failed: failures(p) }] : [];
  });
}

/** Adds up intervals, of which there must be at least one. */
export function joined(intervals: Run[]): Run {
  return intervals.reduce(
    (a, b) => ({ from: a.from, to: b.to, requests: a.requests + b.requests, failed: a.failed + b.failed }),
  );
}

/** Adds up as many of the last intervals as it takes to have a number of requests. */
export function latest(intervals: Run[], requests: number): Run {
  let first = intervals.length - 1;
  let needed = requests;
  while (first > 0) {
    needed -= intervals[first]!.requests;
    if (needed > 0) first--;
    else break;
  }
  return joined(intervals.slice(first));
}

/** Reports whether failures have stopped: chance explains so many requests without one in under 1 % of cases. */
export function hasStopped({ failed, requests }: Pick<Run, "failed" | "requests">, requestsWithout: number): boolean {
  // One more request keeps a few failures from passing for a certain one.
  const share = Math.min(failed, requests) / (requests + 1);
  return (1 - share) ** requestsWithout < 0.01;
}

/** The last run of failures, without earlier ones from which the route had recovered, and the successes after it. */
export function lastFailures(intervals: Run[]): { run: Run; succeeded: number } | undefined {
  let run: Run | undefined;
  let succeeded = 0;
  let healthy = 0;

  for (const interval of intervals.toReversed()) {
    if (!run) {
      if (interval.failed) run = interval;
      else succeeded += interval.requests;
    } else if (shareOf(interval) < shareOf(run) / 10) {
      healthy += interval.requests;
      if (hasStopped(run, healthy)) break;
    } else {
      run = joined([interval, { ...run, requests: run.requests + healthy }]);
      healthy = 0;
    }
  }
  return run && { run, succeeded };
}

/**
 * Splits the intervals where the share of failures rises most clearly, and by at least `minGrowth`. It returns
 * undefined if chance explains that rise.
 */
export function shiftOf(intervals: Run[], minGrowth = minShare): Shift | undefined {
  if (!intervals.length) return undefined;

  const overall = shareOf(joined(intervals));
  let shift: Shift | undefined;
  let bestSignificance = minStandardErrors * Math.sqrt(overall * (1 - overall));

  for (let i = 1; i < intervals.length; i++) {
    const before = joined(intervals.slice(0, i));
    const after = joined(intervals.slice(i));
    const usual = shareOf(before);
    const growth = shareOf(after) - usual;
    const significance = growth / Math.sqrt(1 / before.requests + 1 / after.requests);
    if (significance <= bestSignificance || growth < minGrowth) continue;
    if (rise({ count: after.failed, expected: usual * after.requests }) < minRequests) continue;

    const successesBefore = before.requests - before.failed;
    const expectedSuccesses = (successesBefore * (after.to - after.from)) / (after.from - before.from);
    const lost = expectedSuccesses - (after.requests - after.failed);
    const displaces =
      lost > 2 * Math.sqrt(expectedSuccesses) && lost >= Math.min(expectedSuccesses, growth * after.requests) / 2;

    shift = { ...after, usual, displaces };
    bestSignificance = significance;
  }
  return shift;
}
