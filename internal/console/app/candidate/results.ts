import { type Child, h } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { amount, clock, duration, percent } from "../shared/format.ts";
import { pathOf, title } from "../shared/registry.ts";
import {
  type Change,
  exceeds,
  type Finding,
  type Groups,
  isActive,
  latencyOf,
  type Report,
  severities,
  severityOf,
  type Signal,
  toPercent,
  totals,
} from "./report.ts";

export function section(heading: string, ...body: Child[]): HTMLElement {
  return h("section", { class: "card" }, h("h2", {}, heading), ...body);
}

/** Names the resource of a change, as in `route default/orders`. */
export function resourceName({ kind, key }: Change): string {
  return `${kind} ${pathOf(kind, key).join("/")}`;
}

/** The stages on the way to a promotion, and where the candidate is. */
export function stages(report: Report): HTMLElement {
  /** `position` is negative for a past stage, 0 for the current one, and positive for a later one. */
  const stage = (name: string, position: number, note?: Child) =>
    h(
      "li",
      { class: position < 0 && "done", "aria-current": position === 0 && "step" },
      h("b", {}, name),
      h("span", {}, note),
    );

  const { schedule, share = 0 } = report;
  const until = report.ends ?? schedule?.due;
  let currentNote = until ? `until ${clock(until)}` : "running";
  if (report.state !== "running") currentNote = isActive(report) ? "finished" : "stopped";
  else if (report.waiting) currentNote = "extended";

  const noteOf = (stageShare: number) => {
    if (stageShare === share) return currentNote;
    if (stageShare < share) return report.emptySteps?.includes(stageShare) ? "served no request" : "passed";
    return duration(schedule!.step);
  };

  const stageItems =
    report.mode === "rehearsal"
      ? [stage("Rehearsal", 0, currentNote), stage("Canary", 1, "some clients")]
      : (schedule?.shares ?? [share]).map((stageShare) =>
          stage(`${toPercent(stageShare)} %`, stageShare - share, noteOf(stageShare)),
        );
  return h("ol", { class: "stages", "aria-label": "Stages" }, ...stageItems, stage("Live", 1, "all clients"));
}

/** The cards with the results of a candidate. */
export function results(report: Report): Child[] {
  return [report.mode === "canary" && routes(report), findings(report), undecided(report), details(report)];
}

function findings(report: Report): Child {
  const groups = severities.flatMap((severity) => {
    const found = report.findings.filter((finding) => severityOf(finding) === severity);
    if (!found.length) return [];
    return [
      h("h3", {}, h("span", { class: `badge ${severity.tone}` }, severity.label)),
      h("ol", { class: `findings is-${severity.tone}` }, ...found.map(findingItem)),
    ];
  });
  return groups.length > 0 && section("What would change", ...groups);
}

function findingItem(finding: Finding): HTMLElement {
  // Consecutive examples with the same detail show it once, after the last of them.
  const examples = finding.examples.flatMap((example, i) => [
    h("li", { class: "path" }, `${example.method} ${example.url}`),
    example.detail &&
      example.detail !== finding.examples[i + 1]?.detail &&
      h("li", { class: "path cause" }, example.detail),
    example.body && h("li", { class: "path cause" }, h("del", {}, example.body.old), h("ins", {}, example.body.new)),
  ]);
  return h(
    "li",
    {},
    h("b", {}, amount(finding.count)),
    h("div", {}, finding.text, h("ul", { class: "muted" }, ...examples)),
  );
}

function undecided(report: Report): Child {
  const all = Object.entries(report.undecided);
  if (report.skipped) all.push(["skipped because of load", report.skipped]);
  const items = all.map(([reason, n]) => h("li", {}, h("b", {}, amount(n)), title(reason)));
  return items.length > 0 && section("Undecided", h("ol", { class: "findings is-muted" }, ...items));
}

function routes(report: Report): HTMLElement {
  const cell = (canary: string, baseline: string, tone: string | false = false) =>
    h("td", { class: "number" }, h("b", { class: tone }, canary), h("div", { class: "note" }, `vs ${baseline}`));

  const rates = (groups: Groups, signal: Signal, tone: string) => {
    const [canary, live] = [groups.canary, groups.live].map((group) =>
      group.requests ? percent(group[signal] ?? 0, group.requests) : "–",
    );
    return cell(canary!, live!, exceeds(report, groups, signal) && tone);
  };

  const row = (name: string, groups: Groups) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, name),
      cell(amount(groups.canary.requests), amount(groups.live.requests)),
      rates(groups, "failures", "bad"),
      rates(groups, "rejected", "warn"),
    );

  const columns = ["Requests", "Server errors", "4xx"].map((name) => h("th", { class: "number" }, name));
  const rows = (report.routes ?? []).map(
    (route) => row(report.namespace ? route.name : `${route.namespace}/${route.name}`, route),
  );
  return section(
    "Canary vs baseline",
    h(
      "table",
      {},
      h("thead", {}, h("tr", {}, h("th", {}, "Route"), ...columns)),
      h("tbody", {}, ...rows, row("Total", totals(report))),
    ),
    facts([
      ["Canary latency", latencyOf(report, "canary")],
      ["Baseline latency", latencyOf(report, "live")],
    ]),
  );
}

function details(report: Report): HTMLElement {
  const limit = (share: number | undefined) =>
    report.mode === "canary" && (share === undefined ? "none" : `baseline + ${toPercent(share)} %`);
  return section(
    "Details",
    facts([
      ["Namespace", report.namespace ?? "all"],
      ["Started", `${clock(report.began)}${report.author ? `, by ${report.author}` : ""}`],
      ["Server error limit", limit(report.maxErrors ?? 0)],
      ["4xx limit", limit(report.max4xx)],
      [
        "Latency limit",
        report.mode === "canary" && (report.maxLatency ? `baseline + ${duration(report.maxLatency)}` : "none"),
      ],
      ["Assigned by", report.mode === "canary" && (report.by ?? "address")],
      ["Not compared", report.uncompared?.map(resourceName).join(", ")],
      ["Not exercised", unexercised(report).join(", ")],
      ["Missing nodes", report.missing.join(", ")],
    ]),
  );
}

/** Names the changes that no request of a rehearsal has used. */
function unexercised({ untested = [], uncompared = [] }: Report): string[] {
  const mayBeUsed = new Set(uncompared.map(resourceName));
  return untested.map(resourceName).filter((name) => !mayBeUsed.has(name));
}
