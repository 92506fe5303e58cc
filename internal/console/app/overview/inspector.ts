import { periodText } from "../shared/axes.ts";
import { button, type Child, fill, h, href } from "../shared/dom.ts";
import { Filter, noRoute, type Period, periodQuery, periodSegment, term } from "../shared/filter.ts";
import { amount, count } from "../shared/format.ts";
import type { Marker } from "../shared/markers.ts";
import { errors, stats, type TimeSeries } from "../shared/metrics.ts";
import { Panel } from "../shared/panel.ts";
import { changePanel } from "../views/transaction.ts";
import { requestPanel } from "../views/request.ts";
import { blame } from "./blame.ts";
import { causeEntry, diagnose } from "./causes.ts";
import { changeList, type ChangeLog, isEvent, keyOf } from "./changes.ts";
import { currentFirst } from "./current.ts";
import { type Finding, notable, ranked, type Suspect } from "./findings.ts";
import { instanceTable } from "./instances.ts";
import { senders } from "./senders.ts";

/** How many causes the panel lists, and how many changes of a marker. */
const maxCauses = 10;
const maxChanges = 200;

/** What the panel investigates: the arguments of `showPeriod`. */
export interface Incident {
  period: Period;
  subject: string;
  slowFirst: boolean;
}

export interface InspectorOptions {
  log: ChangeLog;
  /** Is called with the incident that the panel shows, or without one if it shows none. */
  select(incident?: Incident): void;
  reverted(): void;
}

/** Inspector is the overview's side panel: the failed and slow requests of a period and the changes before them. */
export class Inspector {
  readonly element = h("aside", { class: "panel inspector", hidden: true, tabindex: -1, "aria-label": "Details" });
  private readonly options: InspectorOptions;
  private loading = new AbortController();
  private readonly panel = new Panel(this.element, () => {
    this.loading.abort();
    this.options.select();
  });

  constructor(options: InspectorOptions) {
    this.options = options;
    this.element.addEventListener("keydown", (e) => e.key === "Escape" && this.close());
  }

  close() {
    this.panel.close();
  }

  /** Shows the suspects of a period. `subject` is a filter term, or empty. */
  showPeriod(period: Period, subject: string, slowFirst = false) {
    const body = h("div", { "aria-busy": "true" }, h("p", { class: "muted" }, "Loading …"));
    const links = h("p", { class: "links" });
    const title = periodText(period) + (subject && ` · ${subject.replace(":", " ")}`);
    const page = h("div", {}, this.header(title), links, body);
    this.show(page);
    this.options.select({ period, subject, slowFirst });

    const { signal } = this.loading;
    this.suspects(period, subject, slowFirst, links, signal, () => this.show(page))
      .catch((e: Error) => [h("p", { class: "bad", role: "alert" }, e.message)])
      .then((content) => {
        fill(body, ...content);
        body.removeAttribute("aria-busy");
      });
  }

  /** Shows the change of a marker, or lists its changes and events. */
  showMarkers(markers: Marker[]) {
    this.options.select();
    const keys = new Set(markers.slice(0, maxChanges).map((m) => m.key));
    const listed = this.options.log.entries().filter((entry) => keys.has(keyOf(entry)));
    const only = listed.length === 1 && listed[0];
    if (only && !isEvent(only)) return this.showChange(only.index);

    const page: HTMLElement = h(
      "div",
      {},
      this.header(count(markers.length, "event", "changes and events")),
      changeList(listed, (index) => this.showChange(index, () => this.show(page))),
      markers.length > maxChanges && h("p", {}, h("a", { href: href("history") }, "History has the others")),
    );
    this.show(page);
  }

  showChange(index: number, back?: () => void) {
    if (!back) this.options.select();
    const page = h("div", { class: "change-details" });
    this.show(page, back);
    void changePanel(index, page, () => this.close(), this.options.reverted);
  }

  private show(page: HTMLElement, back?: () => void) {
    this.loading.abort();
    this.loading = new AbortController();
    this.panel.open();

    fill(this.element, back && button("← Back", back, { class: "quiet back" }), page);
    this.element.scrollTop = 0;
    this.element.focus();
  }

