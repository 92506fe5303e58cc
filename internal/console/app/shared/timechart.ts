import { periodText, timeTicks, valueTicks } from "./axes.ts";
import { type Child, eachFrame, fill, h, svg } from "./dom.ts";
import type { Period } from "./filter.ts";
import { type Marker, MarkerLane } from "./markers.ts";
import type { Counts } from "./metrics.ts";

/** Points at equal distances. The step is in nanoseconds. */
interface Series<P> {
  from: string;
  to: string;
  step: number;
  points: (P & { time: string })[];
}

/** One value for each point of a chart. */
export interface Measure<P = Counts> {
  name: string;
  /** The class that gives it a colour. */
  tone: string;
  value(point: P): number | undefined;
}

export interface ChartOptions<P = Counts> {
  title: string;
  /** Bars are stacked, with the first measure at the bottom. */
  shape: "bars" | "lines";
  measures: Measure<P>[];
  /** Formats a value for the tooltip, and for the axis. */
  format(value: number): string;
  formatTick(value: number): string;
  /** The least top of the axis. */
  least: number;
  openPeriod?(period: Period): void;
  openMarkers?(markers: Marker[]): void;
}

/** The height of the drawing in its own units. Each point is one unit wide. */
const height = 1000;

/** TimeChart draws a series with axes, a legend, a tooltip and markers. Pointer and keyboard select a point. */
export class TimeChart<P = Counts> {
  readonly element: HTMLElement;
  private readonly options: ChartOptions<P>;
  private readonly note = h("span", { class: "muted" });
  private readonly drawing = svg("svg", { preserveAspectRatio: "none", "aria-hidden": true });
  private readonly values = h("div", { class: "axis-y", "aria-hidden": true });
  private readonly times = h("div", { class: "axis-x", "aria-hidden": true });
  private readonly cursor = h("div", { class: "cursor", hidden: true });
  private readonly tip = h("div", { class: "tip", hidden: true, "aria-hidden": true });
  private readonly plot: HTMLElement;
  private readonly lane: MarkerLane;
  private readonly resized = new ResizeObserver(eachFrame(() => this.render()));
  private series: Series<P> | undefined;
  private markers: Marker[] = [];
  private selected: Period | undefined;
  /** The point under the pointer or the keyboard's cursor. */
  private at = Infinity;

  constructor(options: ChartOptions<P>) {
    this.options = options;
    const openMarkers = (markers: Marker[]) => options.openMarkers?.(markers);
    this.lane = new MarkerLane(`Changes on the chart ${options.title}`, openMarkers, (share, lines) =>
      this.showTip(share, lines),
    );
    this.plot = h(
      "div",
      {
        class: "plot",
        role: "slider",
        tabindex: 0,
        "aria-label": `${options.title} over time${options.openPeriod ? "; Enter shows the suspects" : ""}`,
        "aria-valuemin": 0,
        "aria-valuenow": 0,
        on: {
          pointermove: (e) => this.point(this.under(e)),
          pointerleave: () => this.leave(),
          click: (e) => this.open(this.under(e)),
          focus: () => this.plot.matches(":focus-visible") && this.point(this.at),
          blur: () => this.leave(),
          keydown: (e) => this.press(e),
        },
      },
      this.drawing,
      this.cursor,
    );
    const legend = h("ul", { class: "legend" }, ...options.measures.map((m) => h("li", { class: m.tone }, m.name)));
    this.element = h(
      "section",
      { class: "card tile time-chart" },
      h("header", {}, h("h2", {}, options.title), this.note, legend),
      h("div", { class: "canvas" }, this.plot, this.lane.element, this.values, this.times, this.tip),
    );
    this.resized.observe(this.plot);
  }

  /** Draws a series. The markers are sorted newest first, and `note` states the unit. */
  draw(series: Series<P>, markers: Marker[], note: string) {
    this.series = series;
    const { from, to } = this.span();
    this.markers = markers.filter((m) => m.time >= from && m.time <= to);
    fill(this.note, note);
    this.render();
  }

  /** Highlights a period, or none. */
  select(period: Period | undefined) {
    this.selected = period;
    this.render();
  }

  close() {
    this.resized.disconnect();
  }

  private span(): Period {
    return { from: Date.parse(this.series!.from), to: Date.parse(this.series!.to) };
  }

  private periodOf(i: number): Period {
    const from = Date.parse(this.series!.points[i]!.time);
    return { from, to: from + this.series!.step / 1e6 };
  }

