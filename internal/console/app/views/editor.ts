import { askForCanary } from "../candidate/dialogs.ts";
import { triedDrafts } from "../candidate/drafts.ts";
import { showText, withText } from "../forms/bearer.ts";
import { apply, fieldsOf, type Operation, Preview } from "../forms/change.ts";
import { Form, mistakeOf } from "../forms/form.ts";
import { merge } from "../forms/merge.ts";
import { finishCreating } from "../forms/references.ts";
import { asChosen, same, written } from "../forms/values.ts";
import { mayWriteKind } from "../shared/access.ts";
import { ApiError, api, exactData, type FieldError, request, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h, href } from "../shared/dom.ts";
import { isRounded } from "../shared/json.ts";
import { fail, tell } from "../shared/notice.ts";
import { type Kind, keyOf, labelOf, nameOf, type Resource, title } from "../shared/registry.ts";

/** Milliseconds without typing before the server is asked to validate the form. */
const checkDelay = 250;
/** How long to wait before validating again if the server could not. */
const retryDelay = 2000;

/** Unsaved edits that are carried over to a newer version of a resource. */
export interface Draft {
  /** The edited fields. A cleared one is undefined. */
  edits: Resource;
  /** The labels of the edited fields that someone else has changed, too. */
  conflicts: string[];
}

type Edit = (stored: Resource, draft?: Draft) => void;

/** Editor is the form of a resource, with a preview of the change beside it. A resource without a version is new. */
export class Editor {
  readonly element: HTMLElement;
  readonly stored: Resource;
  readonly exists: boolean;
  private readonly kind: Kind;
  private readonly editable: boolean;
  private readonly reopen: Edit;
  private readonly form: Form;
  private readonly preview: Preview;
  private readonly problems = h("div", { class: "problems bad", role: "alert" });
  private readonly save: HTMLButtonElement;
  private readonly rehearse = button("Rehearse", () => void this.startCandidate("rehearse=60s").catch(fail));
  private readonly canary = button("Canary", () => askForCanary((query) => this.startCandidate(query)));
  private readonly discard = button("Discard", () => this.discardEdits(), {
    class: "quiet discard",
    hidden: true,
  });
  /** The form's value without edits. It is undefined once the editor is replaced or has created its resource. */
  private baseline: Resource | undefined;
  /** The last candidate that was started from the form, and the form's value at that time. */
  private tried: { id: string; mode: string; typed: Resource } | undefined;
  /** See `Draft.conflicts`. */
  private readonly conflicts: string[];
  /** Whether the server is known to have a newer version than `stored`. */
  private outdated = false;
  private timer = 0;
  private checking = new AbortController();
  private closed = false;
  private saving = false;

  /** `edit` replaces this editor with one for another version. */
  constructor(kind: Kind, stored: Resource, edit: Edit, draft?: Draft) {
    this.kind = kind;
    this.stored = stored;
    this.reopen = edit;
    this.conflicts = draft?.conflicts ?? [];
    this.exists = stored.version !== undefined;

    const rounded = isRounded(stored);
    this.editable = !rounded && mayWriteKind(kind.name, this.exists ? keyOf(kind, stored)[0] : undefined);

    this.preview = new Preview(this.editable);
    this.save = button(this.exists ? "Save" : `Create ${kind.name}`, () => void this.submit(), {
      class: "primary",
    });

    this.rehearse.title = "Test the change against live requests for a minute, without affecting them";
    this.canary.title = "Apply the change to a growing share of the traffic, and roll it back if more requests fail";

    const values = asChosen(kind, stored);
    this.form = new Form(kind, { ...values, ...draft?.edits }, this.exists, () => this.changed());
    this.form.element.addEventListener("keydown", (event) => this.onKeyDown(event));
    this.baseline = this.form.value();
    this.preview.show(kind, this.baseline, undefined, undefined);

    // The fields of a draft count as edits, so their baseline is the stored value.
    this.baseline = {
      ...this.baseline,
      ...Object.fromEntries(Object.keys(draft?.edits ?? {}).map((name) => [name, values[name]])),
    };

    this.enableActions(false);
    if (!this.editable) this.form.lock();
    if (rounded) fill(this.problems, "This browser rounds 64-bit integers. Update it to edit this resource.");
    this.element = this.render(this.conflicts);
    if (this.unsaved() || (!this.exists && stored.name)) this.changed();
    if (!this.exists) requestAnimationFrame(() => this.form.focus());
  }

