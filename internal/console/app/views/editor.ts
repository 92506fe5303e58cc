import { askForCanary } from "../candidate/dialogs.ts";
import { draftsSettled, triedDrafts } from "../candidate/drafts.ts";
import { mayEndCanary } from "../candidate/running.ts";
import { startCandidate } from "../candidate/start.ts";
import { type Kept, keepable, requireCredentials } from "../drafts/kept.ts";
import { showText, withText } from "../forms/bearer.ts";
import { apply, type Operation, Preview } from "../forms/change.ts";
import { type Draft, editsBetween, mergeDraft } from "../forms/edits.ts";
import { Form } from "../forms/form.ts";
import { Problems } from "../forms/problems.ts";
import { finishCreating } from "../forms/references.ts";
import { type Attempt, isStored, Saves } from "../forms/saves.ts";
import { asChosen } from "../forms/values.ts";
import { mayWriteKind } from "../shared/access.ts";
import { actionButton } from "../shared/action.ts";
import { ApiError, api, exactData } from "../shared/api.ts";
import { button, type Child, h, href } from "../shared/dom.ts";
import { isRounded } from "../shared/json.ts";
import { fail, tell } from "../shared/notice.ts";
import { type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";

/** Milliseconds without typing before the server is asked to validate the form. */
const checkDelay = 250;
/** How long to wait before validating again if the server could not. */
const retryDelay = 2000;

/** The page that shows an editor. */
interface Page {
  /** Replaces the editor with one for another version. */
  edit(stored: Resource, draft?: Draft): void;
  /** Replaces the editor with an earlier one. */
  show(editor: Editor): void;
}

/** Editor is the form of a resource, with a preview of the change beside it. A resource without a version is new. */
export class Editor {
  readonly element: HTMLElement;
  readonly stored: Resource;
  readonly exists: boolean;
  private readonly kind: Kind;
  private readonly editable: boolean;
  private readonly page: Page;
  private readonly draft: Draft | undefined;
  private readonly form: Form;
  private readonly preview: Preview;
  private readonly problems: Problems;
  private readonly saves: Saves;
  private readonly save: HTMLButtonElement;
  private readonly rehearse = actionButton("Rehearse", () => this.startCandidate("rehearse=60s"));
  private readonly canary = button("Canary", () => askForCanary((query) => this.startCandidate(query)));
  private readonly discard = button("Discard", () => void this.discardEdits(), {
    class: "quiet discard",
    hidden: true,
  });
  private readonly undo: HTMLElement | undefined;
  /** The form's value without edits. It is undefined once the editor is replaced. */
  private baseline: Resource | undefined;
  /** The form's value when the last candidate was started from it. */
  private tried: Resource | undefined;
  /** Whether the server is known to have a newer version than `stored`. */
  private outdated = false;
  private timer = 0;
  private checking = new AbortController();
  private closed = false;
  private saving = false;

  constructor(kind: Kind, stored: Resource, page: Page, draft?: Draft) {
    this.kind = kind;
    this.stored = stored;
    this.page = page;
    this.draft = draft;
    this.exists = stored.version !== undefined;

    const rounded = isRounded(stored);
    this.editable = !rounded && mayWriteKind(kind.name, this.exists ? keyOf(kind, stored)[0] : undefined);

    this.preview = new Preview(this.editable);
    this.save = button(this.exists ? "Save" : `Create ${kind.name}`, () => void this.submit(), {
      class: "primary",
    });

    this.rehearse.title = "Test the change against live requests for a minute, without affecting them";
    this.canary.title = "Apply the change to a growing share of the traffic, and roll it back if more requests fail";

    this.undo = draft?.undo && button("Undo discard", draft.undo, { class: "quiet discard" });

    const values = asChosen(kind, stored);
    this.form = new Form(kind, { ...values, ...draft?.edits }, this.exists, () => this.changed());
    this.form.element.addEventListener("keydown", (event) => this.onKeyDown(event));
    this.problems = new Problems(kind, this.form);
    this.saves = new Saves(kind, (attempt) => this.announce(attempt));
    this.baseline = this.form.value();
    this.preview.show(kind, this.baseline, undefined, undefined);

    // The fields of a draft count as edits, so their baseline is the stored value.
    this.baseline = {
      ...this.baseline,
      ...Object.fromEntries(Object.keys(draft?.edits ?? {}).map((name) => [name, values[name]])),
    };

    for (const input of draft?.malformed ?? []) this.form.retype(input);

    this.enableActions(false);
    if (!this.editable) this.form.lock();
    if (rounded) this.problems.say("This browser rounds 64-bit integers. Update it to edit this resource.");
    this.element = this.render(draft?.conflicts ?? []);
    if (this.unsaved() || (!this.exists && stored.name)) this.changed();
    if (!this.exists) requestAnimationFrame(() => this.form.focus());
  }

  /** Whether the form has unsaved edits. */
  unsaved(): boolean {
    try {
      return !!this.baseline && Object.keys(editsBetween(this.kind, this.baseline, this.form.value())).length > 0;
    } catch {
      return true; // what was typed cannot be read yet
    }
  }

  /** What may be stored of the unsaved edits. */
  kept(address: string): Kept {
    const { fields, malformed, incomplete } = keepable(this.kind, this.stored, this.baseline ?? {}, this.form);
    return {
      address,
      version: this.stored.version,
      fields,
      malformed,
      incomplete: [...new Set([...(this.draft?.incomplete ?? []), ...incomplete])],
      conflicts: this.draft?.conflicts ?? [],
      tried: this.tried !== undefined,
    };
  }

  close() {
    this.closed = true;
    this.cancelCheck();
  }

  /** Continues after `close`. */
  resume() {
    this.closed = false;
    this.changed();
  }

  private render(conflicts: string[]): HTMLElement {
    const incomplete = this.draft?.incomplete ?? [];
    const trials = this.kind.routed ? [this.rehearse, this.canary] : [];
    const change = h(
      "div",
      { class: "card change" },
      this.preview.element,
      conflicts.length > 0 &&
        h(
          "p",
          { class: "warn" },
          `Someone else also changed ${conflicts.join(", ")}. Saving replaces their version: check the diff.`,
        ),
      incomplete.length > 0 &&
        h(
          "p",
          { class: "warn" },
          `Check ${incomplete.join(", ")}: a reload drops what may be a credential, and unfinished values.`,
        ),
      this.problems.element,
      this.editable && h("div", { class: "filters" }, this.save, ...trials, this.discard, this.undo),
    );

    const beside = h("div", { class: "beside" }, change, ...(this.editable ? this.form.beside() : []));
    return h("div", { class: "split" }, h("div", {}, this.form.element), beside);
  }

  /** Ctrl+S saves. */
  private onKeyDown(event: KeyboardEvent) {
    if (event.key !== "s" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    if (this.editable && this.unsaved()) void this.submit();
  }

  private enableActions(enabled: boolean) {
    this.canary.disabled = !enabled;
    this.rehearse.disabled = !enabled;
    this.save.disabled = !enabled;
  }

  private cancelCheck() {
    clearTimeout(this.timer);
    this.checking.abort();
  }

  private checkAfter(delay: number) {
    this.cancelCheck();
    if (!this.closed) this.timer = setTimeout(() => void this.check(), delay);
  }

  private changed() {
    if (this.unsaved()) this.undo?.remove(); // it would destroy the newer edits
    this.enableActions(false);
    this.checkAfter(checkDelay);
  }

  private operation(): Operation & { put: Resource } {
    const value = this.form.value();
    const put = this.exists ? value : withText(this.kind, value);
    return { kind: this.kind.name, put, ifVersion: this.stored.version ?? 0 };
  }

  /** Has the server validate the form in a dry run, and previews the change. */
  private async check() {
    if (this.saving) return this.checkAfter(checkDelay);

    this.discard.hidden = !this.unsaved();
    this.checking = new AbortController();
    const { signal } = this.checking;

    try {
      const { results, warnings } = await apply([this.operation()], true, signal);
      this.saves.noneArrived();
      // A conflict is reported first, because its merge can bring credentials back.
      requireCredentials(this.kind, this.form.value(), this.draft?.incomplete);

      const failure = this.saves.last?.error;
      this.problems.say(failure && h("p", {}, `Saving has failed: ${failure}`), failure && this.saveState());
      const before = this.exists ? this.stored : undefined;
      this.preview.show(this.kind, this.form.value(), before, results[0], warnings);
      this.enableActions(this.editable && results[0]!.action !== "unchanged");
    } catch (error) {
      if (!signal.aborted) await this.handleError(error, signal);
    }
  }

  /** Reports an error, unless it is a conflict with this form's own save or candidate. */
  private async handleError(error: unknown, signal?: AbortSignal) {
    let reported = error;
    try {
      const isConflict = error instanceof ApiError && error.status === 412;
      const arrived = isConflict && (await this.saves.confirmLast());
      if (arrived) return await this.continueAfter(arrived);
      if (isConflict && (await this.settle())) return;
    } catch (lookupError) {
      reported = lookupError;
    }

    if (!signal?.aborted) this.reportError(reported);
  }

  /** Says whether the edits are saved. */
  private saveState(): Child {
    if (this.saves.last?.outcome === "unknown")
      return h("p", {}, "It is not known yet whether your changes were saved. They stay in the form.");
    return this.unsaved() && h("p", {}, "Your changes are not saved yet, and stay in the form.");
  }

  private reportError(error: unknown) {
    this.enableActions(false);
    if (error instanceof ApiError && error.temporary) {
      this.problems.say(h("p", {}, error.message), this.saveState());
      this.preview.say("The change cannot be checked now.");
      this.checkAfter(retryDelay);
    } else if (error instanceof ApiError && error.status === 412 && this.exists) {
      this.outdated = true;
      const again = button("Reload and keep my changes", () => void this.reload(this.baseline!, true));
      this.problems.say(h("p", {}, `This ${this.kind.name} has changed since you opened it.`), again);
    } else {
      this.problems.reject(error as Error);
      this.preview.say("Fix the errors before saving.");
    }
  }

  /** Loads the latest version, and carries over the edits that were made since the form had the value `base`. */
  private async reload(base: Resource, findConflicts = false, stored = this.stored) {
    const { kind } = this;
    try {
      const latest = await exactData<Resource>(api(kind.name, ...keyOf(kind, stored))).catch((error: ApiError) =>
        error.status === 404 ? undefined : Promise.reject(error),
      );

      if (!latest) {
        tell(`Someone has deleted this ${kind.name}. You can create it again.`);
        const key = Object.fromEntries(kind.keys.map((name) => [name, stored[name]]));
        return this.replace(key, { edits: this.form.value(), conflicts: [] });
      }

      const edits = editsBetween(kind, base, this.form.value());
      for (const name of kind.keys) delete edits[name]; // typed during a Create, they would name another resource
      if (!findConflicts) return this.replace(latest, { edits, conflicts: [] });
      this.replace(latest, mergeDraft(kind, { conflicts: [], ...this.draft, edits }, this.stored, latest));
    } catch (error) {
      this.reportError(error);
    }
  }

  private replace(stored: Resource, draft?: Draft) {
    this.baseline = undefined;
    this.page.edit(stored, draft);
  }

  /** Drops the edits, and shows the latest version. */
  private async discardEdits() {
    const shown = this.outdated ? await this.latestOrStored() : this.stored;
    const { baseline } = this;
    const undo = () => {
      this.baseline = baseline;
      this.page.show(this);
      this.resume();
    };

    this.replace(shown, { edits: {}, conflicts: [], undo });
  }

  private latestOrStored(): Promise<Resource> {
    return exactData<Resource>(api(this.kind.name, ...keyOf(this.kind, this.stored))).catch((error: Error) => {
      fail(error);
      return this.stored;
    });
  }

  /** Tries the change on live requests, in place of this form's previous rehearsal. The form stays as a draft. */
  private async startCandidate(query: string) {
    const typed = this.form.value();
    const address = location.hash;
    const warnings = await startCandidate(this.fullName(typed), this.operation(), query);

    if (warnings.length) tell("The candidate has started.", warnings);
    this.markTried(address, typed);
    location.hash = href("candidate");
  }

  /** Records that a value of the form at an address was submitted as a candidate. */
  markTried(address: string, typed = this.form.value()) {
    this.tried = typed;
    const name = this.fullName(typed);
    triedDrafts.set(address, { address, name, unsaved: () => this.unsaved(), settle: () => this.settle() });
  }

  private fullName(typed: Resource): string {
    return `${this.kind.name} ${keyOf(this.kind, { namespace: "default", ...typed }).join("/")}`;
  }

  /** Continues with the stored resource if the tried change has been promoted, and reports whether it has. */
  private async settle(): Promise<boolean> {
    const typed = this.tried;
    if (!typed) return false;
    if (!(await isStored(this.kind, typed).catch(() => false))) return false; // the draft stays
    if (this.baseline) await this.reload(typed, false, { namespace: "default", ...typed });
    return true;
  }

  private async submit() {
    if (this.saving) return;

    this.saving = true;
    this.enableActions(false);
    this.cancelCheck();

    try {
      requireCredentials(this.kind, this.form.value(), this.draft?.incomplete);

      const key = keyOf(this.kind, { namespace: "default", ...this.form.value() });
      if (await mayEndCanary("Save", [[this.kind.name, ...key]])) {
        await this.continueAfter(await this.saves.send(this.form.value(), this.operation()));
      } else {
        this.changed();
      }
    } catch (error) {
      await this.handleError(error);
    }

    this.saving = false;
  }

  /** Tells the user of a save, and makes it the form's baseline. */
  private announce({ typed, put, warnings }: Attempt) {
    this.baseline = typed;
    if (put.value && !typed.value) showText(String(put.value));
    tell(`${title(this.kind.name)} ${nameOf(this.kind, put)} is saved. It is live.`, warnings);
    if (!this.exists) finishCreating(put);
  }

  /** Continues with the saved resource, and whatever was typed meanwhile. */
  private async continueAfter({ typed, put }: Attempt) {
    await this.reload(typed, false, this.exists ? this.stored : { namespace: "default", ...put });
    dispatchEvent(new Event(draftsSettled)); // the user may have left the page meanwhile
  }
}
