import { type Child, h } from "./dom.ts";

/** A description list of names and values. Entries without a value are left out. */
export function facts(entries: [string, Child][]): HTMLElement {
  return h(
    "dl",
    { class: "facts" },
    ...entries.filter(([, value]) => value).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );
}
