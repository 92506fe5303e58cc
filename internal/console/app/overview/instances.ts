import { h } from "../shared/dom.ts";
import { amount, percent, took } from "../shared/format.ts";
import { errors, type Ranked } from "../shared/metrics.ts";

const maxRows = 20;

/** A table of errors and latency for the upstreams of one service: first by 5xx, then the slowest. */
export function instanceTable(rows: Ranked[]): HTMLElement {
  const row = (r: Ranked) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, h("span", { title: r.address }, r.address)),
      h("td", {}, amount(r.requests)),
      h("td", { class: r.status["5xx"] ? "bad" : "" }, percent(errors(r), r.requests)),
      ...[r.p50, r.p95].map((ns) => h("td", {}, ns ? took(ns) : "–")),
    );

  const columns = ["Upstream", "Attempts", "Errors", "Median", "p95"].map((name) => h("th", { scope: "col" }, name));
  const sorted = [...rows].sort((a, b) => b.status["5xx"] - a.status["5xx"] || (b.p95 ?? 0) - (a.p95 ?? 0));
  return h(
    "div",
    { class: "ranking instances" },
    h("table", {}, h("thead", {}, h("tr", {}, ...columns)), h("tbody", {}, ...sorted.slice(0, maxRows).map(row))),
    rows.length > maxRows && h("p", { class: "muted" }, `and ${amount(rows.length - maxRows)} more`),
  );
}
