import { parameter, setParameter, setPath } from "../shared/address.ts";
import { periodText } from "../shared/axes.ts";
import { button, eachFrame, fill, h, href } from "../shared/dom.ts";
import { caller, ended, Filter, type Period, periodQuery, periodSegment } from "../shared/filter.ts";
import { clock, took } from "../shared/format.ts";
import { qualified } from "../shared/metrics.ts";
import { Panel } from "../shared/panel.ts";
import { Rows } from "../shared/rows.ts";
import { statusClass } from "../shared/status.ts";
import { StoredFailures } from "../shared/stored.ts";
import { listen, problem, requests, type Seen } from "../shared/stream.ts";
import { choice } from "../shared/view.ts";
import { requestPanel } from "./request.ts";

const statuses = [
  ["", "All"],
  ["2", "2xx"],
  ["3", "3xx"],
  ["4", "4xx"],
  ["5", "5xx"],
] as const;

const columns = ["Time", "Status", "Duration", "Method", "Request", "Route", "Consumer", "Handled by", "Node"];

/** RequestList shows stored failed requests and live ones, newest first, with a panel for the selected one. */
export class RequestList {
  readonly element: HTMLElement;
  readonly filters: HTMLElement;
  /** Schedules a redraw for the next frame. */
  readonly draw = eachFrame(() => this.render());
  private readonly panel = h("aside", { class: "panel", hidden: true, "aria-label": "Request" });
  private readonly side = new Panel(this.panel, () => this.rows.select(undefined));
  private readonly state = h("p", { class: "live-state", role: "status" });
  private readonly search: HTMLInputElement;
  private readonly pause = button("Pause", () => this.setPauseState({ paused: !this.paused }), { class: "pause" });
  private readonly rows = new Rows<Seen>({
    label: "Requests",
    height: 28,
    row,
    open: (seen) => this.open(seen),
  });
  private readonly unsubscribe = listen((added) => this.add(added));
  private readonly note = h("p", { class: "live-note muted", role: "status" });
  /** Loaded failures are shown even while the mouse is over the list. */
  private readonly stored = new StoredFailures(() => (this.paused ? this.draw() : this.refilter()));
  private readonly period: Period | undefined;
  private filter = new Filter("");
  private connected = !problem;
  private shown: Seen[] = [];
  private addedSinceDraw = 0;
  private status: string = statuses.find(([digit]) => digit === parameter("status"))?.[0] ?? "";
  private paused = false;
  private hovered = false;

  constructor(text: string, period?: Period) {
    this.period = period;
    const periodLabel = period && `${periodText(period)} ✕`;
    const allTimes = h("a", { class: "button", href: href("live", text), title: "Show all times" }, periodLabel);

    const typed = () => {
      setPath("live", this.search.value, period ? periodSegment(period) : "");
      allTimes.href = href("live", this.search.value);
      this.refilter();
    };

    const chooseStatus = (status: string) => {
      setParameter("status", status);
      this.refilter(status);
    };

    this.search = h("input", {
      type: "search",
      class: "filter",
      "aria-label": "Filter",
      value: text,
      on: { input: typed },
    });

    this.search.placeholder = "Path, route, consumer, reason, ID …";
    this.filters = h(
      "div",
      { class: "filters" },
      period && allTimes,
      this.search,
      choice("Status", statuses, this.status, chooseStatus),
      this.pause,
    );

    const head = h(
      "div",
      { class: "live-row list-head", "aria-hidden": true },
      ...columns.map((name) => h("span", {}, name)),
    );

    this.element = h("div", { class: "live-list" }, head, this.rows.element, this.note, this.state, this.panel);
    this.element.addEventListener("keydown", (event) => event.key === "Escape" && this.side.close());
    this.rows.element.addEventListener("pointerenter", (event) =>
      this.setPauseState({ hovered: event.pointerType === "mouse" }),
    );

    this.rows.element.addEventListener("pointerleave", () => this.setPauseState({ hovered: false }));
    this.refilter();
  }

  close() {
    this.unsubscribe();
    this.stored.close();
    this.rows.close();
  }

  /** The list stops while it is paused, and while the mouse is over it, so that a row can be clicked. */
  private setPauseState({ paused = this.paused, hovered = this.hovered }) {
    this.paused = paused;
    this.hovered = hovered;
    const unpausedLabel = hovered ? "Paused" : "Pause";
    fill(this.pause, paused ? "Continue" : unpausedLabel);
    if (!paused && !hovered) this.refilter();
  }

  /** Rebuilds the list from the stored and streamed requests that match the filters. */
  private refilter(status = this.status) {
    this.status = status;
    this.filter = new Filter(this.search.value);

    const query = {
      ...this.filter.query,
      ...(this.period ? periodQuery(this.period) : { since: "24h" }),
      status: status >= "4" ? `${status}xx` : undefined,
    };
    this.stored.select(query, this.filter.requestId);

    this.shown = this.stored.merge(requests.filter(() => true)).filter((seen) => this.matches(seen));
    this.draw();
  }

  private add(added: Seen[]) {
    // After a reconnection, load the requests that failed while the stream was down.
    if (!problem && !this.connected) void this.stored.reload();
    this.connected = !problem;
    if (this.paused || this.hovered) return;

    for (const seen of added) {
      if (!this.matches(seen) || this.stored.has(seen)) continue;
      this.shown.push(seen);
      this.addedSinceDraw++;
    }

    if (this.shown.length > 6000) this.shown = this.shown.slice(-5000);
    this.draw();
  }

  private matches(seen: Seen): boolean {
    if (!String(seen.status).startsWith(this.status)) return false;
    if (this.period && (ended(seen) < this.period.from || ended(seen) >= this.period.to)) return false;
    return this.filter.matches(seen);
  }

  private render() {
    const { shown } = this;
    if (shown.at(-1)?.nodeName) this.element.classList.add("clustered");
    this.rows.set(shown.length, (i) => shown[shown.length - 1 - i]!, this.addedSinceDraw);
    this.addedSinceDraw = 0;
    const filtered = this.period || this.status || this.search.value;
    const nothing = filtered ? "No recent request matches." : "Waiting for requests …";
    fill(this.state, shown.length ? "" : problem || nothing);
    const note = (shown.length && problem) || this.stored.note;
    if (note !== this.note.textContent) fill(this.note, note);
  }

  private open(seen: Seen) {
    fill(
      this.panel,
      requestPanel(seen, () => this.side.close()),
    );
    this.side.open(this.rows.element);
  }
}

function handledBy(seen: Seen): string {
  if (seen.policy) return `policy ${seen.policy}`;
  return seen.service ?? (seen.module ? `module ${seen.module}` : "");
}

function row(seen: Seen): HTMLElement {
  // A connection keeps the status of its handshake, however it ends.
  const hookFailed = !!seen.websocket && seen.outcome === "script";
  const color = hookFailed ? "bad" : statusClass(seen.status!) || (seen.failedUpstream && "warn");

  return h(
    "div",
    { class: "live-row" },
    h("time", {}, clock(seen.time)),
    h("span", { class: color }, seen.status),
    h("span", {}, took(seen.took ?? 0)),
    h("span", {}, seen.method),
    h("span", { class: "path" }, h("span", { class: "host" }, seen.host), seen.path),
    h("span", {}, seen.route ? qualified(seen.namespace, seen.route) : "–"),
    h("span", {}, caller(seen)),
    h("span", {}, handledBy(seen), seen.failedUpstream && seen.status! < 400 && ", retried", hookFailed && ", hook failed"),
    h("span", {}, seen.nodeName),
  );
}
