/** The content of an element. A string always becomes a text node, and is never parsed as HTML. */
export type Child = Node | string | number | false | null | undefined;

/** Attributes, and listeners by the names of their events. `false` and `undefined` leave an attribute out. */
export interface Attributes {
  on?: { [E in keyof HTMLElementEventMap]?: (event: HTMLElementEventMap[E]) => void };
  [attribute: string]: unknown;
}

/** Creates an HTML element. */
export function h<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes.on ?? {}))
    element.addEventListener(name, value as EventListener);
  setAttributes(element, attributes);
  fill(element, ...children);
  return element;
}

/** Creates an SVG element. */
export function svg<K extends keyof SVGElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: Node[]
): SVGElementTagNameMap[K] {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  setAttributes(element, attributes);
  element.append(...children);
  return element;
}

function setAttributes(element: Element, attributes: Attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "on" || value === false || value === undefined || value === null) continue;
    element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** Replaces the children of an element. It leaves out false, null, undefined and empty strings. */
export function fill(element: Element, ...children: Child[]) {
  element.replaceChildren(
    ...children
      .filter((child) => child !== false && child !== null && child !== undefined && child !== "")
      .map((child) => (child instanceof Node ? child : String(child))),
  );
}

/** Like `fill`, but children with the id of an old one get its focus and its horizontal scroll position. */
export function redraw(element: Element, ...children: Child[]) {
  const old = [...element.querySelectorAll("[id]")].map((descendant) => ({
    id: descendant.id,
    left: descendant.scrollLeft,
    focused: descendant === document.activeElement,
  }));

  fill(element, ...children);
  for (const { id, left, focused } of old) {
    const successor = document.getElementById(id);
    if (focused) successor?.focus({ preventScroll: true });
    if (left) successor?.scrollTo({ left });
  }
}

/** The address of a view, as in `#/route/default/shop`. */
export function href(...path: string[]): string {
  return "#/" + path.map(encodeURIComponent).join("/");
}

/** A link to a view. */
export function link(path: string[], ...children: Child[]): HTMLAnchorElement {
  return h("a", { href: href(...path) }, ...children);
}

/** A button that calls `click`, and does not submit its form. */
export function button(text: string, click: () => void, attributes: Attributes = {}): HTMLButtonElement {
  return h("button", { type: "button", on: { click }, ...attributes }, text);
}

/** Returns a function that schedules `run` for the next animation frame, at most once per frame. */
export function eachFrame(run: () => void): () => void {
  let waiting = false;
  return () => {
    if (waiting) return;
    waiting = true;
    requestAnimationFrame(() => {
      waiting = false;
      run();
    });
  };
}
