import { fill, h, link } from "../shared/dom.ts";
import { amount, percent, took } from "../shared/format.ts";
import { Chart } from "../shared/chart.ts";
import { qualified } from "../shared/metrics.ts";
import { inScope } from "../shared/scope.ts";
import { eachSecond, type Series, span } from "../shared/stats.ts";
import { begun, now, routes, services } from "../shared/stream.ts";

/** The figures of a row cover this many seconds. */
const recentSeconds = 30;

/** The traffic of each route or service, the busiest first. */
export function traffic(kind: "route" | "service"): { element: HTMLElement; draw(): void } {
  const all = kind === "route" ? routes : services;
  const body = h("tbody");
  const rows = new Map<string, Row>();
  const none = h("p", { class: "live-state" }, `No request to a ${kind} in the last 3 minutes.`);

  const element = h(
    "div",
    { class: "traffic" },
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          ...[
            kind === "route" ? "Route" : "Service",
            "Requests",
            "Per second",
            "Latency",
            "Median",
            "95 % below",
            "Errors",
          ].map((name) => h("th", { scope: "col" }, name)),
        ),
      ),
      body,
    ),
    none,
  );

  const draw = () => {
    const second = now();
    const busy = all.entries().filter(([name, series]) => {
      series.advance(second);
      return inScope(name.split("/")[0]) && series.requests(second, span - 1) > 0;
    });

    const total = (series: Series) => series.requests(second, span - 1);
    busy.sort(([nameA, a], [nameB, b]) => total(b) - total(a) || nameA.localeCompare(nameB));

    const shown = busy.slice(0, 100).map(([name, series]) => {
      if (!rows.has(name)) rows.set(name, new Row(kind, name));
      rows.get(name)!.draw(series, second);
      return rows.get(name)!.element;
    });

    const reordered = shown.length !== body.children.length || shown.some((row, i) => row !== body.children[i]);
    if (reordered) fill(body, ...shown);
    for (const name of rows.keys()) {
      if (!busy.some(([busyName]) => busyName === name)) rows.delete(name);
    }

    none.hidden = shown.length > 0;
  };
  return { element, draw };
}

class Row {
  readonly element: HTMLElement;
  private readonly rate = new Chart([
    { class: "main", area: true },
    { class: "fault", bars: true },
  ]);
  private readonly latency = new Chart([{ class: "soft" }, { class: "main" }]);
  private readonly cells = Array.from({ length: 4 }, () => h("td"));

  constructor(kind: string, key: string) {
    const [namespace = "", name = ""] = key.split("/");
    this.element = h(
      "tr",
      {},
      h("th", { scope: "row" }, link([kind, namespace, name], qualified(namespace, name))),
      h("td", {}, this.rate.element),
      this.cells[0]!,
      h("td", {}, this.latency.element),
      ...this.cells.slice(1),
    );
  }

  draw(series: Series, second: number) {
    this.rate.draw(
      [eachSecond(second, (s) => series.requests(s)), eachSecond(second, (s) => series.failed(s))],
      2,
    );

    this.latency.draw(
      [eachSecond(second, (s) => series.high(s)), eachSecond(second, (s) => series.half(s))],
      1e6,
    );

    const count = series.requests(second, recentSeconds);
    const seconds = Math.max(1, Math.min(recentSeconds, second - begun));

    const texts = [
      amount(count / seconds),
      took(series.quantile(0.5, second, recentSeconds)),
      took(series.quantile(0.95, second, recentSeconds)),
      percent(series.failed(second, recentSeconds), count),
    ];

    texts.forEach((text, i) => fill(this.cells[i]!, count || i === 0 ? text : "–"));
    this.cells[3]!.className = series.failed(second, recentSeconds) ? "bad" : "";
  }
}
