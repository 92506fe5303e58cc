import { periodText, timeTicks, valueTicks } from "./axes.ts";
import { type Child, eachFrame, fill, h, svg } from "./dom.ts";
import type { Period } from "./filter.ts";
import { type Marker, MarkerLane } from "./markers.ts";
import type { Counts } from "./metrics.ts";

/** Points at equal intervals. `step` is the interval in nanoseconds. */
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
  /** The value that the axis reaches at least. */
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
  private readonly valueAxis = h("div", { class: "axis-y", "aria-hidden": true });
  private readonly timeAxis = h("div", { class: "axis-x", "aria-hidden": true });
  private readonly cursor = h("div", { class: "cursor", hidden: true });
  private readonly tooltip = h("div", { class: "tip", hidden: true, "aria-hidden": true });
  private readonly plot: HTMLElement;
  private readonly lane: MarkerLane;
  private readonly resizeObserver = new ResizeObserver(eachFrame(() => this.render()));
  private series: Series<P> | undefined;
  private markers: Marker[] = [];
  private selected: Period | undefined;
  /** The index of the point under the cursor. `moveCursor` clamps it, so the keyboard starts at the last one. */
  private cursorIndex = Infinity;

  constructor(options: ChartOptions<P>) {
    this.options = options;
    const openMarkers = (markers: Marker[]) => options.openMarkers?.(markers);
    this.lane = new MarkerLane(`Changes on the chart ${options.title}`, openMarkers, (share, lines) =>
      this.showTooltip(share, lines),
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
          pointermove: (event) => this.moveCursor(this.indexUnder(event)),
          pointerleave: () => this.hideCursor(),
          click: (event) => this.open(this.indexUnder(event)),
          focus: () => this.plot.matches(":focus-visible") && this.moveCursor(this.cursorIndex),
          blur: () => this.hideCursor(),
          keydown: (event) => this.onKeyDown(event),
        },
      },
      this.drawing,
      this.cursor,
    );

    const entries = options.measures.map((measure) => h("li", { class: measure.tone }, measure.name));
    const legend = h("ul", { class: "legend" }, ...entries);

    this.element = h(
      "section",
      { class: "card tile time-chart" },
      h("header", {}, h("h2", {}, options.title), this.note, legend),
      h("div", { class: "canvas" }, this.plot, this.lane.element, this.valueAxis, this.timeAxis, this.tooltip),
    );

    this.resizeObserver.observe(this.plot);
  }

  /** Draws a series. The markers are sorted newest first, and `note` states the unit. */
  draw(series: Series<P>, markers: Marker[], note: string) {
    this.series = series;
    const { from, to } = this.span();
    this.markers = markers.filter((marker) => marker.time >= from && marker.time <= to);
    fill(this.note, note);
    this.render();
  }

  /** Highlights a period, or none. */
  select(period: Period | undefined) {
    this.selected = period;
    this.render();
  }

  close() {
    this.resizeObserver.disconnect();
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

    const { measures, shape, least, formatTick } = this.options;
    const { points } = this.series;
    const span = this.span();

    const rows = points.map((point) => measures.map((measure) => measure.value(point)));
    const tops = rows.map((row) =>
      row.reduce<number>((top, value = 0) => (shape === "bars" ? top + value : Math.max(top, value)), 0),
    );

    const ticks = valueTicks(Math.max(least, ...tops));
    const top = ticks.at(-1)!;
    const share = (time: number) => (time - span.from) / (span.to - span.from);
    const x = (time: number) => share(time) * points.length;
    const scaled = rows.map((row) => row.map((value) => (value === undefined ? value : (value / top) * height)));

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
        d: ticks.map((value) => `M0 ${height - (value / top) * height}H${points.length}`).join(""),
      }),
      svg("path", {
        class: "marked",
        d: [...new Set(this.markers.map((marker) => `M${x(marker.time).toFixed(1)} 0V${height}`))].join(""),
      }),
      ...(shape === "bars" ? bars(scaled) : lines(scaled)).map((d, i) =>
        svg("path", { class: `${shape} ${measures[i]!.tone}`, d }),
      ),
    );

    fill(this.valueAxis, ...ticks.map((value) => axisLabel(formatTick(value), "bottom", value / top)));
    const labels = timeTicks(span, Math.max(2, this.plot.clientWidth / 80));
    fill(this.timeAxis, ...labels.map(({ time, label }) => axisLabel(label, "left", share(time))));

    this.lane.draw(this.markers, span);
    this.plot.setAttribute("aria-valuemax", String(points.length - 1));
    if (!this.cursor.hidden) this.moveCursor(this.cursorIndex);
  }

  private indexUnder(event: MouseEvent): number {
    const { left, width } = this.plot.getBoundingClientRect();
    return Math.floor(((event.clientX - left) / width) * (this.series?.points.length ?? 0));
  }

  /** Moves the cursor to a point, or to the nearest one, and describes it. */
  private moveCursor(i: number) {
    if (!this.series?.points.length) return;

    const { points } = this.series;
    const { measures, format } = this.options;
    this.cursorIndex = Math.min(Math.max(i, 0), points.length - 1);
    const period = periodText(this.periodOf(this.cursorIndex));

    const rows = measures.map((measure) => {
      const value = measure.value(points[this.cursorIndex]!);
      return { ...measure, text: value === undefined ? "–" : format(value) };
    });

    this.cursor.style.left = `${(this.cursorIndex / points.length) * 100}%`;
    this.cursor.style.width = `${100 / points.length}%`;
    this.cursor.hidden = false;

    this.plot.setAttribute("aria-valuenow", String(this.cursorIndex));
    const readings = rows.map((row) => `${row.name}: ${row.text}`);
    this.plot.setAttribute("aria-valuetext", [period, ...readings].join(", "));

    this.showTooltip((this.cursorIndex + 0.5) / points.length, [
      h("p", {}, h("b", {}, period)),
      h("ul", { class: "legend" }, ...rows.map((row) => h("li", { class: row.tone }, row.name, h("b", {}, row.text)))),
    ]);
  }

  private hideCursor() {
    this.tooltip.hidden = true;
    this.cursor.hidden = true;
  }

  /** Shows the tooltip beside a fraction of the width, on the side that has more room. */
  private showTooltip(share: number, lines: Child[]) {
    fill(this.tooltip, ...lines);
    this.tooltip.hidden = !lines.length;

    const width = this.plot.clientWidth;
    const tooltipWidth = this.tooltip.offsetWidth;
    const left = share > 0.5 ? share * width - tooltipWidth - 16 : share * width + 16;
    this.tooltip.style.left = `${Math.max(0, Math.min(left, width - tooltipWidth))}px`;
  }

  private open(i: number) {
    if (!this.series?.points.length) return;
    this.moveCursor(i);
    this.options.openPeriod?.(this.periodOf(this.cursorIndex));
  }

  private onKeyDown(event: KeyboardEvent) {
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

    const move = moves[event.key];
    if (move) this.moveCursor(this.cursorIndex + move);
    else if (event.key === "Enter" || event.key === " ") this.open(this.cursorIndex);
    else return;
    event.preventDefault();
  }
}

