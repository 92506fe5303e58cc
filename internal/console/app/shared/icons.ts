import { svg } from "./dom.ts";

/** The SVG path of each page's icon, on a grid of 16 × 16. */
const strokes: Record<string, string> = {
  overview: "M2.5 2.5h4.5v6H2.5zM9.5 2.5h4v3.5h-4zM2.5 11H7v2.5H2.5zM9.5 8.5h4v5h-4z",
  live: "M1.5 8h3l2-5 3 10 2-5h3",
  history: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M8 5v3.25L10 9.5",
  candidate: "M5.5 2h5M6.5 2v4.5L3 13q-.4 1 .7 1h8.6q1.1 0 .7-1L9.5 6.5V2M4.7 10h6.6",
  cluster: "M6 2h4v3.5H6zM2 10.5h4V14H2zM10 10.5h4V14h-4zM8 5.5V8M4 10.5V8h8v2.5",
  namespace: "M2 3.5h4.5L8 5h6v8H2z",
  service: "M2.5 2.5h11V7h-11zM2.5 9h11v4.5h-11zM5 4.75h.1M5 11.25h.1",
  module: "M5 4.5 1.5 8 5 11.5M11 4.5 14.5 8 11 11.5M9 3 7 13",
  route: "M2 12h3q2 0 2.5-2l1-3Q9 5 11 5h3M11.5 2.5 14 5l-2.5 2.5",
  domain: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M2 8h12M8 2q-5 6 0 12M8 2q5 6 0 12",
  collection: "M3 4c0-2.5 10-2.5 10 0s-10 2.5-10 0v8c0 2.5 10 2.5 10 0V4M3 8c0 2.5 10 2.5 10 0",
  secret: "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  consumer: "M8 2.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M3 13.5c.5-4.5 9.5-4.5 10 0",
  key: "M5 8a3 3 0 1 0 0 6 3 3 0 0 0 0-6M7.2 8.8 13.5 2.5M11 5l2 2",
  token: "M8 2l5 2v4c0 3-2 5-5 6-3-1-5-3-5-6V4z",
};

/** The icon of a page, or a square for one that has none. */
export function icon(page: string): SVGElement {
  return svg(
    "svg",
    { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" },
    svg("path", { d: strokes[page] ?? "M3 3h10v10H3z" }),
  );
}
