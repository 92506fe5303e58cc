import type { Kept } from "../drafts/kept.ts";
import { pageDocs } from "./docs.ts";
import { type Child, h } from "./dom.ts";

/** A page of the console, which is shown beside the navigation. */
export interface View {
  title: string;
  element: HTMLElement;
  /** Stops the view's timers, requests and subscriptions. */
  close?(): void;
  /** Whether the view has input that would be lost. */
  unsaved?(): boolean;
  /** Continues after `close`. A view that has this is kept as a draft if it is left with unsaved changes. */
  resume?(): void;
  /** What the tab keeps of the unsaved changes over a reload. */
  kept?(): Kept | undefined;
}

/** The event that tells the shell of `replaceAddress`. */
export const addressReplaced = "address-replaced";

/** Records the state of the current view in the address, without opening the view again or adding to the history. */
export function replaceAddress(hash: string) {
  history.replaceState(history.state, "", hash);
  dispatchEvent(new Event(addressReplaced));
}

/** The head of the current view: its title, its actions and a link to its docs. */
export function head(title: Child, ...actions: Child[]): HTMLElement {
  return headOf(location.hash.split(/[/?]/)[1] || "overview", title, ...actions);
}

/** Like `head`, for a named view or kind, which may be drawn while another one is shown. */
export function headOf(page: string, title: Child, ...actions: Child[]): HTMLElement {
  return h("header", { class: "head" }, h("h1", {}, title), h("div", { class: "actions" }, ...actions), pageDocs(page));
}

/** The message that takes the place of missing content. */
export function empty(text: string, ...more: Child[]): HTMLElement {
  return h("div", { class: "empty" }, h("p", {}, text), ...more);
}

/** A group of radio buttons in a row. */
export function choice<T extends string>(
  label: string,
  options: readonly (readonly [T, string])[],
  chosen: T,
  choose: (value: T) => void,
): HTMLElement {
  const element = h("div", { class: "choice", role: "radiogroup", "aria-label": label });
  for (const [value, text] of options) {
    const input = h("input", {
      type: "radio",
      name: label,
      checked: value === chosen,
      on: { change: () => choose(value) },
    });

    element.append(h("label", {}, input, h("span", {}, text)));
  }
  return element;
}
