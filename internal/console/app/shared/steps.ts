import { h } from "./dom.ts";
import { took } from "./format.ts";

/** A hook or an attempt to reach an upstream, and how long it took. */
export interface Step {
  name: string;
  took: number;
}

/** Lists steps with their durations as bars. `total` is the duration of the whole request. */
export function stepList(steps: Step[], total = 0): HTMLElement {
  const longest = Math.max(total, ...steps.map((step) => step.took));
  return h(
    "ol",
    { class: "steps" },
    ...steps.map((step) => {
      const bar = h("i");
      bar.style.width = `${Math.max(1, (step.took / longest) * 100)}%`;
      return h("li", {}, h("span", {}, step.name), h("span", {}, took(step.took)), bar);
    }),
  );
}
