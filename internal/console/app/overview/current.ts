import { ended, noRoute, type Period, periodQuery } from "../shared/filter.ts";
import { type Finding, isScan, isStray, minRequests, rise } from "./findings.ts";
import { hasStopped, intervalsOf, joined } from "./shift.ts";
import { seriesOf } from "./unmatched.ts";

/** For how many findings it is checked whether they have ended. Each takes a request. */
const maxChecked = 10;

const firstTime = ({ events }: Finding) => Math.min(...events.map(ended));
const lastTime = ({ events }: Finding) => Math.max(...events.map(ended));

/** Adds `afterwards` to a finding whose failures have stopped within the period. */
async function withEnd(finding: Finding, period: Period, signal: AbortSignal): Promise<Finding> {
  if (!finding.events.length) return finding;

  const { namespace, route = noRoute } = finding.suspect;
  const sinceFirst = periodQuery({ from: Math.min(firstTime(finding), period.to - 1), to: period.to });
  const intervals = intervalsOf(await seriesOf({ namespace, route, ...sinceFirst }, signal));
  const during = intervals.filter((interval) => interval.from <= lastTime(finding));
  const later = intervals.slice(during.length);
  if (!during.length || !later.length) return finding;

  const afterwards = joined(later);
  const failures = { requests: joined(during).requests, failed: finding.count };
  return hasStopped(failures, afterwards.requests) ? { ...finding, afterwards } : finding;
}

/** Reports whether a finding is a newer incident than one that has ended. */
function supersedes(finding: Finding, old: Finding): boolean {
  const { suspect, events, afterwards } = finding;
  if (!events.length || !rise(finding) || isScan(events)) return false;
  if (!afterwards && !isStray(suspect)) return true;

  // What has ended too, or what any stranger can cause, must be a clear rise after the old incident.
  const isSameRoute = suspect.namespace === old.suspect.namespace && suspect.route === old.suspect.route;
  const followed = firstTime(finding) > lastTime(old) && rise(finding) >= minRequests;
  return followed && (!afterwards || isSameRoute);
}

/** Marks the ranked findings that have ended. If the first has, a newer incident takes its place, however small. */
export async function currentFirst(ranking: Finding[], period: Period, signal: AbortSignal): Promise<Finding[]> {
  const checked = await Promise.all(ranking.slice(0, maxChecked).map((finding) => withEnd(finding, period, signal)));
  const all = [...checked, ...ranking.slice(maxChecked)];
  const [largest] = checked;
  if (!largest?.afterwards) return all;

  const newer = checked.filter((finding) => supersedes(finding, largest));
  const current = newer.find((finding) => !finding.afterwards) ?? newer.sort((a, b) => lastTime(b) - lastTime(a))[0];
  return current ? [current, ...all.filter((finding) => finding !== current)] : all;
}
