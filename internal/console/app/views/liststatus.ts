import { fill, h } from "../shared/dom.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import type { Column } from "./columns.ts";
import { type Feed, feedsOf } from "./feeds.ts";

/** Milliseconds between polls. */
const pollInterval = 10_000;
/** Milliseconds without scrolling before the data of new rows is loaded. */
const scrollDelay = 150;

/** ListStatus updates the health, traffic and usage columns of a list. The list never waits for them. */
export class ListStatus {
  /** Says what the columns cover, and what they lack. */
  readonly element = h("p", { class: "note" });
  readonly columns: Column[];
  private readonly feeds: Feed[];
  private readonly visible: () => Resource[];
  private readonly loaded: () => void;
  private readonly closed = new AbortController();
  private timer = 0;

  constructor(kind: Kind, visible: () => Resource[], loaded: () => void) {
    this.feeds = feedsOf(kind);
    this.visible = visible;
    this.loaded = loaded;
    this.columns = this.feeds.flatMap((feed) => feed.columns);
  }

  /** Is called when the resources have been loaded. */
  reload() {
    for (const feed of this.feeds) feed.reset?.();
    this.schedule(0);
  }

  /** Loads the columns after a delay, and then polls. */
  private schedule(delay: number) {
    clearTimeout(this.timer);
    if (this.feeds.length && !this.closed.signal.aborted) this.timer = setTimeout(() => void this.load(), delay);
  }

  /** Is called when another row becomes visible. */
  scrolled() {
    if (this.feeds.some((feed) => feed.perRow)) this.schedule(scrollDelay);
  }

  close() {
    clearTimeout(this.timer);
    this.closed.abort();
  }

  private async load() {
    const { timer } = this;
    const problems = await Promise.all(
      this.feeds.map((feed) =>
        feed
          .load(this.closed.signal, this.visible())
          .then(
            (missing) => missing.length > 0 && `No data from ${missing.join(", ")}.`,
            (error: Error) => `Not up to date: ${error.message}`,
          )
          .finally(this.loaded),
      ),
    );

    const warning = [...new Set(problems)].filter(Boolean).join(" ");
    fill(this.element, ...this.feeds.map((feed) => feed.note), " ", h("span", { class: "warn" }, warning));

    // A load that was scheduled in the meantime continues the polling itself.
    if (this.timer === timer) this.schedule(pollInterval);
  }
}