  private render() {
    if (!this.series?.points.length) return;
    const { measures, shape, least, formatTick } = this.options,
      { points } = this.series,
      span = this.span();
    const rows = points.map((point) => measures.map((m) => m.value(point)));
    const tops = rows.map((row) =>
      row.reduce<number>((top, v = 0) => (shape === "bars" ? top + v : Math.max(top, v)), 0),
    );
    const ticks = valueTicks(Math.max(least, ...tops)),
      top = ticks.at(-1)!;
    const share = (time: number) => (time - span.from) / (span.to - span.from),
      x = (time: number) => share(time) * points.length;
    const scaled = rows.map((row) => row.map((v) => (v === undefined ? v : (v / top) * height)));
    const { selected } = this;
    this.drawing.setAttribute("viewBox", `0 0 ${points.length} ${height}`);
    fill(
      this.drawing,
      selected &&
        svg("path", {
          class: "selected",
          d: `M${x(selected.from)} 0H${x(selected.to)}V${height}H${x(selected.from)}Z`,
        }),
      svg("path", {
        class: "grid",
        d: ticks.map((v) => `M0 ${height - (v / top) * height}H${points.length}`).join(""),
      }),
      svg("path", {
        class: "marked",
        d: [...new Set(this.markers.map((m) => `M${x(m.time).toFixed(1)} 0V${height}`))].join(""),
      }),
      ...(shape === "bars" ? bars(scaled) : lines(scaled)).map((d, i) =>
        svg("path", { class: `${shape} ${measures[i]!.tone}`, d }),
      ),
    );
    fill(this.values, ...ticks.map((v) => placed(formatTick(v), "bottom", v / top)));
    const labels = timeTicks(span, Math.max(2, this.plot.clientWidth / 80));
    fill(this.times, ...labels.map(({ time, label }) => placed(label, "left", share(time))));
    this.lane.draw(this.markers, span);
    this.plot.setAttribute("aria-valuemax", String(points.length - 1));
    if (!this.cursor.hidden) this.point(this.at);
  }

  private under(e: MouseEvent): number {
    const { left, width } = this.plot.getBoundingClientRect();
    return Math.floor(((e.clientX - left) / width) * (this.series?.points.length ?? 0));
  }

  /** Moves the cursor to a point, or to the nearest one, and describes it. */
  private point(i: number) {
    if (!this.series?.points.length) return;
    const { points } = this.series,
      { measures, format } = this.options;
    this.at = Math.min(Math.max(i, 0), points.length - 1);
    const period = periodText(this.periodOf(this.at));
    const rows = measures.map((m) => {
      const value = m.value(points[this.at]!);
      return { ...m, text: value === undefined ? "–" : format(value) };
    });
    this.cursor.style.left = `${(this.at / points.length) * 100}%`;
    this.cursor.style.width = `${100 / points.length}%`;
    this.cursor.hidden = false;
    this.plot.setAttribute("aria-valuenow", String(this.at));
    this.plot.setAttribute("aria-valuetext", [period, ...rows.map((r) => `${r.name}: ${r.text}`)].join(", "));
    this.showTip((this.at + 0.5) / points.length, [
      h("p", {}, h("b", {}, period)),
      h("ul", { class: "legend" }, ...rows.map((r) => h("li", { class: r.tone }, r.name, h("b", {}, r.text)))),
    ]);
  }

  private leave() {
    this.cursor.hidden = this.tip.hidden = true;
  }

  /** Shows the tooltip beside a share of the width, on the side that has more room. */
  private showTip(share: number, lines: Child[]) {
    fill(this.tip, ...lines);
    this.tip.hidden = !lines.length;
    const width = this.plot.clientWidth,
      own = this.tip.offsetWidth;
    const left = share > 0.5 ? share * width - own - 16 : share * width + 16;
    this.tip.style.left = `${Math.max(0, Math.min(left, width - own))}px`;
  }

  private open(i: number) {
    if (!this.series?.points.length) return;
    this.point(i);
    this.options.openPeriod?.(this.periodOf(this.at));
  }

  private press(e: KeyboardEvent) {
    const moves: Record<string, number> = {
      ArrowLeft: -1,
      ArrowDown: -1,
      ArrowRight: 1,
      ArrowUp: 1,
      PageDown: -10,
      PageUp: 10,
      Home: -1e6,
      End: 1e6,
    };
    const move = moves[e.key];
    if (move) this.point(this.at + move);
    else if (e.key === "Enter" || e.key === " ") this.open(this.at);
    else return;
    e.preventDefault();
  }
}

function placed(text: string, side: "left" | "bottom", share: number): HTMLElement {
  const label = h("span", {}, text);
  label.style[side] = `${share * 100}%`;
  return label;
}

type Row = (number | undefined)[];

/** The least height of a bar, so that a few errors are visible among many requests. */
const leastBar = 14;

/** One path for each measure, of stacked bars. */
function bars(rows: Row[]): string[] {
  const paths = rows[0]!.map(() => "");
  rows.forEach((row, x) => {
    let base = 0,
      sum = 0;
    row.forEach((value, m) => {
      if (!value) return;
      sum += value;
      const top = Math.max(sum, base + leastBar);
      paths[m] += `M${x + 0.12} ${height - base}V${height - top}h0.76V${height - base}Z`;
      base = top;
    });
  });
  return paths;
}

/** One path for each measure. A point without a value is a gap, and one between gaps is a dash. */
function lines(rows: Row[]): string[] {
  return rows[0]!.map((_, m) =>
    rows
      .map((row, x) => {
        if (row[m] === undefined) return "";
        const y = height - row[m];
        const start = rows[x - 1]?.[m] === undefined ? `M${x + 0.12} ${y}` : "";
        return `${start}L${x + 0.5} ${y}${rows[x + 1]?.[m] === undefined ? "h0.38" : ""}`;
      })
      .join(""),
  );
}
