import { errors, type TimeSeries } from "../shared/metrics.ts";
import { fewest, rise } from "./findings.ts";

/** The least share of failed requests that matters, and the least rise of that share. */
export const leastShare = 0.05;

/** By how many standard errors a share must rise. Hundreds of divisions are tried, so chance would often reach two. */
const leastErrors = 4;

/** Consecutive steps of a series. */
export interface Run {
  from: number;
  to: number;
  requests: number;
  failed: number;
}

/** The steps from which on a greater share of requests has failed. */
export interface Shift extends Run {
  /** The share before them. */
  usual: number;
  /** Whether the failures have taken the place of successes. Those of a scanner come on top. */
  displaces: boolean;
}

export const shareOf = ({ failed, requests }: Run) => failed / requests;

/** The steps that have requests. The last one may not be over. */
export function stepsOf({ points, step }: TimeSeries, failures = errors): Run[] {
  return points.flatMap((p) => {
    const from = Date.parse(p.time),
      to = Math.min(from + step / 1e6, Math.max(Date.now(), from + 1000));
    return p.requests ? [{ from, to, requests: p.requests, failed: failures(p) }] : [];
  });
}

/** Adds up at least one step. */
export function joined(steps: Run[]): Run {
  return steps.reduce((a, b) => ({ from: a.from, to: b.to, requests: a.requests + b.requests, failed: a.failed + b.failed }));
}

/** Adds up as many of the last steps as it takes to have a number of requests. */
export function latest(steps: Run[], requests: number): Run {
  let first = steps.length - 1;
  while (first > 0 && (requests -= steps[first]!.requests) > 0) first--;
  return joined(steps.slice(first));
}

/** Divides steps where the share of failures rises most clearly, and by `least`, unless chance explains that rise. */
export function shiftOf(steps: Run[], least = leastShare): Shift | undefined {
  if (!steps.length) return undefined;
  const overall = shareOf(joined(steps));
  let shift: Shift | undefined,
    clearest = leastErrors * Math.sqrt(overall * (1 - overall));
  for (let i = 1; i < steps.length; i++) {
    const before = joined(steps.slice(0, i)),
      after = joined(steps.slice(i)),
      usual = shareOf(before),
      growth = shareOf(after) - usual,
      clarity = growth / Math.sqrt(1 / before.requests + 1 / after.requests);
    if (clarity <= clearest || growth < least || rise({ count: after.failed, expected: usual * after.requests }) < fewest) continue;
    const due = ((before.requests - before.failed) * (after.to - after.from)) / (after.from - before.from),
      lost = due - (after.requests - after.failed),
      displaces = lost > 2 * Math.sqrt(due) && lost >= Math.min(due, growth * after.requests) / 2;
    [shift, clearest] = [{ ...after, usual, displaces }, clarity];
  }
  return shift;
}
