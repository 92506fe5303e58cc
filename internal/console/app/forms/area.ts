import { h } from "../shared/dom.ts";

/** A textarea. `at` is the path of its value in the resource, by which errors find it. */
export function area(at: string, value: string, changed: () => void, rows: number): HTMLTextAreaElement {
  const element = h("textarea", {
    "data-at": at,
    spellcheck: "false",
    autocomplete: "off",
    rows,
    on: { input: changed },
  });

  element.value = value;
  return element;
}
