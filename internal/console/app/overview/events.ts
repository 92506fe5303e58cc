import { badge } from "../shared/card.ts";
import { type Child, h, href } from "../shared/dom.ts";
import { ago, clock } from "../shared/format.ts";
import { type Merged, qualified } from "../shared/metrics.ts";

/** See `GET /dgate/stats/events`. */
export interface NodeEvent {
  time: string;
  type: "changed" | "failing" | "recovered" | "warning";
  namespace?: string;
  task: string;
  name?: string;
  message?: string;
  node: string;
}

export interface Events extends Merged {
  /** Newest first. */
  events: NodeEvent[];
  more: number;
  failing: NodeEvent[];
}

const tones = { changed: "", failing: "bad", recovered: "good", warning: "warn" } as const;

/** What an event is about, as in "job rates in shop". */
export function subjectOf({ namespace, task, name }: NodeEvent): string {
  const implied = !qualified(namespace, "");
  return [task, name, !implied && `in ${namespace}`].filter(Boolean).join(" ");
}

/** Summarizes an event in one line. */
export function summary(e: NodeEvent): string {
  return `${subjectOf(e)}: ${e.type === "failing" || e.type === "recovered" ? e.type : e.message}`;
}

/** The path of the page that says more about an event, if there is one. */
function pageOf({ namespace, task, name }: NodeEvent): string[] | undefined {
  return namespace && name && (task === "job" || task === "module") ? ["module", namespace, name] : undefined;
}

/** Joins the reports that several nodes make of one subject. */
export function bySubject(events: NodeEvent[]): NodeEvent[] {
  const joined = new Map<string, NodeEvent>();
  for (const e of events) {
    const other = joined.get(subjectOf(e));
    joined.set(subjectOf(e), other ? { ...e, node: `${other.node}, ${e.node}` } : e);
  }
  return [...joined.values()];
}

export function eventEntry(e: NodeEvent, note?: Child): HTMLElement {
  const page = pageOf(e);
  return h(
    page ? "a" : "div",
    { class: "entry event", href: page && href(...page) },
    h("span", { class: "entry-head" }, h("b", {}, subjectOf(e)), badge(e.type, tones[e.type])),
    e.message && h("span", {}, e.message),
    h("small", {}, [clock(e.time), ago(e.time), e.node].join(" · ")),
    note,
  );
}

/** How many entries the tile lists. */
const maxListed = 50;

/** The content of the overview's tile: what is failing now, and the warnings of the time range. */
export function problems({ events, failing, missing }: Events): Child[] {
  const warnings = new Map<string, NodeEvent>();
  for (const e of events) if (e.type === "warning" && !warnings.has(summary(e))) warnings.set(summary(e), e);
  // Upstreams and their discovery have a tile of their own.
  const tasks = bySubject(failing).filter((e) => e.task !== "upstream" && e.task !== "discovery"),
    all = [...tasks, ...warnings.values()];
  return [
    !tasks.length && h("p", { class: missing.length ? "muted" : "fine" }, "None is failing"),
    all.length > 0 && h("ul", { class: "entries" }, ...all.slice(0, maxListed).map((e) => h("li", {}, eventEntry(e)))),
    all.length > maxListed && h("p", { class: "muted" }, `and ${all.length - maxListed} more`),
  ];
}
