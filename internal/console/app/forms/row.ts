import { type Child, h } from "../shared/dom.ts";
import { labelOf } from "../shared/registry.ts";
import type { Control } from "./fields.ts";

export interface Described {
  name: string;
  label?: string;
  help: string;
  required?: boolean;
}

/** A control with its label and help. Errors take the place of the help. */
export function row(
  field: Described,
  control: Pick<Control, "element" | "group" | "labelled" | "format">,
  action?: Child,
): HTMLElement {
  if (control.labelled) return control.element;

  const label = labelOf(field);
  const name = h("span", { class: field.required ? "name required" : "name", title: field.name }, label);

  return h(
    "div",
    control.group ? { class: "field", role: "group", "aria-label": label } : { class: "field" },
    h(control.group ? "div" : "label", { class: "label" }, name, control.element),
    control.format && h("span", { class: "format" }, control.format),
    h("div", { class: "below" }, h("p", { class: "help" }, ...prose(field.help)), action),
  );
}

/** Renders a help text, in which backticks enclose code. */
export function prose(text: string): Child[] {
  return text.split("`").map((part, i) => (i % 2 ? h("code", {}, part) : part));
}
