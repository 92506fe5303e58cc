import { api, data } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { clock, count } from "../shared/format.ts";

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
  /** As the queried node sees them. */
  upstreams: Upstream[] | null;
  /** Of all nodes. */
  problems?: Problem[];
  missing?: string[];
}

/** Shows the health of each URL of a service. */
export function healthCard(namespace: string, service: string, action?: Child): Card {
  return card({
    title: "Upstreams",
    action,
    live: true,
    load: () => data<Health>(api("service", namespace, service, "health")),
    render,
  });
}

function render({ checks, upstreams, problems = [], missing }: Health): Child[] {
  const all = upstreams ?? [];
  const probed = checks?.includes("active") ?? false;
  const row = (upstream: Upstream) => {
    const own = problems.filter((p) => p.address === upstream.address);
    const details = [
      !upstream.url.includes(upstream.address) && upstream.address,
      upstream.requests > 0 && `${upstream.requests} in flight`,
      upstream.fails > 0 && count(upstream.fails, "recent failure"),
    ].filter(Boolean);
    return h(
      "li",
      {},
      h("span", { class: "path" }, upstream.url),
      status(upstream, own, probed),
      details.length > 0 && note(details.join(" · ")),
      ...own.map(problemLine),
    );
  };
  return [
    h("ul", { class: "items", tabindex: 0, "aria-label": "URLs" }, ...all.map(row)),
    ...problems.filter((p) => !all.some((upstream) => upstream.address === p.address)).map(problemLine),
    !!missing?.length && h("p", { class: "warn" }, `No response from ${missing.join(", ")}.`),
    !probed && note("Without active health checks, only requests reveal a failure."),
  ];
}

function status(upstream: Upstream, problems: Problem[], probed: boolean): HTMLElement {
  if (!upstream.healthy) return badge("Unhealthy", "bad");
  if (problems.length) return badge(`Unhealthy on ${count(problems.length, "node")}`, "warn");
  if (upstream.fails) return badge("Failing", "warn");
  return probed ? badge("Healthy", "good") : badge("In rotation");
}

function problemLine({ node, since, error }: Problem): HTMLElement {
  const where = [node && `on ${node}`, since && `since ${clock(since)}`].filter(Boolean).join(" ");
  return note(h("span", { class: "bad" }, error), where && ` (${where})`);
}
