import { ApiError } from "./api.ts";
import { type Child, fill, h } from "./dom.ts";

/** A box with a title, whose content is loaded from the server. */
export interface Card {
  element: HTMLElement;
  close(): void;
}

interface Options<T> {
  title: string;
  /** Shown beside the title. */
  action?: Child;
  /** Whether the content changes without an edit, and is therefore polled. */
  live?: boolean;
  load(): Promise<T>;
  render(value: T): Child[];
}

/** Milliseconds between polls and between retries. */
const pollInterval = 3000;

export function card<T>({ title, action, live, load, render }: Options<T>): Card {
  const body = h("div", { class: "card-body" }, h("p", { class: "muted" }, "Loading …"));
  let closed = false;
  let timer = 0;
  let shownJSON = "";

  const refresh = async () => {
    let repeat = live;
    try {
      const value = await load();
      const json = JSON.stringify([value]);
      // Unchanged content is not redrawn, so that it keeps its focus and selection.
      if (json !== shownJSON && !closed) fill(body, ...render(value));
      shownJSON = json;
    } catch (error) {
      fill(body, h("p", { class: "muted" }, (error as Error).message));
      shownJSON = "";
      repeat ||= error instanceof ApiError && error.temporary;
    }

    if (repeat && !closed) timer = setTimeout(refresh, pollInterval);
  };

  void refresh();
  return {
    element: h(
      "section",
      { class: "card", "aria-label": title },
      h("div", { class: "card-head" }, h("h2", {}, title), action),
      body,
    ),
    close() {
      closed = true;
      clearTimeout(timer);
    },
  };
}

/** A short status, in the colour of its tone. */
export function badge(text: string, tone: "good" | "warn" | "bad" | "" = ""): HTMLElement {
  return h("span", { class: `badge ${tone}` }, text);
}

/** A card's explanatory sentence. */
export function note(...text: Child[]): HTMLElement {
  return h("p", { class: "note" }, ...text);
}
