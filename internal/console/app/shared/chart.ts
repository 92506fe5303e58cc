import { h, svg } from "./dom.ts";
import { span } from "./stats.ts";

/** A line of a chart. `area` fills the space below it, and `bars` suits rare events. */
export interface Line {
  class: string;
  area?: boolean;
  bars?: boolean;
}

const height = 100;

/** Chart draws lines over the last `span` seconds. It stretches to fill its container. */
export class Chart {
  readonly element: SVGSVGElement;
  private readonly paths: { line: SVGPathElement; area: SVGPathElement | undefined; bars: boolean }[];
  private top = 0;

  constructor(lines: Line[]) {
    this.paths = lines.map((line) => ({
      line: svg("path", { class: line.class }),
      area: line.area ? svg("path", { class: `${line.class} area` }) : undefined,
      bars: line.bars ?? false,
    }));

    this.element = svg(
      "svg",
      {
        class: "chart",
        viewBox: `0 0 ${span - 2} ${height}`,
        preserveAspectRatio: "none",
        "aria-hidden": true,
      },
      ...this.paths.flatMap(({ line, area }) => (area ? [area, line] : [line])),
    );
  }

  /** Draws the values of each line, oldest first. The scale reaches at least `minTop`. */
  draw(values: number[][], minTop: number) {
    this.top = nextTop(Math.max(minTop, ...values.map((v) => Math.max(...v))), this.top);
    values.forEach((line, i) => {
      const paths = this.paths[i]!;
      const runs = runsOf(line);
      const y = (value: number) => (height - (value / this.top) * (height - 4)).toFixed(1);

      if (paths.bars) {
        paths.line.setAttribute("d", line.map((value, x) => (value ? `M${x} ${height}V${y(value)}` : "")).join(""));
        return;
      }

      const outlines = runs.map((run) => run.values.map((value, x) => `${run.start + x} ${y(value)}`).join("L"));
      paths.line.setAttribute("d", outlines.map((outline) => `M${outline}`).join(""));

      const areaBelow = (outline: string, n: number) => {
        const run = runs[n]!;
        return `M${run.start} ${height}L${outline}L${run.start + run.values.length - 1} ${height}Z`;
      };
      paths.area?.setAttribute("d", outlines.map(areaBelow).join(""));
    });
  }
}

interface Run {
  start: number;
  values: number[];
}

/** Splits a line into runs of nonzero values, so that zero is a gap and not a line along the bottom. */
function runsOf(line: number[]): Run[] {
  const runs: Run[] = [];
  line.forEach((value, i) => {
    if (!value) return;
    const last = runs.at(-1);
    if (last && last.start + last.values.length === i) last.values.push(value);
    else runs.push({ start: i, values: [value] });
  });

  // A single value is doubled, because a line needs two points.
  return runs.map((run) =>
    run.values.length > 1 ? run : { start: run.start - 0.5, values: [run.values[0]!, run.values[0]!] },
  );
}

/** Chooses the top of the scale. It grows at once, but shrinks only if two thirds are unused, so lines do not jump. */
function nextTop(max: number, top: number): number {
  return max > top || max < top / 3 ? max * 1.15 : top;
}

/** A figure with its name and its chart. */
export function figure(
  name: string,
  chart: Chart,
): { element: HTMLElement; value: HTMLElement; more: HTMLElement } {
  const value = h("span", { class: "figure-value" }, "–");
  const more = h("span", { class: "figure-more" });

  const element = h(
    "section",
    { class: "figure", "aria-label": name },
    h("h2", {}, name),
    h("p", {}, value, more),
    chart.element,
  );

  return { element, value, more };
}
