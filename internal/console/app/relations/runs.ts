import { data } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { date, took } from "../shared/format.ts";
import type { Merged } from "../shared/metrics.ts";

/** See `GET /dgate/stats/runs`. */
interface Run {
  time: string;
  took: number;
  node: string;
  error?: string;
  dropped?: string;
}

function item(run: Run): HTMLElement {
  return h(
    "li",
    { class: "entry event" },
    h(
      "span",
      { class: "entry-head" },
      h("b", {}, date(run.time)),
      run.error ? badge("failed", "bad") : badge("succeeded", "good"),
    ),
    run.error && h("span", { class: "reason" }, run.error),
    run.dropped && h("span", { class: "reason" }, `Dropped ${run.dropped}`),
    // Nobody knows how long a killed run took.
    h("small", {}, run.took ? `${took(run.took)} on ${run.node}` : `on ${run.node}`),
  );
}

/** Shows the last runs of a scheduled module on any node. */
export function runsCard(namespace: string, module: string): Card {
  return card({
    title: "Runs",
    live: true,
    load: () => data<Merged & { runs: Run[] }>(`stats/runs?${new URLSearchParams({ namespace, module })}`),
    render: ({ runs, missing }) => [
      runs.length
        ? h("ul", { class: "tile-body runs", tabindex: 0, "aria-label": "Last runs" }, ...runs.map(item))
        : note("No run is recorded."),
      missing.length > 0 && h("p", { class: "warn" }, `No response from ${missing.join(", ")}.`),
    ],
  });
}
