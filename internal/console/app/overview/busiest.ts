import { periodText } from "../shared/axes.ts";
import { type Card, card, note } from "../shared/card.ts";
import { type Child, h, link } from "../shared/dom.ts";
import { type Period, periodQuery } from "../shared/filter.ts";
import { amount, date } from "../shared/format.ts";
import { type Merged, type Ranking, stats } from "../shared/metrics.ts";
import { list } from "../shared/store.ts";
import { servicesOf } from "../shared/use.ts";

const msPerMinute = 60_000;
const retention = 24 * 60 * msPerMinute;

/** A table shows this many of the busiest names of each period. */
const maxShown = 5;

/** The most rows that the server returns. */
const maxRows = 1000;

/** Requests by name, the busiest first. Any name, listed or not, may have up to `undercount` more. */
interface RequestCounts {
  rows: { name: string; requests: number }[];
  undercount: number;
}

/** See `GET /dgate/stats/consumers`. */
type Consumers = RequestCounts & Merged & { completeFrom: string };

/** A route or a service. */
type Subject = { namespace: string; route?: string; service?: string };

function table(kind: "Consumer" | "Route", namespace: string, countsByPeriod: RequestCounts[]): Child {
  const names = new Set(countsByPeriod.flatMap(({ rows }) => rows.slice(0, maxShown).map((r) => r.name)));
  if (!names.size) return undefined;

  const cell = (name: string, { rows, undercount }: RequestCounts) => {
    const counted = rows.find((r) => r.name === name)?.requests ?? 0;
    return h("td", {}, amount(counted), undercount > 0 && `–${amount(counted + undercount)}`);
  };

  const row = (name: string) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, h("span", { title: name }, link([kind.toLowerCase(), namespace, name], name))),
      ...countsByPeriod.map((counts) => cell(name, counts)),
    );

  const columns = [kind, "Now", "Before"].map((name) => h("th", { scope: "col" }, name));
  return h(
    "div",
    { class: "ranking busiest" },
    h("table", {}, h("thead", {}, h("tr", {}, ...columns)), h("tbody", {}, ...[...names].map(row))),
  );
}

/** Counts all requests of the routes that name a service, in each period. */
async function routesOf(
  { namespace, service }: Subject,
  periods: Period[],
  signal: AbortSignal,
): Promise<RequestCounts[]> {
  if (!service) return [];

  const routes = await list("route", namespace);
  const names = new Set(routes.filter((r) => servicesOf(r).includes(service)).map((r) => r.name));

  const load = async (period: Period) => {
    const query = { namespace, ...periodQuery(period), sort: "requests", limit: String(maxRows) };
    const { from, to, rows } = await stats<Ranking>("routes", query, signal);
    return { from, to, rows: rows.filter((r) => names.has(r.name)), undercount: rows[maxRows - 1]?.requests ?? 0 };
  };

  const countsByPeriod = await Promise.all(periods.map(load));
  const [now, before] = countsByPeriod;

  // Older statistics have longer intervals, so both periods may count the same requests.
  const overlap = now && before && Date.parse(before.to) - Date.parse(now.from) >= msPerMinute;
  return overlap ? [] : countsByPeriod;
}

/** Shows who sent the most requests in the whole minutes of a period, and in as many minutes before. */
export async function busiest(subject: Subject, period: Period, signal: AbortSignal): Promise<Child[]> {
  const now = {
    from: Math.floor(period.from / msPerMinute) * msPerMinute,
    to: Math.ceil(period.to / msPerMinute) * msPerMinute,
  };
  const before = { from: 2 * now.from - now.to, to: now.from };

  const load = (p: Period) => stats<Consumers>("consumers", { ...subject, ...periodQuery(p) }, signal);
  const [routes, ...consumers] = await Promise.all([routesOf(subject, [now, before], signal), load(now), load(before)]);

  const missing = [...new Set(consumers.flatMap((c) => c.missing))];
  const completeFrom = new Date(Math.max(Date.parse(consumers[1].completeFrom), Date.now() - retention));
  const inexact = consumers.some((c) => c.undercount > 0);
  const anyCounted = inexact || consumers.some((c) => c.rows.length > 0);

  return [
    table("Consumer", subject.namespace, consumers) || (!inexact && note("No requests of consumers were counted.")),
    table("Route", subject.namespace, routes),
    note(`Now is ${periodText(now)}${now.to > Date.now() ? ", so far" : ""}. Before is ${periodText(before)}.`),
    inexact && note("There are too many consumers to count each exactly."),
    anyCounted &&
      completeFrom.getTime() > before.from &&
      note(`Consumers are fully counted only since ${date(completeFrom.toISOString())}.`),
    missing.length > 0 && h("p", { class: "warn" }, `Missing: the consumers of ${missing.join(", ")}.`),
  ];
}

/** Shows the last 15 minutes on the page of a route or a service. */
export function busiestCard(subject: Subject): Card {
  return card({
    title: "Most requests",
    load: () => busiest(subject, { from: Date.now() - 14 * msPerMinute, to: Date.now() }, new AbortController().signal),
    render: (content) => content,
  });
}
