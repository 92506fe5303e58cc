import { ApiError, type FieldError } from "../shared/api.ts";
import { button, type Child, fill, h } from "../shared/dom.ts";
import type { Kind } from "../shared/registry.ts";
import { fieldsOf } from "./change.ts";
import { type Form, mistakeOf } from "./form.ts";

/** Problems shows why a form cannot be saved: at its fields where possible, and otherwise in its own element. */
export class Problems {
  readonly element = h("div", { class: "problems bad", role: "alert" });
  private readonly kind: Kind;
  private readonly form: Form;

  constructor(kind: Kind, form: Form) {
    this.kind = kind;
    this.form = form;
  }

  /** Replaces all problems with a message. */
  say(...text: Child[]) {
    this.show([], text);
  }

  /** Replaces all problems with an error of the form's value. */
  reject(error: Error) {
    const errors = this.fieldErrors(error);
    this.show(errors, errors.length ? [] : [error.message]);
  }

  private show(errors: FieldError[], text: Child[]) {
    fill(
      this.element,
      ...text,
      ...this.form.show(errors).map(({ field, problem }) => h("p", {}, `${field} ${problem}.`)),
      !!this.form.element.querySelector("[aria-invalid=true]") &&
        button("Go to the error", () => this.form.focusError(), { class: "link" }),
    );
  }

  private fieldErrors(error: Error): FieldError[] {
    if (!(error instanceof ApiError)) return [mistakeOf(error) ?? []].flat();
    if (error.status !== 412) return fieldsOf(error);

    const name = this.form.valueAt("name");
    const consumer = this.form.valueAt("consumer");
    const hint = consumer ? `. All consumers of a namespace share key names: try ${consumer}-${name}` : "";
    return [{ field: this.kind.keys.at(-1) ?? "name", problem: `is taken by another ${this.kind.name}${hint}` }];
  }
}
