import { askForCanary } from "../candidate/dialogs.ts";
import { triedDrafts } from "../candidate/drafts.ts";
import { showText, withText } from "../forms/bearer.ts";
import { apply, fieldsOf, type Operation, Preview } from "../forms/change.ts";
import { Form, mistakeOf } from "../forms/form.ts";
import { finishCreating } from "../forms/references.ts";
import { asChosen, same, written } from "../forms/values.ts";
import { mayWrite } from "../shared/access.ts";
import { ApiError, api, exactData, type FieldError, request, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h, href } from "../shared/dom.ts";
import { isRounded } from "../shared/json.ts";
import { fail, tell } from "../shared/notice.ts";
import { type Kind, keyOf, labelOf, nameOf, type Resource, title } from "../shared/registry.ts";

/** How long nothing must be typed before the server validates the form, in milliseconds. */
const pause = 250;
/** How long to wait before validating again if the server could not. */
const retryPause = 2000;

/** Unsaved edits that are carried over to a newer version of a resource. */
export interface Draft {
  /** The edited fields. A cleared one is undefined. */
  edits: Resource;
  /** The labels of those that someone else has changed, too. */
  conflicts: string[];
}

type Edit = (stored: Resource, draft?: Draft) => void;

/** Editor is the form of a resource, with what would change beside it. One without a version is new. */
export class Editor {
  readonly element: HTMLElement;
  readonly stored: Resource;
  readonly exists: boolean;
  private readonly kind: Kind;
  private readonly allowed: boolean;
  private readonly edit: Edit;
  private readonly form: Form;
  private readonly preview: Preview;
  private readonly problems = h("div", { class: "problems bad", role: "alert" });
  private readonly save: HTMLButtonElement;
  private readonly rehearse = button("Rehearse", () => void this.attempt("rehearse=60s").catch(fail));
  private readonly canary = button("Canary", () => askForCanary((query) => this.attempt(query)));
  private readonly discard = button("Discard", () => this.replace(this.stored), {
    class: "quiet discard",
    hidden: true,
  });
  /** What the form says without edits; undefined once it was submitted for good. */
  private start: Resource | undefined;
  /** The last candidate that was made of the form, and what the form said then. */
  private tried: { id: string; mode: string; typed: Resource } | undefined;
  private timer = 0;
  private asking = new AbortController();
  private closed = false;
  private saving = false;

  /** `edit` replaces this editor with one for another version. */
  constructor(kind: Kind, stored: Resource, edit: Edit, draft?: Draft) {
    [this.kind, this.stored, this.edit] = [kind, stored, edit];
    this.exists = stored.version !== undefined;
    const rounded = isRounded(stored);
    this.allowed = !rounded && mayWrite(this.exists ? keyOf(kind, stored)[0] : undefined);
    this.preview = new Preview(this.allowed);
    this.save = button(this.exists ? "Save" : `Create ${kind.name}`, () => void this.store(), {
      class: "primary",
    });
    this.rehearse.title = "Test the change against live requests for a minute, without affecting them";
    this.canary.title = "Apply the change to a growing share of the traffic, and roll it back if more requests fail";
    const values = asChosen(kind, stored);
    this.form = new Form(kind, { ...values, ...draft?.edits }, this.exists, () => this.changed());
    this.form.element.addEventListener("keydown", (e) => this.key(e));
    this.start = this.form.value();
    this.preview.show(kind, this.start, undefined, undefined);
    this.start = {
      ...this.start,
      ...Object.fromEntries(Object.keys(draft?.edits ?? {}).map((name) => [name, values[name]])),
    };
    this.ready(false);
    if (!this.allowed) this.form.lock();
    if (rounded) fill(this.problems, "This browser rounds 64-bit integers. Update it to edit this resource.");
    this.element = this.body(draft?.conflicts ?? []);
    if (this.unsaved() || (!this.exists && stored.name)) this.changed();
    if (!this.exists) requestAnimationFrame(() => this.form.focus());
  }

