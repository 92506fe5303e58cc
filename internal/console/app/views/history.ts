import { mayWrite } from "../shared/access.ts";
import { data, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h, link } from "../shared/dom.ts";
import { ago, count, date } from "../shared/format.ts";
import { tell, warningLines } from "../shared/notice.ts";
import { kindOf, pathOf } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { head, type View } from "../shared/view.ts";
import { differences, type Result } from "../forms/difference.ts";

/** Changes that were made together. */
interface Transaction {
  index: number;
  time: string;
  author: string;
  source: string;
  reverts?: number;
  canary?: { namespace?: string; action: string; detail: string };
  changes: (Result & { unknown?: boolean })[];
  more?: number; // beside those, in a list
}

const pageSize = 200;

/** History lists who has changed what, of all or of the resource that the path names, and undoes it. */
export function history(path: string[]): View {
  const [kind, ...key] = path,
    name = key.at(-1);
  const query = new URLSearchParams({
    limit: String(pageSize),
    ...(kind && { kind }),
    ...(name && { name }),
    ...(key.length > 1 && { namespace: key[0]! }),
  });
  let all: Transaction[] = [];
  const state = h("p", { class: "live-state", role: "status" }, "Loading …"),
    panel = h("aside", { class: "panel", hidden: true, "aria-label": "Change" });
  let loading = false,
    complete = false;
  const more = async () => {
    if (loading || complete) return;
    loading = true;
    const list = all;
    try {
      if (all.length) query.set("before", String(all.at(-1)!.index));
      const next = await data<Transaction[]>(`history?${query}`);
      if (list !== all) return; // there is something new, and the list was begun again
      all.push(...next);
      complete = next.length < pageSize;
      rows.setList(all);
      fill(state, all.length ? "" : "Nothing has been changed yet.");
    } catch (e) {
      if (list !== all) return;
      complete = true;
      fill(state, (e as Error).message);
    }
    loading = false;
  };
  const rows = new Rows<Transaction>({
    label: "Changes",
    height: 32,
    row,
    more: () => void more(),
    open: (t) =>
      void show(
        t,
        panel,
        () => {
          panel.hidden = true;
          rows.select(undefined);
        },
        again,
      ),
  });
  const again = () => {
    all = [];
    loading = complete = false;
    query.delete("before");
    rows.element.scrollTop = 0;
    void more();
  };
  void more();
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
  return { title: "History", element, close: () => rows.close() };
}

/** Who has made a change, as far as that is known. */
function author(t: Transaction): string {
  return t.author.replace(/^token\//, "") || "–";
}

function row(t: Transaction): HTMLElement {
  return h(
    "div",
    { class: "history-row" },
    h("span", { class: "muted" }, String(t.index)),
    h("time", { title: date(t.time) }, ago(t.time)),
    h("span", {}, author(t)),
    h("span", { class: "muted" }, t.source || "–"),
    h("span", {}, what(t)),
  );
}

/** The changes of resources. A transaction that only records a canary has none. */
function changesOf(t: Transaction): Transaction["changes"] {
  return t.changes.filter((c) => c.kind !== "canary");
}

function canaryEvent({ canary }: Transaction): string {
  return canary ? `canary ${canary.action}${canary.namespace ? ` in ${canary.namespace}` : ""}: ${canary.detail}` : "";
}

function what(t: Transaction): string {
  if (t.canary && !changesOf(t).length) return canaryEvent(t);
  const text = t.changes
    .slice(0, 4)
    .map((c) => `${c.action} ${c.kind} ${pathOf(c.kind, c.key).join("/")}`)
    .join(", ");
  const rest = t.changes.length > 4 ? ` and ${count(t.changes.length - 4 + (t.more ?? 0), "more", "more")}` : "";
  const cause = t.reverts ? `reverted ${t.reverts}: ` : t.canary ? "canary promoted: " : "";
  return cause + (text ? text + rest : "restored a backup");
}

async function show({ index }: Transaction, panel: HTMLElement, close: () => void, again: () => void) {
  panel.dataset.shows = String(index);
  try {
    const t = await data<Transaction>(`history/${index}`);
    if (panel.dataset.shows !== String(index)) return; // another one was chosen meanwhile
    const undo = h("section", {});
    fill(
      panel,
      h("header", {}, h("h2", {}, `Change ${index}`), button("Close", close, { class: "quiet" })),
      h(
        "p",
        { class: "muted" },
        [date(t.time), t.author && author(t), t.source && `by ${t.source}`].filter(Boolean).join(", "),
      ),
      t.canary && h("p", {}, canaryEvent(t)),
      ...changesOf(t).map(changed),
      mayWrite() &&
        (!t.canary || changesOf(t).length > 0) &&
        h(
          "section",
          {},
          button("Undo …", () => void plan(index, undo, close, again)),
        ),
      undo,
    );
  } catch (e) {
    fill(
      panel,
      h("header", {}, h("h2", {}, `Change ${index}`), button("Close", close, { class: "quiet" })),
      h("p", { class: "bad" }, (e as Error).message),
    );
  }
  panel.hidden = false;
}

function changed(change: Result & { unknown?: boolean }): HTMLElement {
  const path = pathOf(change.kind, change.key),
    name: Child =
      change.action === "deleted" || !kindOf(change.kind)
        ? path.join("/")
        : link([change.kind, ...path], path.join("/"));
  return h(
    "section",
    {},
    h("h3", {}, `${change.kind} `, name, ` ${change.action}`),
    change.unknown
      ? h("p", { class: "muted" }, "The previous value is no longer in the history.")
      : differences(change),
  );
}

/** Shows what undoing would do, before it does it. */
async function plan(index: number, place: HTMLElement, close: () => void, again: () => void) {
  const revert = (query: string) =>
    withWarnings<{ results: Result[] }>(`history/${index}/revert${query}`, { method: "POST", body: {} });
  try {
    const { results, warnings } = await revert("?dryRun=true");
    const run = () =>
      revert("").then((done) => {
        close();
        tell(`Change ${index} was reverted.`, done.warnings);
        again();
      }, refuse);
    fill(
      place,
      h("h3", {}, "Reverting makes these changes"),
      ...results.map(changed),
      ...warningLines(warnings),
      button("Revert", () => void run(), { class: "primary" }),
    );
  } catch (e) {
    refuse(e as Error);
  }
  function refuse(e: Error) {
    fill(place, h("p", { class: "bad", role: "alert" }, e.message));
  }
}