  private header(title: string): HTMLElement {
    return h(
      "header",
      {},
      h("h2", {}, title),
      button("Close", () => this.close(), { class: "quiet" }),
    );
  }

  private async suspects(
    period: Period,
    subject: string,
    slowFirst: boolean,
    links: HTMLElement,
    signal: AbortSignal,
    back: () => void,
  ): Promise<Child[]> {
    const { query } = new Filter(subject);
    const { service } = query;
    const [{ findings, now, before }, { total }] = await Promise.all([
      diagnose(query, period, signal),
      stats<TimeSeries>("", { ...query, ...periodQuery(period) }, signal),
    ]);
    fill(links, ...actions(period, subject));

    const { events, missing } = now;
    const detailsIncomplete = events.length < errors(total);
    const causes = await currentFirst(ranked(findings, slowFirst), period, signal);
    const shown = notable(causes);
    const folded = causes.filter((f) => !shown.includes(f));
    const [first] = causes;

    const mainSuspect: Suspect = first?.suspect ?? { namespace: query.namespace, route: query.route, service };
    const instances = now.instances.filter(
      (row) => row.namespace === mainSuspect.namespace && row.name === mainSuspect.service,
    );

    const open = ({ events: [seen], suspect: { namespace = "", route, service } }: Finding) => {
      const name = route ?? service;
      if (seen) this.show(requestPanel(seen, () => this.close()), back);
      else if (name) this.showPeriod(period, term(route ? "route" : "service", namespace, name), slowFirst);
    };
    const entry = (f: Finding) => h("li", {}, causeEntry(f, before.requests > 0, () => open(f)));
    const list = (some: Finding[]) => h("ul", { class: "entries causes" }, ...some.map(entry));

    const [mostRequests, changes] = await Promise.all([
      senders(mainSuspect, { now, before }, period, signal),
      blame(first, period, (index) => this.showChange(index, back), signal),
    ]);
    return [
      missing.length > 0 && h("p", { class: "warn" }, `Missing: the requests of ${missing.join(", ")}.`),
      h("h3", {}, "Suspects"),
      h(
        "p",
        { class: "muted" },
        first?.slow && `${mainSuspect.upstream ?? mainSuspect.service ?? mainSuspect.route} was slow. `,
        `${amount(errors(total))} of ${count(total.requests, service ? "attempt" : "request")} failed.`,
        detailsIncomplete &&
          (events.length
            ? ` Details of ${amount(events.length)} are available.`
            : " Newer failures have replaced their details."),
      ),
      list(shown),
      folded.length > 0 &&
        h(
          "details",
          {},
          h("summary", {}, count(folded.length, "more cause")),
          list(folded.slice(0, maxCauses - shown.length)),
          causes.length > maxCauses && h("p", { class: "muted" }, "List the requests to see the others."),
        ),
      instances.length > 0 && h("h3", {}, `Upstreams of ${mainSuspect.service}`),
      instances.length > 0 && instanceTable(instances),
      ...changes,
      ...mostRequests,
    ];
  }
}

/** A period with some context: at least five minutes around its middle. */
export function widened({ from, to }: Period): Period {
  const margin = Math.max(0, Math.ceil((300_000 - (to - from)) / 120_000) * 60_000);
  return { from: from - margin, to: to + margin };
}

/** Links to the requests of the period, to its charts, and to the subject's page. */
function actions(period: Period, subject: string): Child[] {
  const action = (text: string, ...path: string[]) => h("a", { class: "button", href: href(...path) }, text);
  const requests = action("List the requests", "live", subject, periodSegment(period));
  if (subject.endsWith(noRoute)) return [requests];
  return [
    requests,
    action(subject ? "Show its charts" : "Zoom in", "overview", periodSegment(widened(period)), subject),
    subject && action(`Open the ${subject.split(":")[0]}`, ...subject.split(/[:/]/)),
  ];
}
