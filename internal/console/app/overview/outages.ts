import { badge } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { noRoute, type Period, periodQuery, term } from "../shared/filter.ts";
import { clock, count, percent } from "../shared/format.ts";
import {
  errors,
  type Failures,
  qualified,
  type Ranked,
  type Ranking,
  stats,
  type TimeSeries,
} from "../shared/metrics.ts";
import type { Seen } from "../shared/stream.ts";
import { nodesOf } from "./causes.ts";
import { groupBy, lookback } from "./evidence.ts";
import { causeOf, isScan, isStray, minRequests, nameOf, rejectedByUpstream } from "./findings.ts";
import { isDeleted } from "./lastchanges.ts";
import {
  hasStopped,
  intervalsOf,
  joined,
  lastFailures,
  latest,
  minShare,
  type Run,
  shareOf,
  shiftOf,
} from "./shift.ts";
import { lostByRoutes, seriesOf } from "./unmatched.ts";

/** How many routes are examined. Most take one request, and a failing one a few more. */
export const maxExamined = 32;

/** How long a route without new requests counts as failing. */
export const recent = "5m";

/** How long before a rise of unmatched requests the usual traffic of routes is measured, in milliseconds. */
const usualTime = 300_000;

/** A route that is failing now. Without a name, it stands for the requests that have lost their route. */
export interface Outage extends Run {
  namespace: string;
  name: string;
  /** The newest stored requests of the most frequent cause. There may be none. */
  events: Seen[];
  /** How many requests have succeeded since the last interval with a failure. */
  succeeded: number;
}

export interface Outages {
  found: Outage[];
  /** Whether some routes with errors were not examined. */
  more: boolean;
  /** Whether no request has arrived, as when a directive before `dgate` responds to all. */
  idle: boolean;
  missing: string[];
}

/** Returns those of the failed requests that have the most frequent cause. */
export function ofMainCause(failed: Seen[]): Seen[] {
  const [events = []] = [...groupBy(failed, causeOf).values()].sort((a, b) => b.length - a.length);
  return events;
}

/** The status of a failed request, and its reason. */
export function failureText(seen: Seen): string {
  const reason = rejectedByUpstream(seen) ? `from service ${seen.service}` : (seen.reason ?? "").replace(/^\d{3} /, "");
  return `${seen.status} ${reason}`;
}

/** Returns the outage of a route, or undefined if it has recovered or its failures are no sign of an outage. */
async function examine(row: Ranked, signal: AbortSignal): Promise<Outage | undefined> {
  const { namespace, name } = row;
  const subject = { namespace, route: name || noRoute };
  const series = await seriesOf({ ...subject, since: `${lookback / 1000}s` }, signal);
  const intervals = intervalsOf(series);
  if (!intervals.length) return undefined;

  const shift = shiftOf(intervals, name ? minShare : 0);
  const run = shift ?? joined(intervals);
  const nearlyAllFail = shareOf(run) >= 0.9;
  const hasServerErrors = row.status["5xx"] >= Math.max(minRequests, minShare * row.requests);

  // The run may include an earlier incident, whose cause and share are not those of now.
  const last = lastFailures(intervals.filter((interval) => interval.from >= run.from));
  if (!last) return undefined;

  const failsAgain = !last.succeeded && last.run.failed >= minRequests && shareOf(last.run) > shareOf(run);
  const latestShare = shareOf(latest(intervals, (2 * minRequests) / shareOf(run)));
  const recovered = !failsAgain && latestShare < (shareOf(run) + (shift?.usual ?? 0)) / 2;
  if (recovered || !(shift || nearlyAllFail || hasServerErrors)) return undefined;

  const lastHasServerErrors = series.points.some((p) => p.status["5xx"] && Date.parse(p.time) >= last.run.from);

  const query = {
    ...subject,
    since: periodQuery(last.run).since,
    status: hasServerErrors && lastHasServerErrors ? "5xx" : undefined,
    limit: "100",
  };
  const failures = await stats<Failures>("failures", query, signal);
  const stored = failures.events.filter((e) => (e.namespace ?? "") === namespace && e.status! >= 400);
  const events = ofMainCause(stored);
  const [seen] = events;
  const outage = { ...last.run, to: run.to, namespace, name, events, succeeded: last.succeeded };

  // The route of a canary need not be stored.
  if (name && !seen?.canary && (await isDeleted("route", namespace, name, signal))) return undefined;
  if (hasServerErrors) return outage;
  if (name && seen && !isStray(seen) && (nearlyAllFail || seen.status! >= 500)) return outage;

  // Anyone can cause the remaining failures, so they count only if requests that used to succeed no longer do.
  if (shift) {
    // Without a namespace, the intervals also have the unmatched requests of all namespaces.
    if (!namespace && stored.length * 2 <= Math.min(100, outage.failed)) return undefined;
    if (isScan(events)) return shift.displaces && nearlyAllFail ? outage : undefined;
    if (shift.displaces && shareOf(shift) - shift.usual >= minShare) return outage;
    if (name) return undefined;

    const lost = await lostByRoutes(namespace, Math.max(intervals[0]!.from, shift.from - usualTime), shift, signal);
    return lost >= (shift.failed - shift.usual * shift.requests) / 2 ? outage : undefined;
  }

  if (!name || run.failed < run.requests) return undefined;
  if (seen && rejectedByUpstream(seen) && !isScan(events)) return outage;

  const { total } = await stats<TimeSeries>("", { ...subject, since: "24h", step: "1h" }, signal);
  return total.requests - errors(total) >= run.failed / 10 ? outage : undefined;
}

