import { mayEndCanary, targetsOf } from "../candidate/running.ts";
import { differences, type Result } from "../forms/difference.ts";
import { mayWriteKind } from "../shared/access.ts";
import { actionButton } from "../shared/action.ts";
import { ApiError, data, exactData, withWarnings } from "../shared/api.ts";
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

/** Who made a change, or a dash if that is unknown. */
export function author(transaction: Transaction): string {
  return transaction.person || transaction.author.replace(/^token\//, "") || "–";
}

/** Summarizes a transaction in one line. */
export function what(transaction: Transaction): string {
  if (transaction.canary && !changesOf(transaction).length) return canaryEvent(transaction);

  const text = transaction.changes
    .slice(0, 4)
    .map((change) => `${change.action} ${change.kind} ${pathOf(change.kind, change.key).join("/")}`)
    .join(", ");

  const omitted = transaction.changes.length - 4 + (transaction.more ?? 0);
  const rest = transaction.changes.length > 4 ? ` and ${count(omitted, "more", "more")}` : "";
  let cause = "";
  if (transaction.reverts) cause = `reverted ${transaction.reverts}: `;
  else if (transaction.canary) cause = "canary promoted: ";
  return cause + (text ? text + rest : "restored a backup");
}

/** The changes of resources. A transaction that only records a canary has none. */
function changesOf(transaction: Transaction): Change[] {
  return transaction.changes.filter((change) => change.kind !== "canary");
}

function canaryEvent({ canary }: Transaction): string {
  if (!canary) return "";
  const where = canary.namespace ? ` in ${canary.namespace}` : "";
  return `canary ${canary.action}${where}: ${canary.detail}`;
}

/** The query parameters that select the changes of a resource, or of a kind if the key is empty. */
export function historyFilter(kind: string, key: string[]): Record<string, string> {
  if (key.length < 2) return { kind, name: key[0] ?? "" };
  return { kind, namespace: key[0]!, name: key.slice(1).join("/") }; // a document's name includes its collection
}

/** The index of the change that has reverted a transaction, unless that one was reverted in turn. */
async function revertOf(transaction: Transaction): Promise<number | undefined> {
  const [first] = changesOf(transaction);
  if (!first) return undefined;

  const query = new URLSearchParams({ ...historyFilter(first.kind, pathOf(first.kind, first.key)), limit: "200" });
  const newestFirst = await data<Transaction[]>(`history?${query}`);
  const revertedBy = new Map<number, number>();
  for (const { index, reverts } of newestFirst) {
    if (reverts && !revertedBy.has(index)) revertedBy.set(reverts, index);
  }

  return revertedBy.get(transaction.index);
}

/** Fills a panel with the diff of a transaction and a button that reverts it, and shows the panel. */
export async function changePanel(
  index: number,
  panel: HTMLElement,
  close: () => void,
  reverted: () => void,
) {
  panel.dataset.shows = String(index);
  const closeAndReport = () => {
    close();
    reverted();
  };

  const content = await exactData<Transaction>(`history/${index}`)
    .then(async (transaction) => details(transaction, await revertOf(transaction), closeAndReport))
    .catch((error: Error) => [h("p", { class: "bad" }, error.message)]);

  if (panel.dataset.shows !== String(index)) return; // another one was selected meanwhile

  fill(
    panel,
    h("header", {}, h("h2", {}, `Change ${index}`), button("Close", close, { class: "quiet" })),
    ...content,
  );

  panel.hidden = false;
}

function details(transaction: Transaction, revertedBy: number | undefined, reverted: () => void): Child[] {
  const changes = changesOf(transaction);
  const revert = h("section", { class: "revert", tabindex: -1 });
  revert.append(actionButton("Revert …", () => previewRevert(transaction.index, revert, reverted)));
  const mayRevert =
    changes.length > 0 && changes.every(({ kind, key }) => mayWriteKind(kind, key.namespace ?? key.name));

  return [
    h(
      "p",
      { class: "muted" },
      [
        date(transaction.time),
        transaction.author && `by ${author(transaction)}`,
        transaction.person && `subject ${transaction.author}`,
        transaction.source && `via ${transaction.source}`,
      ]
        .filter(Boolean)
        .join(", "),
    ),
    transaction.canary && h("p", {}, title(canaryEvent(transaction))),
    transaction.canary && h("p", { class: "links" }, link(["candidate"], "Open Rollouts")),
    revertedBy
      ? h("p", {}, "Reverted by ", link(["history", String(revertedBy)], `change ${revertedBy}`), ".")
      : mayRevert && revert,
    ...changeList(changes),
  ];
}

function changeList(changes: Change[]): Child[] {
  return [
    ...changes.slice(0, maxShown).map(changeSection),
    changes.length > maxShown &&
      h("p", { class: "muted" }, `… and ${count(changes.length - maxShown, "more change")}`),
  ];
}

function changeSection(change: Change): HTMLElement {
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

/** Shows what reverting would do, and asks for confirmation. `choices` are the query parameters chosen so far. */
async function previewRevert(
  index: number,
  section: HTMLElement,
  reverted: () => void,
  choices: Record<string, string> = {},
) {
  const revert = (query: string) =>
    withWarnings<{ results: Result[]; drops?: string[] }>(
      `history/${index}/revert?${new URLSearchParams(choices)}${query}`,
      { method: "POST", body: {} },
    );

  // The new content replaces the button that has the focus.
  const show = (...content: Child[]) => {
    fill(section, ...content);
    section.focus({ preventScroll: true });
  };

  const failed = (error: Error) =>
    show(
      h("p", { class: "bad", role: "alert" }, error.message),
      actionButton("Try again", () => previewRevert(index, section, reverted)),
    );

  const choice = (label: string, chosen: Record<string, string>) =>
    actionButton(label, () => previewRevert(index, section, reverted, { ...choices, ...chosen }));

  const refused = (error: Error) => {
    const fields = error instanceof ApiError ? error.fields : [];
    const question = fields.find((field) => field.field === "credentials");
    if (!question) return failed(error);

    show(
      h("p", { role: "alert" }, `These credentials ${question.problem}.`),
      h(
        "p",
        { class: "muted" },
        "Restoring makes revoked values valid again. Keeping gives the new values to the old resources.",
      ),
      h(
        "div",
        { class: "filters" },
        choice("Restore credentials …", { credentials: "restore" }),
        choice("Keep credentials …", { credentials: "keep" }),
      ),
    );
  };

  const run = async (plan: Result[]) => {
    if (!(await mayEndCanary("Revert", targetsOf(plan)))) return;
    await revert("").then(({ warnings }) => {
      tell(`Change ${index} was reverted.`, warnings);
      reverted();
    }, failed);
  };

  await revert("&dryRun=true").then(
    ({ results, drops = [], warnings }) =>
      show(
        h(
          "div",
          { class: "card" },
          h("b", {}, "Reverting makes these changes"),
          ...changeList(results),
          ...drops.map((values) => h("p", {}, `Drops from dgate/storage: ${values}.`)),
          ...warningLines(warnings),
          actionButton("Revert", () => run(results), { class: "primary" }),
        ),
      ),
    refused,
  );
}
