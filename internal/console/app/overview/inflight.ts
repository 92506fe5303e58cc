import { type Child, h, link } from "../shared/dom.ts";
import { amount, count } from "../shared/format.ts";
import { qualified, type TimeSeries } from "../shared/metrics.ts";

/** How many routes the tile lists. */
const maxShown = 5;

export function totalInFlight({ inFlight = [] }: TimeSeries): number {
  return inFlight.reduce((sum, route) => sum + route.requests, 0);
}

/**
 * Lists the requests in flight by route. It gives no verdict, because an open stream looks like a request that hangs.
 */
export function inFlightList({ inFlight = [] }: TimeSeries): Child[] {
  if (!inFlight.length) return [h("p", { class: "muted" }, "None")];

  const rows = inFlight.slice(0, maxShown).map(({ namespace, route, requests }) =>
    h("li", {}, link(["route", namespace, route], qualified(namespace, route)), h("b", {}, amount(requests))),
  );
  const others = inFlight.length - rows.length;

  return [
    h("ul", { class: "in-flight-routes" }, ...rows),
    others > 0 && h("p", { class: "muted" }, `And ${count(others, "other route")}`),
    h("p", { class: "note" }, "Includes streams and WebSockets. The charts count a request when it ends."),
  ];
}