  /** Whether the form has unsaved edits. */
  unsaved(): boolean {
    try {
      return this.baseline !== undefined && Object.keys(this.editsSince(this.baseline)).length > 0;
    } catch {
      return true; // what was typed cannot be read yet
    }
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
      this.problems,
      this.editable && h("div", { class: "filters" }, this.save, ...trials, this.discard),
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
    this.enableActions(false);
    this.checkAfter(checkDelay);
  }

  /** The fields in which the form differs from a value. It throws if the form cannot be read. */
  private editsSince(base: Resource): Resource {
    const now = this.form.value();
    const oldValues = written(this.kind, base);
    const newValues = written(this.kind, now);
    const edited = this.kind.fields.filter(({ name }) => !same(oldValues[name], newValues[name]));
    return Object.fromEntries(edited.map(({ name }) => [name, now[name]]));
  }

  private operation(): Operation & { put: Resource } {
    const value = this.form.value();
    const put = this.exists ? value : withText(this.kind, value);
    return { kind: this.kind.name, put, ifVersion: this.stored.version ?? 0 };
  }

  /** Has the server validate the form in a dry run, and previews the change. */
  private async check() {
    this.discard.hidden = !this.unsaved();
    this.checking = new AbortController();
    const { signal } = this.checking;

    try {
      const { results, warnings } = await apply([this.operation()], true, signal);
      this.showErrors([]);
      const before = this.exists ? this.stored : undefined;
      this.preview.show(this.kind, this.form.value(), before, results[0], warnings);
      this.enableActions(this.editable && results[0]!.action !== "unchanged");
    } catch (error) {
      if (error instanceof ApiError && error.status === 412 && (await this.settle())) return;
      if (!signal.aborted) this.reportError(error);
    }
  }

  /** Shows errors at their fields, and the others below the change. */
  private showErrors(errors: FieldError[], ...text: Child[]) {
    fill(
      this.problems,
      ...text,
      ...this.form.show(errors).map((mistake) => h("p", {}, `${mistake.field} ${mistake.problem}.`)),
      !!this.form.element.querySelector("[aria-invalid=true]") &&
        button("Go to the error", () => this.form.focusError(), { class: "link" }),
    );
  }

  private reportError(error: unknown) {
    this.enableActions(false);
    if (error instanceof ApiError && error.temporary) {
      this.showErrors(
        [],
        h("p", {}, error.message),
        h("p", {}, "Your changes are not saved yet, and stay in the form."),
      );

      this.preview.say("The change cannot be checked now.");
      this.checkAfter(retryDelay);
    } else if (error instanceof ApiError && error.status === 412 && this.exists) {
      this.outdated = true;
      const again = button("Reload and keep my changes", () => void this.reload(this.baseline!, true));
      this.showErrors([], h("p", {}, `This ${this.kind.name} has changed since you opened it.`), again);
    } else {
      const errors = this.fieldErrors(error);
      this.showErrors(errors, !errors.length && (error as Error).message);
      this.preview.say("Fix the errors before saving.");
    }
  }

