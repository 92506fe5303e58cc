import { periodText } from "../shared/axes.ts";
import { isEverywhere, mayWrite } from "../shared/access.ts";
import { data } from "../shared/api.ts";
import { onReconnect } from "../shared/connection.ts";
import { fill, h, href, link } from "../shared/dom.ts";
import { Filter, parsePeriod, type Period, periodQuery, periodSegment } from "../shared/filter.ts";
import { refill } from "../shared/focus.ts";
import { clock, count } from "../shared/format.ts";
import { qualified, type Query, type Ranking, stats, type TimeSeries } from "../shared/metrics.ts";
import { choice, head, replaceAddress } from "../shared/view.ts";
import { watchlists } from "./attention.ts";
import { changeList, ChangeLog, isEvent } from "./changes.ts";
import { Charts } from "./charts.ts";
import { problems } from "./events.ts";
import { inFlightList } from "./inflight.ts";
import { type Incident, Inspector, widened } from "./inspector.ts";
import { type Outage, outageList, outages } from "./outages.ts";
import { ranking, rankingSize } from "./ranking.ts";

/** The time ranges, each with an interval that makes bars wide enough to select. */
const intervalByRange = new Map([
  ["15m", "10s"],
  ["1h", "1m"],
  ["6h", "5m"],
  ["24h", "15m"],
]);

/** The pause between two updates, in milliseconds. */
const updatePause = 10_000;

/** Dashboard shows the statistics of a time range, and keeps them up to date while the page is visible. */
export class Dashboard {
  readonly element: HTMLElement;
  private readonly closed = new AbortController();
  private readonly log = new ChangeLog();
  private readonly alerts = h("div", { class: "alerts", role: "status" });
  private readonly changes = h("div", { class: "tile-body" });
  private readonly tasks = h("div", { class: "tile-body", tabindex: 0 }, h("p", { class: "muted" }, "Loading …"));
  private readonly outages = h("div", { class: "tile-body" }, h("p", { class: "muted" }, "Loading …"));
  private readonly inFlight = h("div", { class: "tile-body" }, h("p", { class: "muted" }, "Loading …"));
  private readonly watchlists = watchlists();
  private readonly routes = ranking("route", (term) => this.inspect(term));
  private readonly services = ranking("service", (term) => this.inspect(term));
  private readonly inspector = new Inspector({
    log: this.log,
    select: (incident) => this.select(incident),
    reverted: () => void this.update(),
  });
  private readonly charts: Charts;
  /** The route or service that the charts are limited to. */
  private readonly subject: Query;
  private readonly range: string;
  private readonly term: string;
  private shownPeriod: Period | undefined;
  private loading = new AbortController();
  private timer = 0;
  /** A sentence for each node whose self-check fails. */
  private faults: string[] = [];

