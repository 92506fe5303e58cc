import { totalInFlight } from "../overview/inflight.ts";
import { failureText, ofMainCause } from "../overview/outages.ts";
import { data } from "../shared/api.ts";
import { type Card, card } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { amount, percent, took } from "../shared/format.ts";
import { errors, type Failures, type TimeSeries } from "../shared/metrics.ts";

interface Traffic {
  series: TimeSeries;
  mainError?: string;
}

/**
 * Shows what a route's clients have got. Unlike the attempts of its upstreams, that includes the gateway's responses.
 */
export function requestsCard(namespace: string, route: string): Card {
  const query = new URLSearchParams({ namespace, route, since: "15m" });

  const load = async (): Promise<Traffic> => {
    const series = await data<TimeSeries>(`stats?${query}&step=1m`);
    if (!errors(series.total)) return { series };

    const { events } = await data<Failures>(`stats/failures?${query}&limit=100`);
    const [seen] = ofMainCause(events.filter(({ status = 0 }) => status >= 400));
    return { series, mainError: seen && failureText(seen) };
  };

  const period = h("span", { class: "muted" }, "Last 15 minutes");
  return card({ title: "This route", action: period, live: true, load, render });
}

function render({ series, mainError }: Traffic): Child[] {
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
    mainError && h("p", { class: "reason" }, `Most frequent error: ${mainError}`),
    series.missing.length > 0 && h("p", { class: "warn" }, `No response from ${series.missing.join(", ")}.`),
  ];
}
