import { button, h } from "../shared/dom.ts";
import { labelOf } from "../shared/registry.ts";
import type { Control } from "./fields.ts";
import { type Described, row } from "./row.ts";

/** An option of a step. */
export interface Entry {
  option: Described;
  control: Control;
  /** Whether its row is visible from the start. */
  shown: boolean;
}

/** The event that makes a hidden row visible. */
const revealEvent = "reveal";

/** Returns a row for each entry, followed by a button for each hidden row that reveals it. */
export function onDemand(entries: Entry[]): HTMLElement[] {
  const offers = h("div", { class: "offers add", role: "group", "aria-label": "More options" });
  const rows = entries.map(({ option, control, shown }) => {
    const element = row(option, control);
    if (shown) return element;

    const choose = () => {
      reveal(element);
      element.querySelector<HTMLElement>("input, textarea, select")?.focus();
    };

    const offer = button(labelOf(option), choose, { title: option.help.replaceAll("`", "") });
    const show = () => {
      element.hidden = false;
      offers.before(element);
      offer.remove();
    };

    element.hidden = true;
    element.addEventListener(revealEvent, show, { once: true });
    offers.append(offer);
    return element;
  });

  return [...rows, offers];
}

/** Makes a part of a form visible. */
export function reveal(element: Element) {
  element.dispatchEvent(new Event(revealEvent, { bubbles: true }));
  for (let outer = element.closest("details"); outer; outer = outer.parentElement!.closest("details"))
    outer.open = true;
}