  /**
   * `wanted` is a key of `intervalByRange` or a fixed period, and `term` is a filter term or empty. With an `incident`,
   * the panel is open.
   */
  constructor(wanted: string, term: string, incident?: Incident) {
    const range = incident ? rangeWith(incident.period, wanted) : wanted;
    const fixed = parsePeriod(range);
    const { namespace, route, service } = new Filter(term).query;
    if (route) this.subject = { namespace, route };
    else if (service) this.subject = { namespace, service };
    else this.subject = {};
    this.range = fixed || intervalByRange.has(range) ? range : "1h";
    this.term = term;

    const name = route ?? service;
    const kind = route ? "route" : "service";
    this.charts = new Charts(
      this.subject.service ? "Attempts" : "Requests",
      {
        openPeriod: (period) => this.inspector.showPeriod(period, name ? term : ""),
        openMarkers: (markers) => this.inspector.showMarkers(markers),
      },
      (period) => this.inspector.showPeriod(period, name ? term : "", true),
    );

    const ranges = [...intervalByRange.keys()].map((key): [string, string] => [key, key]);
    if (fixed) ranges.unshift([range, periodText(fixed)]);
    const choose = (chosen: string) => {
      location.hash = href("overview", chosen, ...(name ? [term] : []));
      // The shell opens a new dashboard. Move the focus to the time range control of that one.
      addEventListener("hashchange", () => document.querySelector<HTMLElement>(".overview .choice :checked")?.focus(), {
        once: true,
      });
    };

    const changes = h(
      "section",
      { class: "card tile recent" },
      h("header", {}, h("h2", {}, "Recent changes"), link(["history"], "History")),
      this.changes,
    );
    const routes = h("section", { class: "card tile outages" }, h("header", {}, h("h2", {}, "Routes")), this.outages);
    const inFlight =
      !this.subject.service &&
      h("section", { class: "card tile in-flight" }, h("header", {}, h("h2", {}, "In flight now")), this.inFlight);
    const tasks = h(
      "section",
      { class: "card tile tasks" },
      h("header", {}, h("h2", {}, "Background tasks")),
      this.tasks,
    );

    this.element = h(
      "div",
      { class: "view overview" },
      head(
        "Overview",
        name &&
          h(
            "span",
            { class: "muted" },
            `of ${kind} `,
            link([kind, namespace ?? "default", name], qualified(namespace, name)),
            " · ",
            link(["overview"], "All traffic"),
          ),
        mayWrite() && !name && link(["overview", "start"], "Add an API"),
        choice("Time range", ranges, this.range, choose),
      ),
      this.alerts,
      h(
        "div",
        { class: "board" },
        this.charts.totals,
        h("div", { class: "watchlists" }, routes, inFlight, ...this.watchlists.map((w) => w.element), tasks, changes),
        this.charts.element,
        !name && h("div", { class: "rankings" }, this.routes.element, this.services.element),
      ),
      this.inspector.element,
    );

    document.addEventListener("visibilitychange", () => void this.update(), { signal: this.closed.signal });
    this.closed.signal.addEventListener(
      "abort",
      onReconnect(() => void this.update()),
    );
    void this.update();

    // The panel takes the focus, so it opens after the shell has attached the view.
    if (incident) queueMicrotask(() => this.inspector.showPeriod(incident.period, incident.subject, incident.slowFirst));
  }

  close() {
    this.closed.abort();
    clearTimeout(this.timer);
    this.charts.close();
  }

  /** Marks the panel's incident in the charts, and in the address, so that a link leads to it. */
  private select(incident?: Incident) {
    if (this.closed.signal.aborted) return;
    this.charts.select(incident?.period);

    const path = ["overview", this.range, this.term];
    if (incident) path.push(periodSegment(incident.period), incident.subject, incident.slowFirst ? "slow" : "");
    replaceAddress(href(...path).replace(/\/+$/, ""));
  }

  private inspect(term: string) {
    if (this.shownPeriod) this.inspector.showPeriod(this.shownPeriod, term);
  }

  private async update() {
    clearTimeout(this.timer);
    this.loading.abort();
    if (document.hidden && this.shownPeriod) return;

    this.loading = new AbortController();
    const signal = AbortSignal.any([this.closed.signal, this.loading.signal]);
    const fixed = parsePeriod(this.range);
    const range = fixed ? periodQuery(fixed) : { since: this.range };

    const failing = this.loadOutages(signal);
    const charts = this.loadCharts(
      { ...range, step: fixed ? intervalFor(fixed) : intervalByRange.get(this.range) },
      failing,
      signal,
    );
    const rankings = this.subject.route || this.subject.service ? [] : (["routes", "services"] as const);

    // Each task resolves to the nodes that did not respond.
    const results = await Promise.allSettled([
      charts,
      ...rankings.map(async (kind) => {
        const response = await stats<Ranking>(kind, { ...range, limit: String(rankingSize) }, signal);
        await Promise.allSettled([charts]); // a row opens the inspector, which needs their period
        if (!signal.aborted) this[kind].draw(response);
        return response.missing;
      }),
      ...this.watchlists.map((w) => w.load(signal, failing)),
      this.loadFaults(signal).then(() => []),
    ]);
    if (signal.aborted) return;

    const missing = [...new Set(results.flatMap((r) => (r.status === "fulfilled" ? r.value : [])))].sort();
    this.showAlerts(missing, results.find((r) => r.status === "rejected")?.reason);
    this.timer = setTimeout(() => void this.update(), updatePause);
  }

