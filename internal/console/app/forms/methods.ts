import { h } from "../shared/dom.ts";
import type { Control } from "./fields.ts";

const anyMethod = "*";
const commonMethods = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/** A toggle for each common HTTP method, and a field for others. With none selected, the route takes any method. */
export function methodPicker(at: string, stored: string[], changed: () => void): Control {
  const boxes = new Map(
    [anyMethod, ...commonMethods].map((method) => [
      method,
      h("input", {
        type: "checkbox",
        value: method,
        checked: stored.includes(method),
        on: { change: () => update(method) },
      }),
    ]),
  );

  const others = h("input", {
    "aria-label": "Other methods",
    placeholder: "Others",
    value: stored.filter((method) => !boxes.has(method)).join(", "),
    spellcheck: "false",
    autocomplete: "off",
    on: { input: () => update() },
  });

  const selected = () => [
    ...commonMethods.filter((method) => boxes.get(method)!.checked),
    ...others.value
      .toUpperCase()
      .split(/[\s,]+/)
      .filter(Boolean),
  ];

  const update = (toggled?: string) => {
    if (toggled === anyMethod) {
      for (const box of boxes.values()) box.checked = false;
      others.value = "";
    }
    boxes.get(anyMethod)!.checked = !selected().length;
    changed();
  };

  boxes.get(anyMethod)!.checked = !selected().length;
  const toggles = [...boxes].map(([method, box]) =>
    h("label", {}, box, h("span", {}, method === anyMethod ? "Any" : method)),
  );

  return {
    element: h("div", { class: "methods", "data-at": at }, ...toggles, others),
    group: true,
    value() {
      const methods = selected();
      if (!methods.length) return stored.length ? [anyMethod] : undefined;
      // The stored order stays, so that the diff shows only what was toggled.
      return [...new Set([...stored.filter((method) => methods.includes(method)), ...methods])];
    },
  };
}
