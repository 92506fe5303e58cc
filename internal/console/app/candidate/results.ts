import { type Child, h } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { amount, clock, duration, percent } from "../shared/format.ts";
import { pathOf, title } from "../shared/registry.ts";
import { type Change, exceeds, type Finding, type Groups, isActive, latencyOf, points, type Report, severities, severityOf, type Signal, totals } from "./report.ts";

export function section(heading: string, ...body: Child[]): HTMLElement {
  return h("section", { class: "card" }, h("h2", {}, heading), ...body);
}

/** Names the resource of a change, as in `route default/orders`. */
export function resourceName({ kind, key }: Change): string {
  return `${kind} ${pathOf(kind, key).join("/")}`;
}

/** The stages on the way to a promotion, and where the candidate is. */
export function stages(r: Report): HTMLElement {
  const stage = (name: string, position: number, note?: Child) =>
    h("li", { class: position < 0 && "done", "aria-current": position === 0 && "step" }, h("b", {}, name), h("span", {}, note));
  const { schedule, share = 0 } = r;
  const until = r.ends ?? schedule?.due;
  let now = until ? `until ${clock(until)}` : "running";
  if (r.state !== "running") now = isActive(r) ? "finished" : "stopped";
  else if (r.waiting) now = "extended";
  const past = (s: number) => (r.emptySteps?.includes(s) ? "served no request" : "passed");
  const steps =
    r.mode === "rehearsal"
      ? [stage("Rehearsal", 0, now), stage("Canary", 1, "some clients")]
      : (schedule?.shares ?? [share]).map((s) =>
          stage(`${points(s)} %`, s - share, s === share ? now : s < share ? past(s) : duration(schedule!.step)),
        );
  return h("ol", { class: "stages", "aria-label": "Stages" }, ...steps, stage("Live", 1, "all clients"));
}

/** The cards with the results of a candidate. */
export function results(r: Report): Child[] {
  return [r.mode === "canary" && routes(r), findings(r), undecided(r), details(r)];
}

function findings(r: Report): Child {
  const groups = severities.flatMap((severity) => {
    const found = r.findings.filter((f) => severityOf(f) === severity);
    if (!found.length) return [];
    return [
      h("h3", {}, h("span", { class: `badge ${severity.tone}` }, severity.label)),
      h("ol", { class: `findings is-${severity.tone}` }, ...found.map(finding)),
    ];
  });
  return groups.length > 0 && section("What would change", ...groups);
}

function finding(f: Finding): HTMLElement {
  const examples = f.examples.flatMap((e, i) => [
    h("li", { class: "path" }, `${e.method} ${e.url}`),
    e.detail && e.detail !== f.examples[i + 1]?.detail && h("li", { class: "path cause" }, e.detail),
    e.body && h("li", { class: "path cause" }, h("del", {}, e.body.old), h("ins", {}, e.body.new)),
  ]);
  return h("li", {}, h("b", {}, amount(f.count)), h("div", {}, f.text, h("ul", { class: "muted" }, ...examples)));
}

function undecided(r: Report): Child {
  const all = Object.entries(r.undecided);
  if (r.skipped) all.push(["skipped because of load", r.skipped]);
  const items = all.map(([why, n]) => h("li", {}, h("b", {}, amount(n)), title(why)));
  return items.length > 0 && section("Undecided", h("ol", { class: "findings is-muted" }, ...items));
}

function routes(r: Report): HTMLElement {
  const cell = (canary: string, baseline: string, tone: string | false = false) =>
    h("td", { class: "number" }, h("b", { class: tone }, canary), h("div", { class: "note" }, `vs ${baseline}`));
  const rates = (g: Groups, signal: Signal, tone: string) => {
    const [canary, live] = [g.canary, g.live].map((one) => (one.requests ? percent(one[signal] ?? 0, one.requests) : "–"));
    return cell(canary!, live!, exceeds(r, g, signal) && tone);
  };
  const row = (name: string, g: Groups) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, name),
      cell(amount(g.canary.requests), amount(g.live.requests)),
      rates(g, "failures", "bad"),
      rates(g, "rejected", "warn"),
    );
  const columns = ["Requests", "Server errors", "4xx"].map((name) => h("th", { class: "number" }, name));
  const rows = (r.routes ?? []).map((one) => row(r.namespace ? one.name : `${one.namespace}/${one.name}`, one));
  return section(
    "Canary vs baseline",
    h("table", {}, h("thead", {}, h("tr", {}, h("th", {}, "Route"), ...columns)), h("tbody", {}, ...rows, row("Total", totals(r)))),
    facts([
      ["Canary latency", latencyOf(r, "canary")],
      ["Baseline latency", latencyOf(r, "live")],
    ]),
  );
}

function details(r: Report): HTMLElement {
  const limit = (share: number | undefined) =>
    r.mode === "canary" && (share === undefined ? "none" : `baseline + ${points(share)} %`);
  return section(
    "Details",
    facts([
      ["Namespace", r.namespace ?? "all"],
      ["Started", `${clock(r.began)}${r.author ? `, by ${r.author}` : ""}`],
      ["Server error limit", limit(r.maxErrors ?? 0)],
      ["4xx limit", limit(r.max4xx)],
      ["Latency limit", r.mode === "canary" && (r.maxLatency ? `baseline + ${duration(r.maxLatency)}` : "none")],
      ["Assigned by", r.mode === "canary" && (r.by ?? "address")],
      ["Not exercised", r.untested?.map(resourceName).join(", ")],
      ["Missing nodes", r.missing.join(", ")],
    ]),
  );
}
