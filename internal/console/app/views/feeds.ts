import { accessBadge, type Endpoint, endpoints } from "../relations/access.ts";
import { isExpired, lastUses } from "../relations/keys.ts";
import { type Usage, usageOf, usageSummary } from "../relations/usage.ts";
import { api, data } from "../shared/api.ts";
import { badge } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { amount, count, percent } from "../shared/format.ts";
import { type Counts, errors, type Merged, type Ranking, stats } from "../shared/metrics.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { scope } from "../shared/scope.ts";
import type { Column } from "./columns.ts";

/** Columns whose data is not stored in the resources. They are empty until it is loaded. */
export interface Feed {
  columns: Column[];
  note?: string;
  /** Whether it loads only the data of the visible rows. */
  perRow?: boolean;
  /** Drops the data that is not polled. */
  reset?(): void;
  /** Loads the data, and returns the nodes that did not respond. */
  load(signal: AbortSignal, visible: Resource[]): Promise<string[]>;
}

export function feedsOf(kind: Kind): Feed[] {
  switch (kind.name) {
    case "route":
      return [accessFeed(), trafficFeed("routes", "Requests")];
    case "service":
      return [healthFeed(), trafficFeed("services", "Attempts")];
    case "module":
      return [moduleFeed()];
    case "consumer":
      return [usageFeed()];
    case "key":
      return [keyUseFeed()];
    default:
      return [];
  }
}

const id = (resource: { namespace?: unknown; name?: unknown } | Resource) =>
  `${resource.namespace}/${resource.name}`;
const muted = (text: string) => h("span", { class: "muted" }, text);

/** A column that the filter does not search. */
function unsearchedColumn(label: string, width: number, minWidth: number, render: Column["render"]): Column {
  return { label, width, minWidth, render, text: () => "" };
}

function accessFeed(): Feed {
  let routes: Map<string, Endpoint[]> | undefined;
  const level = (resource: Resource) => routes?.get(id(resource))?.[0]?.access;

  return {
    columns: [
      {
        label: "Access",
        width: 0,
        minWidth: 104,
        text: (resource) => level(resource) ?? "",
        render: (resource) => level(resource) && accessBadge(level(resource)!),
      },
    ],
    reset() {
      routes = undefined;
    },
    async load() {
      if (routes) return []; // it changes only with the resources

      const all = await endpoints(scope());
      routes = new Map();

      for (const endpoint of all) {
        const route = `${endpoint.namespace}/${endpoint.route}`;
        if (!routes.has(route)) routes.set(route, []);
        routes.get(route)!.push(endpoint);
      }

      return [];
    },
  };
}

/** The API returns at most this many rows in a ranking. */
const maxRanked = 1000;
const compact = (n: number) => (n < 100_000 ? amount(n) : n.toLocaleString("en", { notation: "compact" }));

function trafficFeed(path: string, label: string): Feed {
  let busiest = new Map<string, Counts>();
  let unrankedText = "";

  const requests = (resource: Resource) => {
    const counts = busiest.get(id(resource));
    return counts ? h("span", { title: amount(counts.requests) }, compact(counts.requests)) : muted(unrankedText);
  };

  const failed = (resource: Resource) => {
    const counts = busiest.get(id(resource));
    if (!counts) return muted(unrankedText && "–");

    const { "4xx": clientErrors, "5xx": serverErrors } = counts.status;
    let tone = "muted";
    if (serverErrors) tone = "bad";
    else if (clientErrors) tone = "warn";

    return h(
      "span",
      { class: tone, title: `5xx: ${amount(serverErrors)}, 4xx: ${amount(clientErrors)}` },
      percent(errors(counts), counts.requests),
    );
  };

  return {
    columns: [
      { ...unsearchedColumn(label, 0, 64, requests), numeric: true, from: "medium" },
      { ...unsearchedColumn("Errors", 0, 56, failed), numeric: true },
    ],
    note: "Traffic is for the last hour.",
    async load(signal) {
      const query = { since: "1h", sort: "requests", limit: String(maxRanked) };
      const { rows, missing } = await stats<Ranking>(path, query, signal);
      busiest = new Map(rows.map((row) => [id(row), row]));
      // If the ranking is full, a resource outside it has at most as many requests as its last row.
      unrankedText = rows.length === maxRanked ? `≤ ${compact(rows.at(-1)!.requests)}` : "0";
      return missing;
    },
  };
}

