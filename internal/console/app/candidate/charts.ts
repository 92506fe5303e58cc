import { h } from "../shared/dom.ts";
import { amount, duration, percent } from "../shared/format.ts";
import { type Measure, TimeChart } from "../shared/timechart.ts";
import { type Group, type Point, rate, type Report, type Signal } from "./report.ts";

/** The chart has at least this many points, so that the first bars do not fill it. */
const minPoints = 30;

function measuresOfBoth(value: (group: Group) => number | undefined): Measure<Point>[] {
  return [
    { name: "Baseline", tone: "tone-ok", value: (p) => value(p.live) },
    { name: "Canary", tone: "tone-canary", value: (p) => value(p.canary) },
  ];
}

function rateChart(title: string, signal: Signal): TimeChart<Point> {
  return new TimeChart({
    title,
    shape: "lines",
    measures: measuresOfBoth((group) => (group.requests ? 100 * rate(group, signal) : undefined)),
    format: (n) => percent(n, 100),
    formatTick: (n) => `${n} %`,
    least: 4,
  });
}

/** GroupCharts shows a canary and its baseline over time. */
export class GroupCharts {
  private readonly requests = new TimeChart({
    title: "Requests",
    shape: "bars",
    measures: measuresOfBoth((group) => group.requests),
    format: amount,
    formatTick: new Intl.NumberFormat("en", { notation: "compact" }).format,
    least: 4,
  });
  private readonly charts = [
    rateChart("Server error rate", "failures"),
    this.requests,
    rateChart("4xx rate", "rejected"),
  ];
  readonly element = h("div", { class: "charts", hidden: true }, ...this.charts.map((chart) => chart.element));

  draw({ timeline }: Report) {
    this.element.hidden = !timeline;
    if (!timeline) return;

    const { step } = timeline;
    const from = timeline.points[0]!.time;
    const noRequests = { requests: 0, failures: 0 };
    const timeOf = (i: number) => new Date(Date.parse(from) + (i * step) / 1e6).toISOString();
    // The timeline is padded with empty intervals.
    const points = Array.from(
      { length: Math.max(minPoints, timeline.points.length) },
      (_, i) => timeline.points[i] ?? { time: timeOf(i), share: 0, live: noRequests, canary: noRequests },
    );
    for (const chart of this.charts) {
      chart.draw(
        { from, to: timeOf(points.length), step, points },
        [],
        chart === this.requests ? `per ${duration(step)}` : "",
      );
    }
  }

  close() {
    for (const chart of this.charts) chart.close();
  }
}
