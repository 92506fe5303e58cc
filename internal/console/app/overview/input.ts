import { h } from "../shared/dom.ts";

/** An input with its label and a line of help. */
export function labelled(label: string, input: HTMLElement, help: string): HTMLElement {
  input.spellcheck = false;
  input.autocapitalize = "off";
  return h("label", { class: "labelled" }, h("b", {}, label), input, h("small", {}, help));
}
