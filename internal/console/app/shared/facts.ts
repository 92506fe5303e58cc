import { type Child, h } from "./dom.ts";

/** Names with their values; those without one are left out. */
export function facts(entries: [string, Child][]): HTMLElement {
  return h(
    "dl",
    { class: "facts" },
    ...entries.filter(([, value]) => value).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );
}
