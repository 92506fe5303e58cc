import { api, data } from "../shared/api.ts";
import { button, type Child, fill, h, link } from "../shared/dom.ts";
import { facts } from "../shared/facts.ts";
import { clock, date, tokens, took } from "../shared/format.ts";
import { qualified } from "../shared/metrics.ts";
import { stepList } from "../shared/steps.ts";
import { lines, type Seen } from "../shared/stream.ts";
import { statusClass } from "../shared/status.ts";

/** The server's explanation of where a request would go: see `dgate-cli explain`. */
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

/** The details of one request: what happened to it, and how it would be routed now. */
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
      ["ID", seen.id],
      ["Host", seen.host],
      ["Time", `${timeText(seen.time)}, ${took(seen.took ?? 0)}`],
      ["Route", seen.route && link(["route", namespace, seen.route], qualified(namespace, seen.route))],
      ["Service", seen.service && link(["service", namespace, seen.service], seen.service)],
      ["Upstream", seen.upstream],
      ["Failed upstream", seen.failedUpstream],
      ["Model", seen.usage?.model],
      ["Tokens", seen.usage && tokens(seen.usage) + (seen.usage.estimated ? ", estimated" : "")],
      ["Client messages", seen.websocket?.clientMessages.toString()],
      ["Upstream messages", seen.websocket?.upstreamMessages.toString()],
      ["Dropped messages", seen.websocket?.dropped.toString()],
      ["Close code", seen.websocket?.closeCode.toString()],
      ["Canary", seen.canary],
      ["Node", seen.nodeName ?? seen.node],
    ]),
    stepsSection(seen),
    logsSection(seen),
    why,
  );
}

function timeText(time: string): string {
  const isToday = new Date(time).toDateString() === new Date().toDateString();
  return isToday ? clock(time) : date(time);
}

function stepsSection(seen: Seen): HTMLElement | undefined {
  if (!seen.steps?.length) return undefined;
  return h("section", {}, h("h3", {}, "Steps"), stepList(seen.steps, seen.took));
}

/** What the hooks of the request logged. */
function logsSection(seen: Seen): HTMLElement | undefined {
  const logged = lines.filter((line) => line.id === seen.id);
  if (!seen.id || !logged.length) return undefined;

  return h(
    "section",
    {},
    h("h3", {}, "Logs of this request"),
    h(
      "ul",
      { class: "console" },
      ...logged.slice(-50).map((line) => h("li", { class: levelClass(line.level) }, line.message)),
    ),
  );
}

function levelClass(level: string | undefined): string {
  if (level === "error") return "bad";
  if (level === "warn") return "warn";
  return "";
}

async function explain(seen: Seen, section: HTMLElement) {
  try {
    const answer = await data<Explained>(api("explain"), {
      method: "POST",
      body: { method: seen.method, url: `http://${seen.host}${encodeURI(seen.path!)}` },
    });
    section.append(facts(explanationRows(answer)), ...nearMatches(answer));
  } catch (error) {
    fill(section, h("h3", {}, whyTitle), h("p", { class: "muted" }, (error as Error).message));
  }

  section.removeAttribute("aria-busy");
}

function explanationRows(answer: Explained): [string, Child][] {
  const { error, status, domain, namespace, because, route } = answer;
  const rows: [string, Child][] = [
    ["Response", error && `${status}: ${error}`],
    ["Domain", domain && `${domain.name}: ${domain.patterns.join(", ")}`],
    ["Namespace", `${namespace || "none"}${because ? `, ${because}` : ""}`],
    ["Route", route && `${route.methods.join(", ")} ${route.host ?? ""}${route.path}`],
    ["Condition", route?.when],
  ];

  answer.steps.forEach((step, i) => {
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

  rows.push(["Module", answer.module && `${answer.module}: ${(answer.hooks ?? []).join(", ")}`]);
  for (const url of answer.upstreams) rows.push(["Upstream", url]);
  for (const note of answer.notes) rows.push(["Note", note]);
  return rows;
}

function nearMatches(answer: Explained): HTMLElement[] {
  if (!answer.others.length) return [];
  return [h("h3", {}, "Near matches"), facts(answer.others.map((other) => [`${other.kind} ${other.name}`, other.why]))];
}
