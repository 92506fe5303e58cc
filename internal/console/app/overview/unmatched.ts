import { noRoute, type Period, periodQuery } from "../shared/filter.ts";
import { errors, type Query, type Ranking, stats, type TimeSeries } from "../shared/metrics.ts";

/**
 * Loads a series in which the share of failures can rise. Unmatched requests always fail, so their intervals get the
 * number of all requests to their namespace.
 */
export async function seriesOf(query: Query, signal: AbortSignal): Promise<TimeSeries> {
  const series = await stats<TimeSeries>("", query, signal);
  if (query.route !== noRoute) return series;

  const all = await stats<TimeSeries>("", { ...query, route: undefined, step: `${series.step / 1e9}s` }, signal);
  const requests = new Map(all.points.map((p) => [p.time, p.requests]));
  const points = series.points.map((p) => ({ ...p, requests: Math.max(p.requests, requests.get(p.time) ?? 0) }));
  return { ...series, points };
}

/**
 * Counts the requests of a period that are missing from routes which have lost most of their traffic, compared with the
 * time from `since` to that period. In the total of a namespace, the loss of a small route would look like chance.
 */
export async function lostByRoutes(
  namespace: string,
  since: number,
  period: Period,
  signal: AbortSignal,
): Promise<number> {
  const load = (p: Period) =>
    stats<Ranking>("routes", { namespace, ...periodQuery(p), sort: "requests", limit: "1000" }, signal);
  const [before, after] = await Promise.all([load({ from: since, to: period.from }), load(period)]);
  const received = new Map(after.rows.map((row) => [`${row.namespace}/${row.name}`, row.requests]));

  let lost = 0;
  for (const row of before.rows) {
    const expected = ((row.requests - errors(row)) * (period.to - period.from)) / (period.from - since);
    const missing = expected - (received.get(`${row.namespace}/${row.name}`) ?? 0);
    if (missing > Math.max(expected / 2, 2 * Math.sqrt(expected))) lost += missing;
  }
  return lost;
}
