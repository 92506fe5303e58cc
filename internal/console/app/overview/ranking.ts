import { button, h } from "../shared/dom.ts";
import { noRoute, term } from "../shared/filter.ts";
import { refill } from "../shared/focus.ts";
import { amount, percent, took } from "../shared/format.ts";
import { errors, qualified, type Ranking } from "../shared/metrics.ts";

/** How many rows a ranking has. */
export const rankingSize = 8;

/** A table of the routes or services that fail most. `open` gets the filter term of a row. */
export function ranking(
  kind: "route" | "service",
  open: (term: string) => void,
): { element: HTMLElement; body: HTMLElement; draw(ranking: Ranking): void } {
  const body = h("div", {}, h("p", { class: "muted" }, "Loading …"));
  const columns = [
    kind === "route" ? "Route" : "Service",
    kind === "route" ? "Requests" : "Attempts",
    "5xx",
    "4xx",
    "Errors",
    "p95",
  ];

  const row = (r: Ranking["rows"][number]) => {
    const name = qualified(r.namespace, r.name || "(no route)");
    const filterTerm = term(kind, r.namespace, r.name || noRoute);

    let clientErrorTone = "muted";
    if (r.throttled) clientErrorTone = "warn";
    else if (r.status["4xx"]) clientErrorTone = "";

    return h(
      "tr",
      {},
      h(
        "th",
        { scope: "row" },
        button(name, () => open(filterTerm), { class: "as-link", "data-key": filterTerm, title: name }),
      ),
      h("td", {}, amount(r.requests)),
      h("td", { class: r.status["5xx"] ? "bad" : "muted" }, amount(r.status["5xx"])),
      h("td", { class: clientErrorTone }, amount(r.status["4xx"])),
      h("td", {}, percent(errors(r), r.requests)),
      h("td", {}, r.p95 === undefined ? "–" : took(r.p95)),
    );
  };

  const draw = ({ rows }: Ranking) => {
    const failing = rows.filter((r) => errors(r) > 0);
    const header = h("thead", {}, h("tr", {}, ...columns.map((name) => h("th", { scope: "col" }, name))));
    refill(
      body,
      failing.length
        ? h("table", {}, header, h("tbody", {}, ...failing.map(row)))
        : h(
            "p",
            { class: rows.length ? "fine" : "muted" },
            rows.length ? "None has failed in this range" : "No requests in this range",
          ),
    );
  };

  const title = kind === "route" ? "Routes that fail most" : "Services that fail most";
  return {
    element: h("section", { class: `card tile ranking ${kind}s` }, h("header", {}, h("h2", {}, title)), body),
    body,
    draw,
  };
}
