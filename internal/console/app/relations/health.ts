import { api, data } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { clock, count, percent, took } from "../shared/format.ts";
import { errors, type Ranked, type Ranking } from "../shared/metrics.ts";

interface Upstream {
  url: string;
  address: string;
  healthy: boolean;
  requests: number;
  fails: number;
}

interface Problem {
  node: string;
  address?: string;
  since?: string;
  error: string;
}

/** See `GET /dgate/api/v1/service/<namespace>/<name>/health`. */
interface Health {
  checks: string[] | null;
  /** The upstreams, as the queried node sees them. */
  upstreams: Upstream[] | null;
  /** The problems that any node reports. */
  problems?: Problem[];
  missing?: string[];
}

/** Shows the health, errors and latency of each URL of a service. */
export function healthCard(namespace: string, service: string, action?: Child): Card {
  const query = new URLSearchParams({ namespace, service, since: "15m", limit: "1000" });
  return card({
    title: "Upstreams",
    action,
    live: true,
    load: () =>
      Promise.all([
        data<Health>(api("service", namespace, service, "health")),
        data<Ranking>(`stats/instances?${query}`).then(({ rows }) => rows),
      ]),
    render,
  });
}

function render([{ checks, upstreams, problems = [], missing }, rows]: [Health, Ranked[]]): Child[] {
  const all = upstreams ?? [];
  const hasActiveChecks = checks?.includes("active") ?? false;

  const row = (upstream: Upstream) => {
    const ownProblems = problems.filter((p) => p.address === upstream.address);
    const details = [
      !upstream.url.includes(upstream.address) && upstream.address,
      upstream.requests > 0 && `${upstream.requests} in flight`,
      upstream.fails > 0 && count(upstream.fails, "recent failure"),
    ].filter(Boolean);
    return h(
      "li",
      {},
      h("span", { class: "path" }, upstream.url),
      statusBadge(upstream, ownProblems, hasActiveChecks),
      details.length > 0 && note(details.join(" · ")),
      ...rows.filter((r) => r.address === upstream.address).map(trafficLine),
      ...ownProblems.map(problemLine),
    );
  };

  return [
    h("ul", { class: "items", tabindex: 0, "aria-label": "URLs" }, ...all.map(row)),
    ...problems.filter((p) => !all.some((upstream) => upstream.address === p.address)).map(problemLine),
    !!missing?.length && h("p", { class: "warn" }, `No response from ${missing.join(", ")}.`),
    !hasActiveChecks && note("Without active health checks, only requests reveal a failure."),
  ];
}

function statusBadge(upstream: Upstream, problems: Problem[], hasActiveChecks: boolean): HTMLElement {
  if (!upstream.healthy) return badge("Unhealthy", "bad");
  if (problems.length) return badge(`Unhealthy on ${count(problems.length, "node")}`, "warn");
  if (upstream.fails) return badge("Failing", "warn");
  return hasActiveChecks ? badge("Healthy", "good") : badge("In rotation");
}

function problemLine({ node, since, error }: Problem): HTMLElement {
  const where = [node && `on ${node}`, since && `since ${clock(since)}`].filter(Boolean).join(" ");
  return note(h("span", { class: "bad" }, error), where && ` (${where})`);
}

function trafficLine(r: Ranked): HTMLElement {
  const latency = r.p50 && r.p95 ? [h("br"), `Median ${took(r.p50)} · p95 ${took(r.p95)}`] : [];
  return note(
    `Last 15 minutes: ${count(r.requests, "attempt")} · ${percent(errors(r), r.requests)} errors`,
    ...latency,
  );
}
