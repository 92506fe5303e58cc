import { type Child, fill } from "./dom.ts";

/** Replaces the content of an element. The focus moves to the new element with the same `data-key` or `href`. */
export function refill(element: Element, ...children: Child[]) {
  const keyOf = (node: Element) => node.getAttribute("data-key") ?? node.getAttribute("href");
  const key = element.contains(document.activeElement) && keyOf(document.activeElement!);
  fill(element, ...children);

  if (!key) return;
  const candidates = [...element.querySelectorAll<HTMLElement>("[data-key], [href]")];
  candidates.find((node) => keyOf(node) === key)?.focus({ preventScroll: true });
}
