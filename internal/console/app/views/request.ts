import { api, data } from "../shared/api.ts";
import { button, type Child, fill, h, link } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { clock, date, tokens, took } from "../shared/format.ts";
import { qualified } from "../shared/metrics.ts";
import { stepList } from "../shared/steps.ts";
import { lines, type Seen } from "../shared/stream.ts";
import { statusClass } from "../shared/status.ts";

/** What the server says about where a request would go: see `dgate-cli explain`. */
interface Explained {
  status?: number;
  error?: string;
  domain?: { name: string; patterns: string[] };
  namespace?: string;
  because?: string;
  route?: { name: string; path: string; methods: string[]; host?: string; when?: string };
  steps: {
    of: string;
    policy: string;
    module?: string;
    hooks?: string[];
    when?: string;
    state: string;
    why?: string;
  }[];
  module?: string;
  hooks?: string[];
  service?: string;
  upstreams: string[];
  notes: string[];
  others: { kind: string; namespace: string; name: string; why: string }[];
}

/** The explanation is of the current configuration, which may have changed since a stored request. */
const whyTitle = "Where it would go now";

/** All about one request: what happened to it, and why it went where it did. */
export function requestPanel(seen: Seen, close: () => void): HTMLElement {
  const why = h("section", { "aria-busy": "true" }, h("h3", {}, whyTitle));
  void explain(seen, why);
  const namespace = seen.namespace ?? "";
  return h(
    "div",
    {},
    h("header", {}, h("h2", {}, `${seen.method} ${seen.path}`), button("Close", close, { class: "quiet" })),
    facts([
      ["Status", h("span", { class: statusClass(seen.status!) }, seen.status)],
      ["Reason", seen.reason],
      ["Outcome", seen.outcome],
      ["Policy", seen.policy],
      ["Consumer", seen.consumer && link(["consumer", namespace, seen.consumer], seen.consumer)],
      ["User", seen.user],
      ["Client", seen.client],
      ["Host", seen.host],
      ["Time", `${new Date(seen.time).toDateString() === new Date().toDateString() ? clock(seen.time) : date(seen.time)}, ${took(seen.took ?? 0)}`],
      ["Route", seen.route && link(["route", namespace, seen.route], qualified(namespace, seen.route))],
      ["Service", seen.service && link(["service", namespace, seen.service], seen.service)],
      ["Upstream", seen.upstream],
      ["Failed upstream", seen.failedUpstream],
      ["Model", seen.usage?.model],
      ["Tokens", seen.usage && tokens(seen.usage) + (seen.usage.estimated ? ", estimated" : "")],
      ["Canary", seen.canary],
      ["Node", seen.nodeName ?? seen.node],
    ]),
    steps(seen),
    written(seen),
    why,
  );
}

function steps(seen: Seen): HTMLElement | undefined {
  if (!seen.steps?.length) return undefined;
  return h("section", {}, h("h3", {}, "Steps"), stepList(seen.steps, seen.took));
}

/** What modules wrote while the request was answered. Lines do not say which request they are from. */
function written(seen: Seen): HTMLElement | undefined {
  const began = Date.parse(seen.time),
    ended = began + (seen.took ?? 0) / 1e6 + 1;
  const near = lines.filter(
    (line) =>
      line.node === seen.node &&
      line.namespace === seen.namespace &&
      (!line.route || line.route === seen.route) &&
      Date.parse(line.time) >= began &&
      Date.parse(line.time) <= ended,
  );
  if (!near.length || !seen.route) return undefined;
  return h(
    "section",
    {},
    h("h3", {}, "Route logs during this request"),
    h(
      "ul",
      { class: "console" },
      ...near
        .slice(-50)
        .map((line) =>
          h(
            "li",
            { class: line.level === "error" ? "bad" : line.level === "warn" ? "warn" : "" },
            line.message,
          ),
        ),
    ),
  );
}

async function explain(seen: Seen, place: HTMLElement) {
  try {
    const answer = await data<Explained>(api("explain"), {
      method: "POST",
      body: { method: seen.method, url: `http://${seen.host}${encodeURI(seen.path!)}` },
    });
    place.append(facts(words(answer)), ...near(answer));
  } catch (e) {
    fill(place, h("h3", {}, whyTitle), h("p", { class: "muted" }, (e as Error).message));
  }
  place.removeAttribute("aria-busy");
}

function words(a: Explained): [string, Child][] {
  const rows: [string, Child][] = [
    ["Response", a.error && `${a.status}: ${a.error}`],
    ["Domain", a.domain && `${a.domain.name}: ${a.domain.patterns.join(", ")}`],
    ["Namespace", `${a.namespace || "none"}${a.because ? `, ${a.because}` : ""}`],
    ["Route", a.route && `${a.route.methods.join(", ")} ${a.route.host ?? ""}${a.route.path}`],
    ["Condition", a.route?.when],
  ];
  a.steps.forEach((step, i) => {
    const state =
      { runs: "runs", skipped: "skipped", depends: `depends ${step.why ?? ""}` }[step.state] ?? step.state;
    rows.push([
      `Step ${i + 1}`,
      [
        step.module ? `module ${step.module}` : step.policy,
        ` of ${step.of}`,
        ...(step.hooks ?? []).map((hook) => `, ${hook}`),
        step.when ? `, ${state}: when ${step.when}` : "",
      ].join(""),
    ]);
  });
  rows.push(["Module", a.module && `${a.module}: ${(a.hooks ?? []).join(", ")}`]);
  for (const url of a.upstreams) rows.push(["Upstream", url]);
  for (const note of a.notes) rows.push(["Note", note]);
  return rows;
}

function near(a: Explained): HTMLElement[] {
  if (!a.others.length) return [];
  return [h("h3", {}, "Near matches"), facts(a.others.map((o) => [`${o.kind} ${o.name}`, o.why]))];
}