interface Unhealthy extends Merged {
  upstreams: { namespace: string; service: string; healthy: number; total: number }[];
  more: number;
}

function healthFeed(): Feed {
  let failing: Map<string, Unhealthy["upstreams"][number]> | undefined;
  let complete = false;

  const state = (resource: Resource): Parameters<typeof badge> => {
    const found = failing?.get(id(resource));
    if (found && !found.healthy) return ["Unhealthy", "bad"];
    if (found) return [found.healthy < found.total ? `${found.healthy} of ${found.total} healthy` : "Degraded", "warn"];
    if (!complete) return ["Unknown"];

    const proxy = resource.proxy as { health_checks?: { active?: Record<string, unknown> } } | undefined;
    const probe = proxy?.health_checks?.active;
    return probe?.uri || probe?.path || probe?.port ? ["Healthy", "good"] : ["In rotation"];
  };

  return {
    columns: [
      {
        label: "Health",
        width: 0,
        minWidth: 120,
        text: (resource) => (failing ? state(resource)[0] : ""),
        render: (resource) => failing && badge(...state(resource)),
      },
    ],
    async load(signal) {
      const { upstreams, more, missing } = await stats<Unhealthy>("upstreams", {}, signal);
      failing = new Map(upstreams.map((upstream) => [`${upstream.namespace}/${upstream.service}`, upstream]));
      complete = !more && !missing.length;
      return missing;
    },
  };
}

/** See `GET /dgate/api/v1/module-status`. */
interface ModuleStatus {
  namespace: string;
  name: string;
  hooks: string[];
  routes: string[];
  failures: number;
  loadFailed?: boolean;
}

const maxNamedRoutes = 4;

function moduleFeed(): Feed {
  let inUse: Map<string, ModuleStatus> | undefined;

  const routes = (resource: Resource) => {
    const names = inUse?.get(id(resource))?.routes ?? [];
    return names.length > maxNamedRoutes ? count(names.length, "route") : names.join(", ");
  };

  const hooks = (resource: Resource) => {
    if (!inUse) return "";

    const status = inUse.get(id(resource));
    if (!status) return "(not in use)";
    if (status.loadFailed) return "(failed to load)";
    return status.hooks.join(", ") || "(library)";
  };

  const failures = (resource: Resource) => {
    const status = inUse?.get(id(resource));
    if (!status?.hooks.length) return inUse && muted("–");
    return h("span", { class: status.failures ? "bad" : "muted" }, compact(status.failures));
  };

  return {
    columns: [
      { label: "Hooks", width: 36, subtitle: true, text: hooks },
      { label: "Routes", width: 24, text: routes },
      { ...unsearchedColumn("Failures", 0, 56, failures), numeric: true },
    ],
    note: "Failures are counted on this node, since it started.",
    async load(signal) {
      const all = await data<ModuleStatus[]>(api("module-status"), { signal });
      inUse = new Map(all.map((status) => [id(status), status]));
      return [];
    },
  };
}

function usageFeed(): Feed {
  const known = new WeakMap<Resource, Usage>();
  const summary = (resource: Resource) => (known.has(resource) ? usageSummary(known.get(resource)!) : undefined);

  return {
    columns: [unsearchedColumn("Usage", 18, 160, summary)],
    note: "Usage shows the fullest quota.",
    perRow: true,
    async load(signal, visible) {
      const results = await Promise.allSettled(
        visible.map(async (resource) => {
          const loaded = await usageOf(String(resource.namespace), String(resource.name), signal);
          known.set(resource, loaded.rows);
          return loaded.missing;
        }),
      );

      for (const result of results) if (result.status === "rejected") throw result.reason;
      return [...new Set(results.flatMap((result) => (result.status === "fulfilled" ? result.value : [])))];
    },
  };
}

function keyUseFeed(): Feed {
  let lastUse = (_: Resource) => "";
  return {
    columns: [
      { label: "Last used", width: 0, minWidth: 112, text: (resource) => lastUse(resource) },
      {
        label: "Status",
        width: 0,
        minWidth: 80,
        text: (resource) => (isExpired(resource) ? "Expired" : "Valid"),
        render: (resource) => (isExpired(resource) ? badge("Expired", "bad") : badge("Valid", "good")),
      },
    ],
    async load(signal) {
      const uses = await lastUses({}, signal);
      lastUse = uses.of;
      return uses.missing;
    },
  };
}
