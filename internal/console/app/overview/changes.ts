import { data } from "../shared/api.ts";
import { type Child, h } from "../shared/dom.ts";
import { ago, clock } from "../shared/format.ts";
import type { Marker } from "../shared/markers.ts";
import { inScope } from "../shared/scope.ts";
import { author, type Transaction, what } from "../views/transaction.ts";

const pageSize = 200,
  maxPages = 10;

/** ChangeLog has the newest transactions of the history. */
export class ChangeLog {
  /** Those of the chosen namespace, newest first. */
  all: Transaction[] = [];
  /** If the range has too many to load: the time of the oldest that was loaded. */
  cutAt: string | undefined;
  private newest: number | undefined;

  /** Loads the transactions back to a time and some before it, unless there is no new one. */
  async load(from: number, signal: AbortSignal) {
    const [latest] = await data<Transaction[]>("history?limit=1", { signal });
    if (latest?.index === this.newest) return;
    const loaded: Transaction[] = [];
    let complete = false;
    for (let n = 0; n < maxPages && !complete; n++) {
      const before = loaded.length ? `&before=${loaded.at(-1)!.index}` : "";
      const page = await data<Transaction[]>(`history?limit=${pageSize}${before}`, { signal });
      loaded.push(...page);
      complete = page.length < pageSize || Date.parse(page.at(-1)!.time) < from;
    }
    this.newest = loaded[0]?.index;
    this.cutAt = complete ? undefined : loaded.at(-1)!.time;
    this.all = loaded.filter(
      (t) => t.more || !t.changes.length || t.changes.some((c) => inScope(c.key.namespace ?? c.key.name)),
    );
  }

  markers(): Marker[] {
    return this.all.map((t) => ({ index: t.index, time: Date.parse(t.time), text: what(t), canary: !!t.canary }));
  }
}

/** A list of transactions, each a button that opens it. */
export function changeList(
  list: Transaction[],
  open: (index: number) => void,
  note?: (t: Transaction) => Child,
): HTMLElement {
  const item = (t: Transaction) =>
    h(
      "button",
      { type: "button", class: "entry", "data-key": t.index, on: { click: () => open(t.index) } },
      h("span", { class: "clamp" }, what(t)),
      h("small", {}, [clock(t.time), ago(t.time), t.author ? author(t) : t.source].filter(Boolean).join(" · ")),
      note?.(t),
    );
  return h("ul", { class: "entries changes" }, ...list.map((t) => h("li", {}, item(t))));
}
