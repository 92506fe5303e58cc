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
  const namespaceImplied = !qualified(namespace, "");
  return [task, name, !namespaceImplied && `in ${namespace}`].filter(Boolean).join(" ");
}

/** Summarizes an event in one line. */
export function summary(event: NodeEvent): string {
  const detail = event.type === "failing" || event.type === "recovered" ? event.type : event.message;
  return `${subjectOf(event)}: ${detail}`;
}

/** The path of the page that says more about an event, if there is one. */
function pageOf({ namespace, task, name }: NodeEvent): string[] | undefined {
  if (!namespace || !name) return undefined;
  if (task === "domain") return ["domain", namespace, name];
  return task === "job" || task === "module" ? ["module", namespace, name] : undefined;
}

/** Joins the reports that several nodes make of one subject. */
export function bySubject(events: NodeEvent[]): NodeEvent[] {
  const joined = new Map<string, NodeEvent>();
  for (const event of events) {
    const other = joined.get(subjectOf(event));
    joined.set(subjectOf(event), other ? { ...event, node: `${other.node}, ${event.node}` } : event);
  }
  return [...joined.values()];
}

export function eventEntry(event: NodeEvent, note?: Child): HTMLElement {
  const page = pageOf(event);
  return h(
    page ? "a" : "div",
    { class: "entry event", href: page && href(...page) },
    h("span", { class: "entry-head" }, h("b", {}, subjectOf(event)), badge(event.type, tones[event.type])),
    event.message && h("span", {}, event.message),
    h("small", {}, [clock(event.time), ago(event.time), event.node].join(" · ")),
    note,
  );
}

/** How many entries the tile lists. */
const maxListed = 50;

/** The content of the overview's tile: what is failing now, and the warnings of the time range. */
export function problems({ events, failing, missing }: Events): Child[] {
  const warnings = new Map<string, NodeEvent>();
  for (const event of events) {
    if (event.type === "warning" && !warnings.has(summary(event))) warnings.set(summary(event), event);
  }

  // Upstreams and their discovery have a tile of their own.
  const tasks = bySubject(failing).filter((event) => event.task !== "upstream" && event.task !== "discovery");
  const all = [...tasks, ...warnings.values()];

  return [
    !tasks.length && h("p", { class: missing.length ? "muted" : "fine" }, "None is failing"),
    all.length > 0 &&
      h("ul", { class: "entries" }, ...all.slice(0, maxListed).map((event) => h("li", {}, eventEntry(event)))),
    all.length > maxListed && h("p", { class: "muted" }, `and ${all.length - maxListed} more`),
  ];
}
