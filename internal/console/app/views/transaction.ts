import { differences, type Result } from "../forms/difference.ts";
import { mayWrite } from "../shared/access.ts";
import { ApiError, exactData, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h, link } from "../shared/dom.ts";
import { count, date } from "../shared/format.ts";
import { tell, warningLines } from "../shared/notice.ts";
import { kindOf, pathOf, title } from "../shared/registry.ts";

type Change = Result & { unknown?: boolean; project?: string };

/** Changes that were made together. */
export interface Transaction {
  index: number;
  time: string;
  author: string;
  person?: string;
  source: string;
  reverts?: number;
  canary?: { namespace?: string; action: string; detail: string };
  changes: Change[];
  /** The number of changes that a listing omits. */
  more?: number;
}

/** The panel shows at most this many changes of a transaction. */
const maxShown = 200;

/** Who made a change, as far as that is known. */
export function author(t: Transaction): string {
  return t.person || t.author.replace(/^token\//, "") || "–";
}

/** Summarizes a transaction in one line. */
export function what(t: Transaction): string {
  if (t.canary && !changesOf(t).length) return canaryEvent(t);
  const text = t.changes
    .slice(0, 4)
    .map((c) => `${c.action} ${c.kind} ${pathOf(c.kind, c.key).join("/")}`)
    .join(", ");
  const rest =
    t.changes.length > 4 ? ` and ${count(t.changes.length - 4 + (t.more ?? 0), "more", "more")}` : "";
  const cause = t.reverts ? `reverted ${t.reverts}: ` : t.canary ? "canary promoted: " : "";
  return cause + (text ? text + rest : "restored a backup");
}

/** The changes of resources. A transaction that only records a canary has none. */
function changesOf(t: Transaction): Change[] {
  return t.changes.filter((c) => c.kind !== "canary");
}

function canaryEvent({ canary }: Transaction): string {
  return canary
    ? `canary ${canary.action}${canary.namespace ? ` in ${canary.namespace}` : ""}: ${canary.detail}`
    : "";
}

/** Fills a panel with the diff of a transaction and a button that reverts it, and shows the panel. */
export async function changePanel(
  index: number,
  panel: HTMLElement,
  close: () => void,
  reverted: () => void,
) {
  panel.dataset.shows = String(index);
  const content = await exactData<Transaction>(`history/${index}`).then(
    (t) => details(t, () => (close(), reverted())),
    (e: Error) => [h("p", { class: "bad" }, e.message)],
  );
  if (panel.dataset.shows !== String(index)) return; // another one was selected meanwhile
  fill(
    panel,
    h("header", {}, h("h2", {}, `Change ${index}`), button("Close", close, { class: "quiet" })),
    ...content,
  );
  panel.hidden = false;
}

function details(t: Transaction, reverted: () => void): Child[] {
  const changes = changesOf(t);
  const revert = h("section", { class: "revert" });
  revert.append(button("Revert …", () => void plan(t.index, revert, reverted)));
  return [
    h(
      "p",
      { class: "muted" },
      [date(t.time), t.author && `by ${author(t)}`, t.person && `subject ${t.author}`, t.source && `via ${t.source}`]
        .filter(Boolean)
        .join(", "),
    ),
    t.canary && h("p", {}, title(canaryEvent(t))),
    t.canary && h("p", { class: "links" }, link(["candidate"], "Open Candidate")),
    changes.length > 0 && changes.every((c) => mayWrite(c.key.namespace ?? c.key.name)) && revert,
    ...changeList(changes),
  ];
}

function changeList(changes: Change[]): Child[] {
  return [
    ...changes.slice(0, maxShown).map(changed),
    changes.length > maxShown &&
      h("p", { class: "muted" }, `… and ${count(changes.length - maxShown, "more change")}`),
  ];
}

function changed(change: Change): HTMLElement {
  const path = pathOf(change.kind, change.key);
  const exists = change.action !== "deleted" && kindOf(change.kind);
  return h(
    "section",
    {},
    h(
      "h3",
      {},
      `${title(change.kind)} `,
      exists ? link([change.kind, ...path], path.join("/")) : path.join("/"),
      ` ${change.action}`,
      change.project && ` in project ${change.project}`,
    ),
    change.unknown
      ? h("p", { class: "muted" }, "The previous value is no longer in the history.")
      : differences(change),
  );
}

/** Shows what reverting would do, and asks for confirmation. */
async function plan(index: number, place: HTMLElement, reverted: () => void, credentials = "") {
  const revert = (query: string) =>
    withWarnings<{ results: Result[]; drops?: string[] }>(`history/${index}/revert?credentials=${credentials}${query}`, {
      method: "POST",
      body: {},
    });
  const failed = (e: Error) =>
    fill(
      place,
      h("p", { class: "bad", role: "alert" }, e.message),
      button("Try again", () => void plan(index, place, reverted)),
    );
  const refused = (e: Error) => {
    const question = e instanceof ApiError && e.fields.find((f) => f.field === "credentials");
    if (!question) return failed(e);
    const choice = (label: string, value: string) => button(label, () => void plan(index, place, reverted, value));
    fill(
      place,
      h("p", { role: "alert" }, `These credentials ${question.problem}.`),
      h("p", { class: "muted" }, "Restoring makes revoked values valid again. Keeping gives the new values to the old resources."),
      h("div", { class: "filters" }, choice("Restore credentials …", "restore"), choice("Keep credentials …", "keep")),
    );
  };
  const run = () =>
    revert("").then(({ warnings }) => {
      tell(`Change ${index} was reverted.`, warnings);
      reverted();
    }, failed);
  await revert("&dryRun=true").then(
    ({ results, drops = [], warnings }) =>
      fill(
        place,
        h(
          "div",
          { class: "card" },
          h("b", {}, "Reverting makes these changes"),
          ...changeList(results),
          ...drops.map((values) => h("p", {}, `Drops from dgate/storage: ${values}.`)),
          ...warningLines(warnings),
          button("Revert", () => void run(), { class: "primary" }),
        ),
      ),
    refused,
  );
}
