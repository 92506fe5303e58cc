import { data } from "../shared/api.ts";
import { type Child, h } from "../shared/dom.ts";
import { type Period, periodQuery } from "../shared/filter.ts";
import { ago, clock } from "../shared/format.ts";
import type { Marker } from "../shared/markers.ts";
import { stats } from "../shared/metrics.ts";
import { inScope } from "../shared/scope.ts";
import { author, type Transaction, what } from "../views/transaction.ts";
import { eventEntry, type Events, type NodeEvent, summary } from "./events.ts";

export type Entry = Transaction | NodeEvent;

export const isEvent = (entry: Entry): entry is NodeEvent => "task" in entry;
export const timeOf = (entry: Entry) => Date.parse(entry.time);

/** Identifies an entry across updates. */
export const keyOf = (entry: Entry) =>
  isEvent(entry) ? `${entry.time} ${entry.node} ${entry.task}` : String(entry.index);

const pageSize = 200;
const maxPages = 10;

/** ChangeLog has the newest transactions of the history, and the events of a period. */
export class ChangeLog {
  /** The transactions of the chosen namespace, newest first. */
  all: Transaction[] = [];
  /** The time of the oldest loaded transaction, if the range has too many to load them all. */
  truncatedAt: string | undefined;
  events: Events = { events: [], more: 0, failing: [], missing: [] };
  private newestIndex: number | undefined;

  async load(period: Period, signal: AbortSignal) {
    const events = stats<Events>("events", { ...periodQuery(period), limit: "1000" }, signal);
    const [loadedEvents] = await Promise.all([events, this.loadHistory(period.from, signal)]);
    this.events = loadedEvents;
  }

  /** Loads the transactions since `from`, and some earlier ones. It does nothing if there is no new transaction. */
  private async loadHistory(from: number, signal: AbortSignal) {
    const [latest] = await data<Transaction[]>("history?limit=1", { signal });
    if (latest?.index === this.newestIndex) return;

    const loaded: Transaction[] = [];
    let complete = false;
    for (let pages = 0; pages < maxPages && !complete; pages++) {
      const before = loaded.length ? `&before=${loaded.at(-1)!.index}` : "";
      const page = await data<Transaction[]>(`history?limit=${pageSize}${before}`, { signal });
      loaded.push(...page);
      complete = page.length < pageSize || Date.parse(page.at(-1)!.time) < from;
    }

    this.newestIndex = loaded[0]?.index;
    this.truncatedAt = complete ? undefined : loaded.at(-1)!.time;
    // A transaction whose changes are not all known may belong to any namespace.
    this.all = loaded.filter(
      (t) => t.more || !t.changes.length || t.changes.some((c) => inScope(c.key.namespace ?? c.key.name)),
    );
  }

  /** The transactions and the events, newest first. */
  entries(): Entry[] {
    return [...this.events.events, ...this.all].sort((a, b) => timeOf(b) - timeOf(a));
  }

  markers(): Marker[] {
    return this.entries().map((entry) => ({
      key: keyOf(entry),
      time: timeOf(entry),
      text: isEvent(entry) ? summary(entry) : what(entry),
      canary: !isEvent(entry) && !!entry.canary,
      problem: isEvent(entry) && (entry.type === "failing" || entry.type === "warning"),
    }));
  }
}

/** A list of events and transactions. Each transaction is a button that opens it. */
export function changeList(
  list: Entry[],
  open: (index: number) => void,
  note?: (entry: Entry) => Child,
): HTMLElement {
  const item = (t: Transaction) =>
    h(
      "button",
      { type: "button", class: "entry", "data-key": t.index, on: { click: () => open(t.index) } },
      h("span", { class: "clamp" }, what(t)),
      h("small", {}, [clock(t.time), ago(t.time), t.author ? author(t) : t.source].filter(Boolean).join(" · ")),
      note?.(t),
    );

  const items = list.map((entry) => h("li", {}, isEvent(entry) ? eventEntry(entry, note?.(entry)) : item(entry)));
  return h("ul", { class: "entries changes" }, ...items);
}