function axisLabel(text: string, side: "left" | "bottom", share: number): HTMLElement {
  const label = h("span", {}, text);
  label.style[side] = `${share * 100}%`;
  return label;
}

/** The values of one point in drawing units, with a column for each measure. */
type Row = (number | undefined)[];

/** The least height of a bar, so that a few errors are visible among many requests. */
const minBarHeight = 14;

/** One path for each measure, of stacked bars. */
function bars(rows: Row[]): string[] {
  const paths = rows[0]!.map(() => "");
  rows.forEach((row, x) => {
    let base = 0;
    let sum = 0;

    row.forEach((value, column) => {
      if (!value) return;
      sum += value;
      const top = Math.max(sum, base + minBarHeight);
      paths[column] += `M${x + 0.12} ${height - base}V${height - top}h0.76V${height - base}Z`;
      base = top;
    });
  });

  return paths;
}

/** One path for each measure. A point without a value is a gap, and one between gaps is a dash. */
function lines(rows: Row[]): string[] {
  return rows[0]!.map((_, column) =>
    rows
      .map((row, x) => {
        if (row[column] === undefined) return "";
        const y = height - row[column];
        const start = rows[x - 1]?.[column] === undefined ? `M${x + 0.12} ${y}` : "";
        return `${start}L${x + 0.5} ${y}${rows[x + 1]?.[column] === undefined ? "h0.38" : ""}`;
      })
      .join(""),
  );
}
