import { data } from "../shared/api.ts";
import { onReconnect } from "../shared/connection.ts";
import { fill, h, link } from "../shared/dom.ts";
import { ago, date } from "../shared/format.ts";
import { Panel } from "../shared/panel.ts";
import { Rows } from "../shared/rows.ts";
import { scope } from "../shared/scope.ts";
import { head, type View } from "../shared/view.ts";
import { author, changePanel, type Transaction, what } from "./transaction.ts";

const pageSize = 200;

/** History lists who changed what. The path may name a resource to filter by, or the index of a change to open. */
export function history(path: string[]): View {
  const index = Number(path[0]);
  const [kind, ...key] = index ? [] : path;
  const namespace = key.length > 1 ? key[0] : !kind && scope();
  const name = key.slice(key.length > 1 ? 1 : 0).join("/"); // a document's name includes its collection

  const query = new URLSearchParams({
    limit: String(pageSize),
    ...(kind && { kind }),
    ...(name && { name }),
    ...(namespace && { namespace }),
  });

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
      if (all.length) query.set("before", String(all.at(-1)!.index));
      const next = await data<Transaction[]>(`history?${query}`);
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
    query.delete("before");
    rows.element.scrollTop = 0;
    void loadMore();
  };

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