  private fieldErrors(error: unknown): FieldError[] {
    if (!(error instanceof ApiError)) return [mistakeOf(error) ?? []].flat();
    if (error.status !== 412) return fieldsOf(error);
    const name = this.form.valueAt("name");
    const consumer = this.form.valueAt("consumer");
    const hint = consumer ? `. All consumers of a namespace share key names: try ${consumer}-${name}` : "";
    return [{ field: this.kind.keys.at(-1)!, problem: `is taken by another ${this.kind.name}${hint}` }];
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

      const edits = this.editsSince(base);
      this.replace(latest, findConflicts ? this.mergeInto(latest, edits) : { edits, conflicts: [] });
    } catch (error) {
      this.reportError(error);
    }
  }

  /** Combines edits with what others have changed since `stored`. Earlier conflicts remain until a save. */
  private mergeInto(latest: Resource, edits: Resource): Draft {
    const before = written(this.kind, this.stored);
    const theirs = written(this.kind, latest);
    const draft: Draft = { edits: { ...edits }, conflicts: [] };

    for (const field of this.kind.fields.filter(({ name }) => name in edits)) {
      const { name } = field;
      const { value, conflict } = merge(before[name], edits[name], theirs[name]);
      if (!same(before[name], theirs[name])) draft.edits[name] = value;
      if (conflict || this.conflicts.includes(labelOf(field))) draft.conflicts.push(labelOf(field));
    }
    return draft;
  }

  /** Drops the edits, and shows the latest version. */
  private discardEdits() {
    if (!this.outdated) return this.replace(this.stored);
    exactData<Resource>(api(this.kind.name, ...keyOf(this.kind, this.stored)))
      .catch((error: Error) => {
        fail(error);
        return this.stored;
      })
      .then((latest) => this.replace(latest));
  }

  private replace(stored: Resource, draft?: Draft) {
    this.baseline = undefined;
    this.reopen(stored, draft);
  }

  /** Tries the change on live requests, in place of this form's previous rehearsal. The form stays as a draft. */
  private async startCandidate(query: string) {
    const typed = this.form.value();
    const address = location.hash;
    const body = { operations: [this.operation()] };

    if (this.tried?.mode === "rehearsal") {
      const ignoreNotFound = (error: ApiError) => error.status === 404 || Promise.reject(error);
      await request(`candidate?id=${this.tried.id}`, { method: "DELETE" }).catch(ignoreNotFound);
    }

    const { id, mode, warnings } = await withWarnings<{ id: string; mode: string }>(`candidate?${query}`, {
      method: "PUT",
      body,
    });

    if (warnings.length) tell("The candidate has started.", warnings);
    this.tried = { id, mode, typed };
    const name = `${this.kind.name} ${keyOf(this.kind, { namespace: "default", ...typed }).join("/")}`;
    triedDrafts.set(address, { address, name, unsaved: () => this.unsaved(), settle: () => this.settle() });
    location.hash = href("candidate");
  }

  /** Continues with the stored resource if the tried change has been promoted, and reports whether it has. */
  private async settle(): Promise<boolean> {
    const typed = this.tried?.typed;
    if (!typed) return false;
    const plan = await apply([{ kind: this.kind.name, put: typed }], true).catch(() => undefined); // the draft stays
    if (plan?.results[0]?.action !== "unchanged") return false;
    if (this.baseline) await this.reload(typed, false, { namespace: "default", ...typed });
    return true;
  }

  private async submit() {
    if (this.saving) return;

    this.saving = true;
    this.enableActions(false);
    this.cancelCheck();

    try {
      const typed = this.form.value();
      const operation = this.operation();
      const { put } = operation;
      const { warnings } = await apply([operation]);
      if (put.value && !typed.value) showText(String(put.value));
      tell(`${title(this.kind.name)} ${nameOf(this.kind, put)} is saved. It is live.`, warnings);

      this.baseline = this.exists ? typed : undefined;
      const address = href(this.kind.name, ...keyOf(this.kind, { namespace: "default", ...put }));
      if (this.exists || address === location.hash) await this.reload(typed);
      else if (!finishCreating(put)) location.hash = address;
    } catch (error) {
      this.reportError(error);
    }

    this.saving = false;
  }
}
