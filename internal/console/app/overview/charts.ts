import { fill, h } from "../shared/dom.ts";
import { amount, clock, duration, percent, took } from "../shared/format.ts";
import type { Marker } from "../shared/markers.ts";
import { errors, type TimeSeries } from "../shared/metrics.ts";
import { type ChartOptions, type Measure, TimeChart } from "../shared/timechart.ts";
import type { Period } from "../shared/filter.ts";
import { intervalsOf, shiftOf } from "./shift.ts";

const failures: Measure[] = [
  { name: "5xx", tone: "tone-server", value: (c) => c.status["5xx"] },
  { name: "429", tone: "tone-throttled", value: (c) => c.throttled },
  { name: "Other 4xx", tone: "tone-client", value: (c) => c.status["4xx"] - c.throttled },
];
const succeeded: Measure = { name: "Succeeded", tone: "tone-ok", value: (c) => c.requests - errors(c) };
const percentiles: Measure[] = [
  { name: "p99", tone: "tone-client", value: (c) => c.p99 },
  { name: "p95", tone: "tone-main", value: (c) => c.p95 },
  { name: "Median", tone: "tone-ok", value: (c) => c.p50 },
];

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const countChartOptions = {
  shape: "bars",
  format: amount,
  formatTick: (n: number) => compact.format(n),
  least: 4,
} as const;

/** Charts has the totals and the charts of requests, errors and latency. */
export class Charts {
  readonly totals = h("dl", { class: "card totals" });
  readonly element: HTMLElement;
  private readonly noun: string;
  private readonly charts: TimeChart[];

  /** `noun` is what is counted: a service counts attempts. */
  constructor(
    noun: string,
    actions: Pick<ChartOptions, "openPeriod" | "openMarkers">,
    openLatency: (period: Period) => void,
  ) {
    this.noun = noun;
    this.charts = [
      new TimeChart({ title: noun, measures: [...failures, succeeded], ...countChartOptions, ...actions }),
      new TimeChart({ title: "Errors", measures: failures, ...countChartOptions, ...actions }),
      new TimeChart({
        title: "Latency",
        shape: "lines",
        measures: percentiles,
        format: took,
        formatTick: (ns) => (ns ? took(ns).replace(/\.0+ /, " ") : "0"),
        least: 4e5,
        ...actions,
        openPeriod: openLatency,
      }),
    ];
    this.element = h("div", { class: "charts" }, ...this.charts.map((chart) => chart.element));
  }

  /** `failing` is true if the series includes an outage that is still going on. */
  draw(series: TimeSeries, markers: Marker[], failing: boolean) {
    const unit = series.step === 60e9 ? "per minute" : `per ${duration(series.step)}`;
    for (const [i, chart] of this.charts.entries()) chart.draw(series, markers, i < 2 ? unit : "");

    const { total } = series;
    const share = (n: number) => (n ? percent(n, total.requests) : "");
    const errorTone = failing || shiftOf(intervalsOf(series))?.displaces ? "bad" : "";

    fill(
      this.totals,
      figure(this.noun, amount(total.requests), rate(series)),
      figure("Errors (4xx, 5xx)", amount(errors(total)), share(errors(total)), errorTone),
      figure(
        "Server errors (5xx)",
        amount(total.status["5xx"]),
        share(total.status["5xx"]),
        total.status["5xx"] ? "bad" : "",
      ),
      figure("Rate limited (429)", amount(total.throttled), share(total.throttled), total.throttled ? "warn" : ""),
      figure(
        "Latency (p95)",
        total.p95 === undefined ? "–" : took(total.p95),
        total.p50 === undefined ? "" : `median ${took(total.p50)}`,
      ),
    );
  }

  select(period: Period | undefined) {
    for (const chart of this.charts) chart.select(period);
  }

  close() {
    for (const chart of this.charts) chart.close();
  }
}

/**
 * The average rate of the whole intervals since the first request. The gateway may have started during the interval of
 * that request, and the last one has not ended.
 */
function rate({ points, step }: TimeSeries): string {
  const first = points.findIndex((point) => point.requests > 0);
  const wholeIntervals = points.slice(first + 1, -1);
  const requests = wholeIntervals.reduce((sum, point) => sum + point.requests, 0);
  if (!requests) return "";

  const perSecond = requests / ((wholeIntervals.length * step) / 1e9);
  const since = first > 0 ? ` since ${clock(wholeIntervals[0]!.time)}` : "";
  if (perSecond >= 1) return `${amount(perSecond)} per second${since}`;
  return perSecond * 60 >= 1 ? `${amount(perSecond * 60)} per minute${since}` : "";
}

function figure(name: string, value: string, detail: string, tone = ""): HTMLElement {
  return h("div", {}, h("dt", {}, name), h("dd", {}, h("b", { class: tone }, value), h("span", {}, detail)));
}
