import { accessBadge, type Endpoint, endpoints, levelOf } from "../relations/access.ts";
import { isExpired, lastUses } from "../relations/keys.ts";
import { type Usage, usageOf, usageSummary } from "../relations/usage.ts";
import { badge } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { amount, percent } from "../shared/format.ts";
import { type Counts, errors, type Merged, type Ranking, stats } from "../shared/metrics.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { scope } from "../shared/scope.ts";
import type { Column } from "./columns.ts";

/** Columns whose data is not stored in the resources. They are empty until it is loaded. */
export interface Feed {
  columns: Column[];
  note?: string;
  /** It loads only the data of the visible rows. */
  perRow?: boolean;
  /** Drops the data that is not polled. */
  reset?(): void;
  /** Returns the nodes that did not respond. */
  load(signal: AbortSignal, visible: Resource[]): Promise<string[]>;
}

export function feedsOf(kind: Kind): Feed[] {
  switch (kind.name) {
    case "route":
      return [access(), traffic("routes", "Requests")];
    case "service":
      return [health(), traffic("services", "Attempts")];
    case "consumer":
      return [usage()];
    case "key":
      return [keyUse()];
    default:
      return [];
  }
}

const id = (r: { namespace?: unknown; name?: unknown } | Resource) => `${r.namespace}/${r.name}`;
const muted = (text: string) => h("span", { class: "muted" }, text);

/** A column that the filter does not search. */
function figure(label: string, width: number, minWidth: number, render: Column["render"]): Column {
  return { label, width, minWidth, render, text: () => "" };
}

function access(): Feed {
  let routes: Map<string, Endpoint[]> | undefined;
  const level = (r: Resource) => (routes?.has(id(r)) ? levelOf(routes.get(id(r))!) : undefined);
  return {
    columns: [{ label: "Access", width: 0, minWidth: 104, text: (r) => level(r) ?? "", render: (r) => level(r) && accessBadge(level(r)!) }],
    reset: () => (routes = undefined),
    async load() {
      if (routes) return []; // it changes only with the resources
      const all = await endpoints(scope());
      routes = new Map();
      for (const e of all) {
        const route = `${e.namespace}/${e.route}`;
        if (!routes.has(route)) routes.set(route, []);
        routes.get(route)!.push(e);
      }
      return [];
    },
  };
}

/** The most rows that a ranking of the API has. */
const maxRanked = 1000;
const short = (n: number) => (n < 100_000 ? amount(n) : n.toLocaleString("en", { notation: "compact" }));

function traffic(path: string, label: string): Feed {
  let busiest = new Map<string, Counts>(),
    others = "";
  const requests = (r: Resource) => {
    const counts = busiest.get(id(r));
    return counts ? h("span", { title: amount(counts.requests) }, short(counts.requests)) : muted(others);
  };
  const failed = (r: Resource) => {
    const counts = busiest.get(id(r));
    if (!counts) return muted(others && "–");
    const { "4xx": client, "5xx": server } = counts.status;
    return h(
      "span",
      { class: server ? "bad" : client ? "warn" : "muted", title: `5xx: ${amount(server)}, 4xx: ${amount(client)}` },
      percent(errors(counts), counts.requests),
    );
  };
  return {
    columns: [figure(label, 0, 64, requests), figure("Errors", 0, 56, failed)].map((c) => ({ ...c, numeric: true })),
    note: "Traffic is for the last hour.",
    async load(signal) {
      const query = { since: "1h", sort: "requests", limit: String(maxRanked) };
      const { rows, missing } = await stats<Ranking>(path, query, signal);
      busiest = new Map(rows.map((row) => [id(row), row]));
      others = rows.length === maxRanked ? `≤ ${short(rows.at(-1)!.requests)}` : "0";
      return missing;
    },
  };
}

interface Unhealthy extends Merged {
  upstreams: { namespace: string; service: string; healthy: number; total: number }[];
  more: number;
}

function health(): Feed {
  let failing: Map<string, Unhealthy["upstreams"][number]> | undefined,
    complete = false;
  const state = (r: Resource): Parameters<typeof badge> => {
    const found = failing?.get(id(r));
    if (found && !found.healthy) return ["Unhealthy", "bad"];
    if (found) return [found.healthy < found.total ? `${found.healthy} of ${found.total} healthy` : "Degraded", "warn"];
    if (!complete) return ["Unknown"];
    const probe = (r.proxy as { health_checks?: { active?: Record<string, unknown> } } | undefined)?.health_checks?.active;
    return probe?.uri || probe?.path || probe?.port ? ["Healthy", "good"] : ["In rotation"];
  };
  return {
    columns: [
      { label: "Health", width: 0, minWidth: 120, text: (r) => (failing ? state(r)[0] : ""), render: (r) => failing && badge(...state(r)) },
    ],
    async load(signal) {
      const { upstreams, more, missing } = await stats<Unhealthy>("upstreams", {}, signal);
      failing = new Map(upstreams.map((u) => [`${u.namespace}/${u.service}`, u]));
      complete = !more && !missing.length;
      return missing;
    },
  };
}

function usage(): Feed {
  const known = new WeakMap<Resource, Usage>();
  return {
    columns: [figure("Usage", 2, 160, (r) => (known.has(r) ? usageSummary(known.get(r)!) : undefined))],
    note: "Usage shows the fullest quota.",
    perRow: true,
    async load(signal, visible) {
      const results = await Promise.allSettled(
        visible.map(async (r) => known.set(r, await usageOf(String(r.namespace), String(r.name), signal))),
      );
      for (const result of results) if (result.status === "rejected") throw result.reason;
      return [];
    },
  };
}

function keyUse(): Feed {
  let lastUse = (_: Resource) => "";
  return {
    columns: [
      { label: "Last used", width: 0.3, minWidth: 112, text: (r) => lastUse(r) },
      {
        label: "Status",
        width: 0.3,
        minWidth: 80,
        text: (r) => (isExpired(r) ? "Expired" : "Valid"),
        render: (r) => (isExpired(r) ? badge("Expired", "bad") : badge("Valid", "good")),
      },
    ],
    async load(signal) {
      const uses = await lastUses({}, signal);
      lastUse = uses.of;
      return uses.missing;
    },
  };
}