  /** Whether something was typed that is not saved. */
  unsaved(): boolean {
    try {
      return this.start !== undefined && Object.keys(this.editsSince(this.start)).length > 0;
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

  private body(conflicts: string[]): HTMLElement {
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
      this.allowed && h("div", { class: "filters" }, this.save, ...trials, this.discard),
    );
    const beside = h("div", { class: "beside" }, change, ...(this.allowed ? this.form.beside() : []));
    return h("div", { class: "split" }, h("div", {}, this.form.element), beside);
  }

  /** Ctrl+S saves. */
  private key(e: KeyboardEvent) {
    if (e.key !== "s" || !(e.ctrlKey || e.metaKey)) return;
    e.preventDefault();
    if (this.allowed && this.unsaved()) void this.store();
  }

  private ready(yes: boolean) {
    this.save.disabled = this.rehearse.disabled = this.canary.disabled = !yes;
  }

  private cancelCheck() {
    clearTimeout(this.timer);
    this.asking.abort();
  }

  private checkAfter(delay: number) {
    this.cancelCheck();
    if (!this.closed) this.timer = setTimeout(() => void this.check(), delay);
  }

  private changed() {
    this.ready(false);
    this.checkAfter(pause);
  }

  /** The fields in which the form differs from a value. It throws if the form cannot be read. */
  private editsSince(base: Resource): Resource {
    const now = this.form.value();
    const [was, is] = [written(this.kind, base), written(this.kind, now)];
    return Object.fromEntries(
      this.kind.fields.filter(({ name }) => !same(was[name], is[name])).map(({ name }) => [name, now[name]]),
    );
  }

  private operation(): Operation & { put: Resource } {
    const value = this.form.value();
    const put = this.exists ? value : withText(this.kind, value);
    return { kind: this.kind.name, put, ifVersion: this.stored.version ?? 0 };
  }

  /** Has the server check what the form says, and tell what would change. */
  private async check() {
    this.discard.hidden = !this.unsaved();
    const { signal } = (this.asking = new AbortController());
    try {
      const { results, warnings } = await apply([this.operation()], true, signal);
      this.show([]);
      const before = this.exists ? this.stored : undefined;
      this.preview.show(this.kind, this.form.value(), before, results[0], warnings);
      this.ready(this.allowed && results[0]!.action !== "unchanged");
    } catch (e) {
      if (e instanceof ApiError && e.status === 412 && (await this.settle())) return;
      if (!signal.aborted) this.report(e);
    }
  }

  /** Shows errors at their fields, and the others below the change. */
  private show(errors: FieldError[], ...text: Child[]) {
    fill(
      this.problems,
      ...text,
      ...this.form.show(errors).map((m) => h("p", {}, `${m.field} ${m.problem}.`)),
      !!this.form.element.querySelector("[aria-invalid=true]") &&
        button("Go to the error", () => this.form.focusError(), { class: "link" }),
    );
  }

  private report(e: unknown) {
    this.ready(false);
    if (e instanceof ApiError && e.temporary) {
      this.show(
        [],
        h("p", {}, e.message),
        h("p", {}, "Your changes are not saved yet, and stay in the form."),
      );
      this.preview.say("The change cannot be checked now.");
      this.checkAfter(retryPause);
    } else if (e instanceof ApiError && e.status === 412 && this.exists) {
      const again = button("Reload and keep my changes", () => void this.reload(this.start!, true));
      this.show([], h("p", {}, `This ${this.kind.name} has changed since you opened it.`), again);
    } else {
      const errors = this.fieldErrors(e);
      this.show(errors, !errors.length && (e as Error).message);
      this.preview.say("Fix the errors before saving.");
    }
  }

  private fieldErrors(e: unknown): FieldError[] {
    if (!(e instanceof ApiError)) return [mistakeOf(e) ?? []].flat();
    if (e.status !== 412) return fieldsOf(e);
    const [name, consumer] = ["name", "consumer"].map((field) => this.form.valueAt(field));
    const hint = consumer ? `. All consumers of a namespace share key names: try ${consumer}-${name}` : "";
    return [{ field: this.kind.keys.at(-1)!, problem: `is taken by another ${this.kind.name}${hint}` }];
  }

  /** Loads the stored version, and applies to it what was typed since the form said `base`. */
  private async reload(base: Resource, findConflicts = false, stored = this.stored) {
    const { kind } = this;
    try {
      const latest = await exactData<Resource>(api(kind.name, ...keyOf(kind, stored))).catch((e: ApiError) =>
        e.status === 404 ? undefined : Promise.reject(e),
      );
      if (!latest) {
        tell(`Someone has deleted this ${kind.name}. You can create it again.`);
        const key = Object.fromEntries(kind.keys.map((name) => [name, stored[name]]));
        return this.replace(key, { edits: this.form.value(), conflicts: [] });
      }
      const edits = this.editsSince(base);
      const conflicts = kind.fields.filter(
        ({ name }) => findConflicts && name in edits && !same(stored[name], latest[name]),
      );
      this.replace(latest, { edits, conflicts: conflicts.map(labelOf) });
    } catch (e) {
      this.report(e);
    }
  }

  private replace(stored: Resource, draft?: Draft) {
    this.start = undefined;
    this.edit(stored, draft);
  }

  /** Tries the change on live requests, in place of this form's previous rehearsal. The form stays as a draft. */
  private async attempt(query: string) {
    const typed = this.form.value(),
      address = location.hash,
      body = { operations: [this.operation()] };
    if (this.tried?.mode === "rehearsal")
      await request(`candidate?id=${this.tried.id}`, { method: "DELETE" }).catch((e: ApiError) => e.status === 404 || Promise.reject(e));
    const { id, mode, warnings } = await withWarnings<{ id: string; mode: string }>(`candidate?${query}`, { method: "PUT", body });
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
    if (this.start) await this.reload(typed, false, { namespace: "default", ...typed });
    return true;
  }

  private async store() {
    if (this.saving) return;
    this.saving = true;
    this.ready(false);
    this.cancelCheck();
    try {
      const typed = this.form.value(),
        operation = this.operation(),
        { put } = operation;
      const { warnings } = await apply([operation]);
      if (put.value && !typed.value) showText(String(put.value));
      tell(`${title(this.kind.name)} ${nameOf(this.kind, put)} is saved. It is live.`, warnings);
      this.start = this.exists ? typed : undefined;
      const address = href(this.kind.name, ...keyOf(this.kind, { namespace: "default", ...put }));
      if (this.exists || address === location.hash) await this.reload(typed);
      else if (!finishCreating(put)) location.hash = address;
    } catch (e) {
      this.report(e);
    }
    this.saving = false;
  }
}