  private async loadOutages(signal: AbortSignal): Promise<Outage[]> {
    try {
      const all = await outages(signal);
      refill(this.outages, ...outageList(all, (period, term) => this.inspector.showPeriod(period, term)));
      return all.found;
    } catch (e) {
      if (!signal.aborted) refill(this.outages, h("p", { class: "muted" }, `Unknown: ${(e as Error).message}`));
      return [];
    }
  }

  /** Reports whether the charts include requests of an outage. */
  private chartsInclude({ namespace, name, from, to, events }: Outage): boolean {
    const { subject, shownPeriod } = this;
    if (from >= shownPeriod!.to || to <= shownPeriod!.from) return false;
    if ((subject.namespace ?? namespace) !== namespace) return false;

    return subject.service ? subject.service === events[0]?.service : (subject.route ?? name) === name;
  }

  private async loadCharts(query: Query, failing: Promise<Outage[]>, signal: AbortSignal): Promise<string[]> {
    const series = await stats<TimeSeries>("", { ...query, ...this.subject }, signal);
    this.shownPeriod = { from: Date.parse(series.from), to: Date.parse(series.to) };
    refill(this.inFlight, ...inFlightList(series));
    try {
      await this.log.load(this.shownPeriod, signal);
      refill(this.tasks, ...problems(this.log.events));
      const recent = this.log.entries().filter((entry) => !isEvent(entry) || entry.type === "changed").slice(0, 4);
      refill(
        this.changes,
        recent.length
          ? changeList(recent, (index) => this.inspector.showChange(index))
          : h("p", { class: "muted" }, "None"),
      );
    } finally {
      // The charts are drawn even if the changes could not be loaded.
      const affected = (await failing).some((outage) => this.chartsInclude(outage));
      if (!signal.aborted) this.charts.draw(series, this.log.markers(), affected);
    }
    return [...series.missing, ...this.log.events.missing];
  }

  private async loadFaults(signal: AbortSignal) {
    if (!isEverywhere()) return;
    const members = await data<{ name: string; failedChecks?: string[] }[]>("cluster/members", { signal });
    this.faults = members.flatMap(({ name, failedChecks }) =>
      failedChecks ? [`Node ${name} fails its self-check: ${failedChecks.join(", ")}. See the Cluster page.`] : [],
    );
  }

  private showAlerts(missing: string[], error: Error | undefined) {
    const { truncatedAt } = this.log;
    const texts = [
      error && `This page is not up to date. ${error.message}`,
      ...this.faults,
      missing.length > 0 &&
        `${count(missing.length, "node")} did not respond: ${missing.join(", ")}. The figures are incomplete.`,
      truncatedAt &&
        Date.parse(truncatedAt) > this.shownPeriod!.from &&
        `There are too many changes to mark those before ${clock(truncatedAt)}.`,
    ].filter((text) => typeof text === "string");

    // Unchanged alerts are left alone, so that a screen reader announces them only once.
    if (texts.join("") !== this.alerts.textContent) fill(this.alerts, ...texts.map((text) => h("p", {}, text)));
  }
}

/** Returns `range`, unless it is relative and has moved past the period, as when a link is opened on the next day. */
function rangeWith(period: Period, range: string): string {
  if (!intervalByRange.has(range)) return range;
  const minutes = Number.parseInt(range, 10) * (range.endsWith("h") ? 60 : 1);
  return period.to > Date.now() - minutes * 60_000 ? range : periodSegment(widened(period));
}

/** The shortest interval that divides a period into at most 120 bars. */
function intervalFor({ from, to }: Period): string {
  return `${Math.ceil((to - from) / 120_000)}s`;
}
