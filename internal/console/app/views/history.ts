import { data } from "../shared/api.ts";
import { onReconnect } from "../shared/connection.ts";
import { fill, h, link } from "../shared/dom.ts";
import { ago, date } from "../shared/format.ts";
import { Panel } from "../shared/panel.ts";
import { poll } from "../shared/poll.ts";
import { Rows } from "../shared/rows.ts";
import { scope } from "../shared/scope.ts";
import { head, type View } from "../shared/view.ts";
import { author, changePanel, historyFilter, type Transaction, what } from "./transaction.ts";

const pageSize = 200;
/** Milliseconds between checks for new changes. */
const pollInterval = 3000;

/** History lists who changed what. The path may name a resource to filter by, or the index of a change to open. */
export function history(path: string[]): View {
  const index = Number(path[0]);
  const [kind, ...key] = index ? [] : path;
  const filter: Record<string, string> = kind ? historyFilter(kind, key) : { namespace: scope() };
  const { name } = filter;
  const closed = new AbortController();

  const read = (limit: number, before?: number) => {
    const query = new URLSearchParams({ ...filter, limit: String(limit) });
    if (before) query.set("before", String(before));
    return data<Transaction[]>(`history?${query}`);
  };

  let all: Transaction[] = [];
  const state = h("p", { class: "live-state", role: "status" }, "Loading …");
  const panel = h("aside", { class: "panel", hidden: true, "aria-label": "Change" });
  let loading = false;
  let complete = false;

  const loadMore = async () => {
    if (loading || complete) return;

    loading = true;
    const listAtStart = all;

    try {
      const next = await read(pageSize, all.at(-1)?.index);
      if (listAtStart !== all) return; // the list was reloaded in the meantime

      all.push(...next);
      complete = next.length < pageSize;
      rows.setList(all);
      fill(state, all.length ? "" : "Nothing has been changed yet.");
    } catch (error) {
      if (listAtStart !== all) return;
      complete = true;
      fill(state, (error as Error).message);
    }

    loading = false;
  };

  const rows = new Rows<Transaction>({
    label: "Changes",
    height: 36,
    row,
    more: () => void loadMore(),
    open: (transaction) => void open(transaction.index),
  });

  const side = new Panel(panel, () => rows.select(undefined));
  const open = async (index: number) => {
    await changePanel(index, panel, () => side.close(), reload);
    if (panel.isConnected) side.open(rows.element);
  };

  const reload = () => {
    all = [];
    loading = false;
    complete = false;
    rows.element.scrollTop = 0;
    void loadMore();
  };

  /** Adds the changes that were made since the list was loaded, without moving a scrolled list. */
  const addNewer = async () => {
    const listAtStart = all;
    const known = all[0]?.index ?? 0;
    const [newest] = await read(1);
    if (!newest || newest.index <= known) return;

    const newer = (await read(pageSize)).filter((transaction) => transaction.index > known);
    if (listAtStart !== all) return;
    if (!known || newer.length === pageSize) return reload(); // the page does not reach the known changes

    all.unshift(...newer);
    rows.set(all.length, (i) => listAtStart[i]!, newer.length);
  };

  poll(pollInterval, closed.signal, () => {
    for (const [transaction, element] of rows.visible) fill(element.querySelector("time")!, ago(transaction.time));
    return addNewer();
  });

  void loadMore();
  if (index) void open(index);
  const unsubscribe = onReconnect(reload);

  const element = h(
    "div",
    { class: "view list" },
    head(
      "History",
      name && h("span", { class: "muted" }, `of ${kind} `, link(path, name)),
      name && link(["history"], "All changes"),
    ),
    h(
      "div",
      { class: "live-list" },
      h(
        "div",
        { class: "history-row list-head", "aria-hidden": true },
        ...["Index", "Time", "Author", "Source", "Changes"].map((text) => h("span", {}, text)),
      ),
      rows.element,
      state,
      panel,
    ),
  );

  const close = () => {
    unsubscribe();
    closed.abort();
    rows.close();
  };
  return { title: "History", element, close };
}

function row(transaction: Transaction): HTMLElement {
  return h(
    "div",
    { class: "history-row" },
    h("span", { class: "muted" }, String(transaction.index)),
    h("time", { title: date(transaction.time) }, ago(transaction.time)),
    h("span", {}, author(transaction)),
    h("span", { class: "muted" }, transaction.source || "–"),
    h("span", {}, what(transaction)),
  );
}
