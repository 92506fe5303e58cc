import { ended } from "./filter.ts";
import { amount } from "./format.ts";
import { type Failures, type Query, stats } from "./metrics.ts";
import { poll } from "./poll.ts";
import type { Seen } from "./stream.ts";

/** Milliseconds between checks of which nodes respond. */
const pollInterval = 5000;

/** Identifies a request, which can be both stored and streamed. Its time has nanoseconds. */
function keyOf(seen: Seen): string {
  return `${seen.node} ${seen.time} ${seen.took}`;
}

/** StoredFailures has the failed requests that the nodes have stored for a query. */
export class StoredFailures {
  /** Tells the user which requests the list lacks. It is empty until the first load ends. */
  note = "";
  private events = new Map<string, Seen>();
  private query: Query = {};
  private requestId: string | undefined;
  private loading = new AbortController();
  /** The nodes whose failures the list lacks. It is undefined if the last load has failed. */
  private missing: string | undefined = "";
  private readonly closed = new AbortController();
  private readonly loaded: () => void;

  constructor(loaded: () => void) {
    this.loaded = loaded;
    poll(pollInterval, this.closed.signal, () => this.checkNodes());
  }

  /** Reloads if a node has stopped responding, or is back. */
  private async checkNodes() {
    const { missing } = await stats<Failures>("failures", { ...this.query, limit: "1" }, this.closed.signal);
    if (missing.join() !== this.missing) await this.reload();
  }

  /** Loads the failures of a query, unless it is the current one. They include the request with the ID, if any. */
  select(query: Query, requestId?: string) {
    if (JSON.stringify(query) === JSON.stringify(this.query) && requestId === this.requestId) return;
    this.query = query;
    this.requestId = requestId;
    void this.reload();
  }

  async reload() {
    this.loading.abort();
    this.loading = new AbortController();
    const { signal } = this.loading;

    try {
      const { events, more, missing } = await stats<Failures>("failures", { ...this.query, limit: "1000" }, signal);
      // The list is cut off, but the server can still find a request by its ID.
      if (more > 0 && this.requestId) {
        const byId = await stats<Failures>("failures", { ...this.query, id: this.requestId }, signal);
        events.push(...byId.events);
      }
      this.events = new Map(events.map((seen) => [keyOf(seen), seen]));
      this.missing = missing.join();

      this.note = [
        "From before the console was opened, only failed requests are listed.",
        more > 0 && `Narrow the filter to see ${amount(more)} older ones.`,
        missing.length > 0 && `Missing: those of ${missing.join(", ")}.`,
      ]
        .filter(Boolean)
        .join(" ");
    } catch (error) {
      if (signal.aborted) return;
      this.missing = undefined;
      this.note = `Earlier failed requests cannot be loaded. ${(error as Error).message}`;
    }

    if (!signal.aborted) this.loaded();
  }

  has(seen: Seen): boolean {
    return this.events.has(keyOf(seen));
  }

  /** Merges stored and streamed requests, oldest first. Of duplicates it keeps the streamed one, which has steps. */
  merge(streamed: Seen[]): Seen[] {
    const all = new Map(this.events);
    for (const seen of streamed) all.set(keyOf(seen), seen);
    return [...all.values()]
      .map((seen) => ({ seen, end: ended(seen) }))
      .sort((a, b) => a.end - b.end)
      .map(({ seen }) => seen);
  }

  close() {
    this.closed.abort();
    this.loading.abort();
  }
}
