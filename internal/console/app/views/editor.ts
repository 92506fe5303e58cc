import { mayWrite } from "../shared/access.ts";
import { ApiError, api, data, type FieldError, exactData } from "../shared/api.ts";
import { button, fill, h, href, link } from "../shared/dom.ts";
import { ago } from "../shared/format.ts";
import { tell } from "../shared/notice.ts";
import { type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";
import { head } from "../shared/view.ts";
import { showText, withText } from "../forms/bearer.ts";
import { apply, fieldsOf, type Operation, Preview } from "../forms/change.ts";
import { Form, mistakeOf } from "../forms/form.ts";
import { same } from "../forms/values.ts";
import { remove } from "./remove.ts";

/** How long nothing must be typed before the server is asked what it thinks. */
const pause = 250;

/** Editor is the form of a resource, with what would change beside it. One without a version is new. */
export class Editor {
  readonly parts: HTMLElement[];
  private readonly kind: Kind;
  private readonly stored: Resource;
  private readonly exists: boolean;
  private readonly allowed: boolean;
  private readonly edit: (stored: Resource) => void;
  private readonly form: Form;
  private readonly preview: Preview;
  private readonly problems = h("p", { class: "bad", role: "alert" });
  private readonly save: HTMLButtonElement;
  private readonly rehearse = button("Rehearse", () => void this.attempt("rehearse=60s"));
  private readonly canary = button("Canary", () => void this.attempt("canary=5%25"));
  private start: Resource | undefined;
  private timer = 0;
  private asking = new AbortController();

  /** `edit` is called with what is stored after a change. */
  constructor(kind: Kind, stored: Resource, edit: (stored: Resource) => void) {
    [this.kind, this.stored, this.edit] = [kind, stored, edit];
    this.exists = stored.version !== undefined;
    this.allowed = mayWrite(this.exists ? String(stored.namespace ?? stored.name) : undefined);
    this.preview = new Preview(this.allowed);
    this.save = button(this.exists ? "Save" : `Create ${kind.name}`, () => void this.store(), {
      class: "primary",
    });
    this.rehearse.title = "Test the change against live requests for a minute, without affecting them";
    this.canary.title = "Apply the change to 5% of clients until you promote or abort it, or too many requests fail";
    this.form = new Form(kind, stored, this.exists, () => this.changed());
    this.form.element.addEventListener("keydown", (e) => this.key(e));
    this.start = this.read();
    this.ready(false);
    this.preview.show(kind, this.start ?? {}, undefined, undefined);
    if (!this.allowed) this.form.lock();
    this.parts = [this.head(), this.body()];
    if (!this.exists) requestAnimationFrame(() => this.form.element.querySelector("input")?.focus());
  }

  /** Whether something was typed that is not saved. */
  unsaved(): boolean {
    return this.start !== undefined && !same(this.start, this.read());
  }

  close() {
    clearTimeout(this.timer);
    this.asking.abort();
  }

  private head(): HTMLElement {
    const { kind, stored } = this;
    if (!this.exists) return head(`New ${kind.name}`);
    const about = `${kind.name}, changed ${ago(stored.updatedAt!)}, version ${stored.version}`;
    const deleting = this.allowed && button("Delete", () => void remove(kind, stored));
    return head(
      nameOf(kind, stored),
      h("span", { class: "muted" }, about),
      ...related(kind, stored),
      deleting,
    );
  }

  private body(): HTMLElement {
    const trials = this.kind.routed ? [this.rehearse, this.canary] : [];
    const actions = this.allowed && h("div", { class: "filters" }, this.save, ...trials);
    const beside = h(
      "div",
      { class: "beside" },
      this.preview.element,
      this.problems,
      actions,
      ...(this.allowed ? this.form.beside() : []),
    );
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

  private changed() {
    this.ready(false);
    this.close();
    this.timer = setTimeout(() => void this.check(), pause);
  }

  /** What the form says, or nothing while it cannot be read. */
  private read(): Resource | undefined {
    try {
      return this.form.value();
    } catch {
      return undefined;
    }
  }

  private operation(): Operation & { put: Resource } {
    const value = this.form.value();
    const put = this.exists ? value : withText(this.kind, value);
    return { kind: this.kind.name, put, ifVersion: this.stored.version ?? 0 };
  }

  /** Has the server check what the form says, and tell what would change. */
  private async check() {
    this.asking = new AbortController();
    try {
      const { results, warnings } = await apply([this.operation()], true, this.asking.signal);
      this.show([]);
      const before = this.exists ? this.stored : undefined;
      this.preview.show(this.kind, this.form.value(), before, results[0], warnings);
      this.ready(this.allowed && results[0]!.action !== "unchanged");
    } catch (e) {
      if ((e as Error).name !== "AbortError") this.refuse(e);
    }
  }

  /** Shows mistakes at their fields, and the others below the change. */
  private show(mistakes: FieldError[], text = "") {
    fill(this.problems, text, ...this.form.show(mistakes).map((m) => `${m.field} ${m.problem}. `));
  }

  private refuse(e: unknown) {
    if (e instanceof ApiError && e.status === 412) {
      const again = button("Reload", () => void this.load());
      fill(this.problems, `This ${this.kind.name} has changed since you opened it. `, again);
      return;
    }
    const unreadable = mistakeOf(e);
    const mistakes = unreadable ? [unreadable] : e instanceof ApiError ? fieldsOf(e) : [];
    this.show(mistakes, mistakes.length ? "" : (e as Error).message);
    this.preview.say("Fix the errors before saving.");
  }

  private async load() {
    this.edit(await exactData(api(this.kind.name, ...keyOf(this.kind, this.stored))));
  }

  /** Tries the change on live requests. */
  private async attempt(how: string) {
    try {
      await data(`candidate?${how}`, { method: "PUT", body: { operations: [this.operation()] } });
      this.start = undefined;
      location.hash = href("candidate");
    } catch (e) {
      this.refuse(e);
    }
  }

  private async store() {
    this.ready(false);
    try {
      const operation = this.operation();
      const { warnings } = await apply([operation]);
      this.start = undefined;
      if (operation.put.value && !this.form.value().value) showText(String(operation.put.value));
      tell(`${title(this.kind.name)} ${nameOf(this.kind, operation.put)} is saved. It is live.`, warnings);
      if (this.exists) await this.load();
      else
        location.hash = href(this.kind.name, ...keyOf(this.kind, { namespace: "default", ...operation.put }));
    } catch (e) {
      this.refuse(e);
    }
  }
}

/** Links to what else there is about a resource. */
function related(kind: Kind, stored: Resource): HTMLElement[] {
  const name = nameOf(kind, stored);
  const links = [link(["history", kind.name, ...keyOf(kind, stored)], "History")];
  if (kind.name === "route" || kind.name === "service") links.unshift(link(["live", name], "Live requests"));
  if (kind.name === "collection")
    links.unshift(link(["document", String(stored.namespace), name], "Documents"));
  return links;
}
