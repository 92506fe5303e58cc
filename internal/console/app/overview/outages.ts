import { badge } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { type Period, periodQuery, term } from "../shared/filter.ts";
import { clock, percent } from "../shared/format.ts";
import { errors, type Failures, qualified, type Ranked, type Ranking, stats, type TimeSeries } from "../shared/metrics.ts";
import type { Seen } from "../shared/stream.ts";
import { nodesOf } from "./causes.ts";
import { grouped, lookback } from "./evidence.ts";
import { causeOf, fewest, isScan, isStray, nameOf, rejectedByUpstream } from "./findings.ts";
import { joined, latest, leastShare, type Run, shareOf, shiftOf, stepsOf } from "./shift.ts";

/** How many routes are examined. Each takes up to three requests. */
const maxExamined = 8;

/** How long a route without new requests counts as failing. */
const recent = "5m";

/** A route that is failing now. Without a name, it stands for the requests that have lost their route. */
export interface Outage extends Run {
  namespace: string;
  name: string;
  /** The newest stored requests of the most frequent cause. There may be none. */
  events: Seen[];
}

export interface Outages {
  found: Outage[];
  /** Whether there are probably more. */
  more: boolean;
  missing: string[];
}

async function examine(row: Ranked, signal: AbortSignal): Promise<Outage | undefined> {
  const { namespace, name } = row,
    subject = { namespace, route: name },
    steps = stepsOf(await stats<TimeSeries>("", { ...subject, since: `${lookback / 1000}s` }, signal));
  if (!steps.length) return undefined;
  const shift = shiftOf(steps),
    run = shift ?? joined(steps),
    down = shareOf(run) >= 0.9,
    broken = row.status["5xx"] >= Math.max(fewest, leastShare * row.requests),
    recovered = shareOf(latest(steps, (2 * fewest) / shareOf(run))) < (shareOf(run) + (shift?.usual ?? 0)) / 2;
  if (recovered || !(shift || down || broken)) return undefined;

  const query = { ...subject, since: periodQuery(run).since, status: broken ? "5xx" : undefined, limit: "100" },
    stored = (await stats<Failures>("failures", query, signal)).events.filter((e) => (e.route ?? "") === name && e.status! >= 400),
    [events = []] = [...grouped(stored, causeOf).values()].sort((a, b) => b.length - a.length),
    [seen] = events,
    outage = { ...run, namespace, name, events };
  if (broken || (name && seen && !isStray(seen))) return outage;

  // Anyone can cause the remaining failures, so they count only if requests that used to succeed no longer do.
  if (shift) {
    const own = name || stored.length * 2 > Math.min(100, run.failed); // without a name, the steps are those of all routes
    return own && shift.displaces && (down || !isScan(events)) ? outage : undefined;
  }
  if (!name || run.failed < run.requests) return undefined;
  if (seen && rejectedByUpstream(seen) && !isScan(events)) return outage;
  const { total } = await stats<TimeSeries>("", { ...subject, since: "24h", step: "1h" }, signal);
  return total.requests - errors(total) >= run.failed / 10 ? outage : undefined;
}

/** Finds the routes that are failing now, whatever the status. It examines those whose failures have grown most. */
export async function outages(signal: AbortSignal): Promise<Outages> {
  const now = await stats<Ranking>("routes", { since: recent, limit: "200" }, signal);
  const rows = now.rows.filter((row) => errors(row) >= fewest);
  if (rows.length > maxExamined) {
    const before = await stats<Ranking>("routes", { since: "6h", until: recent, limit: "1000" }, signal),
      usual = new Map(before.rows.map((row) => [nameOf(row), errors(row) / row.requests]));
    // A part of the usual share remains, so that an old outage comes before a busy route's routine failures.
    const growth = (row: Ranked) => errors(row) / row.requests - 0.9 * (usual.get(nameOf(row)) ?? 0);
    rows.sort((a, b) => growth(b) - growth(a));
  }
  const examined = await Promise.all(rows.slice(0, maxExamined).map((row) => examine(row, signal))),
    found = examined.filter((o) => o !== undefined).sort((a, b) => b.failed - a.failed);
  return { found, more: rows.length > maxExamined && found.length > maxExamined / 2, missing: now.missing };
}

/** The content of the overview's tile. `open` gets the period of an outage, and the filter term of its route. */
export function outageList({ found, more, missing }: Outages, open: (period: Period, term: string) => void): Child[] {
  if (!found.length) return [h("p", { class: missing.length ? "muted" : "fine" }, "None is failing")];
  const entry = (o: Outage) => {
    const [seen] = o.events,
      selects = o.name && term("route", o.namespace, o.name),
      why = seen && (rejectedByUpstream(seen) ? `from service ${seen.service}` : (seen.reason ?? "").replace(/^\d{3} /, "")),
      nodes = nodesOf(o.events);
    return h(
      "button",
      { type: "button", class: "entry", "data-key": selects, on: { click: () => open(o, selects) } },
      h(
        "span",
        { class: "entry-head" },
        h("b", {}, qualified(o.namespace, o.name || "(no route)")),
        badge(`${percent(o.failed, o.requests)} fail`, "bad"),
      ),
      seen && h("small", { class: "clamp" }, `${seen.status} ${why}`),
      h("small", {}, `Counted since ${clock(new Date(o.from))}`, nodes && ` · ${nodes}`),
    );
  };
  return [
    h("ul", { class: "entries" }, ...found.map((o) => h("li", {}, entry(o)))),
    more && h("p", { class: "muted" }, "More routes may be failing."),
  ];
}
