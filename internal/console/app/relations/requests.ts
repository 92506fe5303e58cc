import { totalInFlight } from "../overview/inflight.ts";
import { data } from "../shared/api.ts";
import { type Card, card, note } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { amount, percent, took } from "../shared/format.ts";
import type { TimeSeries } from "../shared/metrics.ts";

/**
 * Shows what a route's clients have got. Unlike the attempts of its upstreams, that includes the gateway's responses.
 */
export function requestsCard(namespace: string, route: string): Card {
  const query = new URLSearchParams({ namespace, route, since: "15m", step: "1m" });
  return card({ title: "This route", live: true, load: () => data<TimeSeries>(`stats?${query}`), render });
}

function render(series: TimeSeries): Child[] {
  const { requests, status, p50, p95 } = series.total;
  const share = (n: number) => (n ? `${amount(n)} (${percent(n, requests)})` : "0");

  return [
    facts([
      ["Requests", amount(requests)],
      ["Client errors (4xx)", share(status["4xx"])],
      ["Server errors (5xx)", h("span", { class: status["5xx"] ? "bad" : "" }, share(status["5xx"]))],
      ["Latency (median)", p50 !== undefined && took(p50)],
      ["Latency (p95)", p95 !== undefined && took(p95)],
      ["In flight now", amount(totalInFlight(series))],
    ]),
    note("The other figures cover the requests that have ended in the last 15 minutes."),
    series.missing.length > 0 && h("p", { class: "warn" }, `No response from ${series.missing.join(", ")}.`),
  ];
}
