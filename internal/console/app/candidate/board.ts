import { differences, type Result } from "../forms/difference.ts";
import { mayWrite } from "../shared/access.ts";
import { actionButton } from "../shared/action.ts";
import { data, exactData, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h } from "../shared/dom.ts";
import { count } from "../shared/format.ts";
import { ownedByKubernetes, promotionNote } from "../shared/kubernetes.ts";
import { tell } from "../shared/notice.ts";
import { title } from "../shared/registry.ts";
import { GroupCharts } from "./charts.ts";
import { askForCanary, confirmPromotion } from "./dialogs.ts";
import { openDrafts } from "./drafts.ts";
import { isActive, type Report, type Tone, verdictOf } from "./report.ts";
import { resourceName, results, section, stages } from "./results.ts";

/** The diff shows at most this many resources. */
const maxShown = 200;

/** Like `fill`, but leaves equal content alone, so that a poll does not interrupt a click or a selection. */
export function update(element: HTMLElement, ...children: Child[]) {
  const next = element.cloneNode() as HTMLElement;
  fill(next, ...children);
  if (next.isEqualNode(element)) return;

  // The focused link or button is replaced, so its successor is found by its text.
  const focusedText = element.contains(document.activeElement) && document.activeElement!.textContent;
  fill(element, ...next.childNodes);
  [...element.querySelectorAll<HTMLElement>("a, button")].find((e) => e.textContent === focusedText)?.focus();
}

/** Board shows one candidate, and the actions that continue or end it. */
export class Board {
  readonly element: HTMLElement;
  private readonly verdict = h("div");
  private readonly actions = h("div", { class: "filters" });
  private readonly progress = h("div", { class: "rollout" });
  private readonly summary = h("section", {}, this.verdict, this.actions, this.progress);
  private readonly charts = new GroupCharts();
  private readonly results = h("div", { class: "candidate-cards" });
  private readonly diff = h("div", { class: "diff" }, h("p", { class: "muted" }, "Loading …"));
  private readonly refresh: () => Promise<void>;
  private report: Report;
  private diffRequested = false;
  /** The changed resources that Kubernetes owns. */
  private kubernetesOwned: string[] = [];

  constructor(report: Report, refresh: () => Promise<void>) {
    this.report = report;
    this.refresh = refresh;

    const columns = h("div", { class: "candidate-columns" }, this.results, section("Diff", this.diff));
    this.element = h("div", { class: "candidate-cards" }, this.summary, this.charts.element, columns);
  }

  draw(report: Report) {
    this.report = report;
    const { tone, label, text, detail } = verdictOf(report);
    const subject =
      report.changes.length === 1 ? resourceName(report.changes[0]!) : count(report.changes.length, "resource");

    this.summary.className = `card candidate-summary is-${tone}`;
    update(
      this.verdict,
      h("p", { class: "subject" }, h("span", { class: `badge ${tone}` }, label), `${title(report.mode)} of ${subject}`),
      h("h2", { class: "verdict" }, text),
      detail && h("p", {}, title(detail)),
      isActive(report) && promotionNote(this.kubernetesOwned),
    );
    update(this.actions, ...(mayWrite(report.namespace ?? "*") ? this.buttons(tone) : []));
    update(
      this.progress,
      stages(report),
      report.waiting && h("p", { class: "note" }, title(report.waiting.replace(`, because ${report.warning}`, ""))),
    );
    update(this.results, ...results(report));
    this.charts.draw(report);

    if (!this.diffRequested) void this.loadDiff();
  }

  close() {
    this.charts.close();
  }

  /** The primary button is the safe next step, if there is one. */
  private buttons(tone: Tone): Child[] {
    const report = this.report;
    const active = isActive(report);
    const draft = openDrafts().find(({ name }) => report.changes.some((c) => resourceName(c) === name));
    const editLink =
      draft && h("a", { class: active ? "button" : "button primary", href: draft.address }, "Continue editing");

    const endWith = (text: string) => () => this.send("DELETE", "candidate", text);
    if (!active) return [editLink, actionButton("Dismiss", endWith("The candidate was dismissed."))];

    const isRehearsal = report.mode === "rehearsal";
    const start = (query: string) =>
      this.send(
        "POST",
        "candidate/canary",
        isRehearsal ? "The canary has started." : "The canary was adjusted.",
        query,
      );
    return [
      editLink,
      actionButton("Abort", endWith("The candidate was aborted."), { class: tone === "bad" && "primary" }),
      button(isRehearsal ? "Start canary …" : "Adjust …", () => askForCanary(start, this.report), {
        class: isRehearsal && tone !== "bad" && tone !== "muted" && "primary",
      }),
      actionButton(tone === "good" ? "Promote" : "Promote …", () => this.promote(tone), {
        class: !isRehearsal && !report.schedule && tone === "good" && "primary",
      }),
    ];
  }

  /** Promotes without a question only if the verdict was good when it was shown, and still is. */
  private async promote(shownTone: Tone) {
    // The verdict may have changed since the last poll.
    const verdict = verdictOf(await data<Report>(`candidate?id=${this.report.id}`));
    const promote = () => this.send("POST", "candidate/promote", "The candidate was promoted. It is live.");
    if (shownTone === "good" && verdict.tone === "good") await promote();
    else confirmPromotion(verdict, promote, promotionNote(this.kubernetesOwned));
  }

  private async send(method: string, path: string, success: string, query = "") {
    const url = `${path}?id=${this.report.id}${query && "&"}${query}`;
    const { warnings } = await withWarnings<object>(url, { method });
    tell(success, warnings);
    await this.refresh();
  }

  private async loadDiff() {
    this.diffRequested = true;
    try {
      const all = await exactData<(Result & { project?: string })[]>(`candidate/diff?id=${this.report.id}`);
      this.kubernetesOwned = all.filter(ownedByKubernetes).map(resourceName);
      if (this.kubernetesOwned.length) this.draw(this.report);

      const shown = all.slice(0, maxShown);
      const more = this.report.changes.length - shown.length;
      fill(
        this.diff,
        ...shown.flatMap((c) => [
          h("h3", {}, title(resourceName(c)), h("span", { class: "tag" }, c.action)),
          c.fields && differences(c),
        ]),
        more > 0 && h("p", { class: "muted" }, `… and ${count(more, "more change")}`),
      );
    } catch (e) {
      fill(this.diff, h("p", { class: "bad" }, (e as Error).message));
      this.diffRequested = false; // the next draw tries again
    }
  }
}
