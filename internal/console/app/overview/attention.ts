import { type Child, h, href } from "../shared/dom.ts";
import { refill } from "../shared/focus.ts";
import { ago, amount, count, date, spent } from "../shared/format.ts";
import { errors, type Merged, qualified, type Ranked, type Ranking, stats, type TimeSeries } from "../shared/metrics.ts";
import { fewest, rejectedByUpstream } from "./findings.ts";
import { isDeleted } from "./lastchanges.ts";
import { maxExamined, type Outage, recent } from "./outages.ts";
import { latest, shareOf, stepsOf } from "./shift.ts";

interface Upstream {
  namespace: string;
  service: string;
  url?: string;
  address?: string;
  nodes: string[];
  since?: string;
  error: string;
  healthy: number;
  total: number;
}

interface Certificate {
  namespace: string;
  domain: string;
  names: string[];
  notAfter: string;
}

interface Quota {
  namespace: string;
  consumer: string;
  name?: string;
  window: string;
  count?: "tokens" | "cost";
  limit: number;
  used: number;
  reset?: string;
}

/** Something that needs attention, with a link to its resource. */
interface Item {
  path: string[];
  title: string;
  state: string;
  severe: boolean;
  details: Child[];
}

function upstream(u: Upstream): Item {
  return {
    path: ["service", u.namespace, u.service],
    title: qualified(u.namespace, u.service),
    state: `${u.healthy} of ${u.total} healthy`,
    severe: true,
    details: [
      u.url ?? u.address,
      u.error,
      [u.since && `Began ${ago(u.since)}`, `seen by ${u.nodes.join(", ")}`].filter(Boolean).join(", "),
    ],
  };
}

/**
 * The services whose latest attempts nearly all fail, which can pass for healthy in load balancing. Any client can
 * cause 4xx responses, so those count only behind an outage.
 */
async function failing(outages: Outage[], signal: AbortSignal): Promise<Item[]> {
  const rejections = outages.flatMap((o) => o.events.slice(0, 1)).filter(rejectedByUpstream);
  const examine = async ({ namespace, name, status }: Ranked): Promise<Item[]> => {
    const rejection = rejections.find((seen) => seen.namespace === namespace && seen.service === name);
    if (!rejection && status["5xx"] < fewest) return [];
    const series = await stats<TimeSeries>("", { namespace, service: name, since: recent }, signal),
      steps = stepsOf(series, rejection ? errors : (counts) => counts.status["5xx"]);
    if (!steps.length) return [];
    const run = latest(steps, 2 * fewest);
    if (shareOf(run) < 0.9 || (await isDeleted("service", namespace, name, signal))) return [];
    const state = rejection ? `responds ${rejection.status}` : "failing",
      details = [`${amount(run.failed)} of the last ${count(run.requests, "attempt")} failed`];
    return [{ path: ["service", namespace, name], title: qualified(namespace, name), state, severe: true, details }];
  };
  const { rows } = await stats<Ranking>("services", { since: recent, limit: String(maxExamined) }, signal);
  return (await Promise.all(rows.map(examine))).flat();
}

function certificate(c: Certificate): Item {
  const days = (Date.parse(c.notAfter) - Date.now()) / 86_400_000;
  return {
    path: ["domain", c.namespace, c.domain],
    title: qualified(c.namespace, c.domain),
    state:
      days < 0 ? "expired" : `${days < 1 ? count(Math.ceil(days * 24), "hour") : count(Math.floor(days), "day")} left`,
    severe: days < 3,
    details: [c.names.join(", "), `Valid until ${date(c.notAfter)}`],
  };
}

function quota(q: Quota): Item {
  const share = q.count === "cost" ? spent(q) : `${amount(q.used)} of ${amount(q.limit)}${q.count ? " tokens" : ""}`;
  const used = `${share} per ${q.window}`;
  return {
    path: ["consumer", q.namespace, q.consumer],
    title: qualified(q.namespace, q.consumer),
    state: q.used >= q.limit ? "quota used up" : `${Math.floor((q.used / q.limit) * 100)} % used`,
    severe: q.used >= q.limit,
    details: [[q.name, used, q.reset && `resets ${date(q.reset)}`].filter(Boolean).join(" · ")],
  };
}

/** A tile that lists what one endpoint reports as of now. */
export interface Watchlist {
  element: HTMLElement;
  /** Loads the list, and returns the nodes that it lacks. */
  load(signal: AbortSignal, outages: Promise<Outage[]>): Promise<string[]>;
}

function watchlist<K extends string, T>(
  path: K,
  title: string,
  fine: string,
  item: (entry: T) => Item,
  implied?: (outages: Outage[], signal: AbortSignal) => Promise<Item[]>,
): Watchlist {
  const body = h("div", { class: "tile-body" }, h("p", { class: "muted" }, "Loading …")),
    total = h("span", { class: "muted" });
  const load = async (signal: AbortSignal, outages: Promise<Outage[]>) => {
    try {
      const response = await stats<Merged & Record<K, T[]> & { more: number; incomplete?: true }>(path, {}, signal);
      const reported = (response[path] as T[]).map(item),
        keepReported = (error: unknown) => (reported.length ? [] : Promise.reject(error)),
        others = (await implied?.(await outages, signal).catch(keepReported)) ?? [],
        entries = [...reported, ...others.filter((other) => !reported.some((r) => r.title === other.title))],
        items = entries.slice(0, 50),
        more = entries.length - items.length + response.more;
      const partial = response.incomplete || response.missing.length > 0;
      total.textContent = items.length ? amount(items.length + more) : "";
      refill(
        body,
        items.length
          ? h("ul", { class: "entries" }, ...items.map(entry))
          : h("p", { class: partial ? "muted" : "fine" }, fine),
        more > 0 && h("p", { class: "muted" }, `and ${amount(more)} more`),
        response.incomplete && h("p", { class: "warn" }, "There are too many to check them all."),
      );
      return response.missing;
    } catch (e) {
      total.textContent = "";
      refill(body, h("p", { class: "muted" }, `Unknown: ${(e as Error).message}`));
      return [];
    }
  };
  return {
    element: h("section", { class: `card tile ${path}` }, h("header", {}, h("h2", {}, title), total), body),
    load,
  };
}

function entry({ path, title, state, severe, details }: Item): HTMLElement {
  return h(
    "li",
    {},
    h(
      "a",
      { class: "entry", href: href(...path) },
      h(
        "span",
        { class: "entry-head" },
        h("b", {}, title),
        h("span", { class: severe ? "badge bad" : "badge warn" }, state),
      ),
      ...details.filter(Boolean).map((text) => h("small", { class: "clamp" }, text)),
    ),
  );
}

/** The tiles of unhealthy upstreams, consumers near their quota and expiring certificates. */
export function watchlists(): Watchlist[] {
  return [
    watchlist("upstreams", "Upstreams", "None is unhealthy", upstream, failing),
    watchlist("quotas", "Quotas", "No consumer is near a quota", quota),
    watchlist("certificates", "Certificates", "None expires soon", certificate),
  ];
}