/** Finds the routes that are failing now, whatever the status. It examines those whose failures have grown most. */
export async function outages(signal: AbortSignal): Promise<Outages> {
  const now = await stats<Ranking>("routes", { since: recent, limit: "200" }, signal);
  const rows = now.rows.filter((row) => errors(row) >= minRequests);

  if (rows.length > maxExamined) {
    const before = await stats<Ranking>("routes", { since: "6h", until: recent, limit: "1000" }, signal);
    const usual = new Map(before.rows.map((row) => [nameOf(row), errors(row) / row.requests]));

    // Only part of the usual share is subtracted, so that an old outage comes before a busy route's routine failures.
    const growth = (row: Ranked) => errors(row) / row.requests - 0.9 * (usual.get(nameOf(row)) ?? 0);
    // The number counts too, or the few requests of a scanner to quiet routes would come first.
    const weight = (row: Ranked) => growth(row) * Math.sqrt(errors(row));
    rows.sort((a, b) => weight(b) - weight(a));
  }

  const examined = await Promise.all(rows.slice(0, maxExamined).map((row) => examine(row, signal)));
  const found = examined.filter((outage) => outage !== undefined).sort((a, b) => b.failed - a.failed);
  return { found, more: rows.length > maxExamined, idle: !now.rows.length, missing: now.missing };
}

/** The content of the overview's tile. `open` gets the period of an outage, and the filter term of its route. */
export function outageList(
  { found, more, idle, missing }: Outages,
  open: (period: Period, term: string) => void,
): Child[] {
  if (idle) return [h("p", { class: "muted" }, "No requests in the last 5 minutes")];
  if (!found.length && more) {
    return [h("p", { class: "muted" }, `No outage in the ${maxExamined} routes whose errors have grown most`)];
  }
  if (!found.length) return [h("p", { class: missing.length ? "muted" : "fine" }, "None is failing")];

  const entry = (outage: Outage) => {
    const [seen] = outage.events;
    const filterTerm = term("route", outage.namespace, outage.name || noRoute);
    const nodes = nodesOf(outage.events);
    const recovering = hasStopped(outage, outage.succeeded);

    return h(
      "button",
      { type: "button", class: "entry", "data-key": filterTerm, on: { click: () => open(outage, filterTerm) } },
      h(
        "span",
        { class: "entry-head" },
        h("b", {}, qualified(outage.namespace, outage.name || "(no route)")),
        recovering ? badge("recovering", "warn") : badge(`${percent(outage.failed, outage.requests)} fail`, "bad"),
      ),
      seen && h("small", { class: "clamp" }, failureText(seen)),
      outage.succeeded > 0 && h("small", {}, `The last ${count(outage.succeeded, "request")} succeeded`),
      h("small", {}, `Counted since ${clock(new Date(outage.from))}`, nodes && ` · ${nodes}`),
    );
  };
  return [
    h("ul", { class: "entries" }, ...found.map((outage) => h("li", {}, entry(outage)))),
    more && h("p", { class: "muted" }, "More routes may be failing."),
  ];
}
