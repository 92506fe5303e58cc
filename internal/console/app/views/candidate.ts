import { mayWrite } from "../shared/access.ts";
import { data, withWarnings } from "../shared/api.ts";
import { button, fill, h, redraw } from "../shared/dom.ts";
import { pathOf } from "../shared/registry.ts";
import { clock, count, percent } from "../shared/format.ts";
import { fail, tell } from "../shared/notice.ts";
import { inScope } from "../shared/scope.ts";
import { empty, type View } from "../shared/view.ts";
import { facts } from "../shared/facts.ts";

interface Served {
  requests: number;
  failures: number;
}

interface Finding {
  text: string;
  count: number;
  examples: { method: string; url: string; detail?: string }[];
}

interface Change {
  kind: string;
  key: Record<string, string>;
  action: string;
}

/** A change that is tried on live requests before it is made. */
interface Report {
  id: string;
  namespace?: string;
  mode: "rehearsal" | "canary";
  state: "running" | "over" | "aborted" | "broken";
  reason?: string;
  author?: string;
  began: string;
  ends?: string;
  share?: number;
  schedule?: { shares: number[]; due: string };
  waiting?: string;
  changes: Change[];
  verdict?: "unchanged" | "changed" | "inconclusive";
  reasons?: string[];
  untested?: Change[];
  nodes: string[];
  missing: string[];
  requests: number;
  decided: number;
  changed: number;
  skipped: number;
  undecided: Record<string, number>;
  findings: Finding[];
  live: Served;
  canary: Served;
}

const pause = 1000;

/** Candidate shows what changes would do, or do for some clients, and makes or drops them. */
export function candidate(): View {
  const body = h("div", { class: "scroll" });
  let closed = false,
    timer = 0,
    shown = "";
  const ask = async () => {
    clearTimeout(timer);
    try {
      const reports = (await data<Report[]>("candidates")).filter((r) => !r.namespace || inScope(r.namespace));
      if (closed) return;
      const json = JSON.stringify(reports);
      if (!reports.length) fill(body, none());
      else if (json !== shown)
        redraw(body, ...reports.reverse().flatMap((r) => [summary(r, actions(r)), findings(r), undecided(r)]));
      shown = json;
    } catch (e) {
      if (closed) return;
      shown = "";
      fill(body, empty((e as Error).message));
    }
    timer = setTimeout(ask, pause);
  };
  const actions = (r: Report) =>
    mayWrite(r.namespace ?? "*") &&
    h(
      "div",
      { class: "filters" },
      button(
        r.state === "aborted" ? "Dismiss" : "Abort",
        () => void end(`candidate?id=${r.id}`, "DELETE", "The candidate was aborted."),
        { id: `abort-${r.id}` },
      ),
      button(
        "Promote",
        () => void end(`candidate/promote?id=${r.id}`, "POST", "The candidate was promoted. It is live."),
        { id: `promote-${r.id}`, class: "primary", disabled: r.state === "broken" || r.state === "aborted" },
      ),
    );
  const end = (path: string, method: string, text: string) =>
    withWarnings<object>(path, { method }).then(({ warnings }) => {
      tell(text, warnings);
      void ask();
    }, fail);
  void ask();
  const element = h(
    "div",
    { class: "view" },
    h("div", { class: "head" }, h("h1", {}, "Candidate")),
    body,
  );
  return {
    title: "Candidate",
    element,
    close: () => {
      closed = true;
      clearTimeout(timer);
    },
  };
}

function none(): HTMLElement {
  return empty(
    "No active candidate.",
    h(
      "p",
      {},
      "Edit a resource and choose Rehearse to see which live requests would get a different response, without affecting them.",
    ),
  );
}

/** What promoting would do to a resource. */
const verbs: Record<string, string> = { created: "create", changed: "change", unchanged: "keep", deleted: "delete" };

/** What matters most, in a sentence. */
function verdict({ mode, changed, decided, canary, live }: Report): string {
  if (mode === "rehearsal") {
    return `${count(changed, "request")} of ${decided.toLocaleString("en")} would get a different response`;
  }
  if (!canary.requests) return "No canary requests yet";
  const [tried, usual] = [canary, live].map((served) => percent(served.failures, served.requests));
  const text = `${tried} of ${count(canary.requests, "request")} have failed with the changes`;
  return live.requests ? `${text}, ${usual} without them` : text;
}

function names(changes: Change[]): string {
  return changes.map((c) => `${verbs[c.action]} ${c.kind} ${pathOf(c.kind, c.key).join("/")}`).join(", ");
}

/** What a canary with steps does next. */
function nextStep({ schedule, share = 0, state, waiting }: Report): string | undefined {
  if (!schedule || state !== "running") return undefined;
  const next = schedule.shares.find((s) => s > share);
  return `${next ? percent(next, 1) : "promotion"}, ${waiting ?? `at ${clock(schedule.due)}`}`;
}

function summary(r: Report, actions: HTMLElement | false): HTMLElement {
  const state = {
    running: "is running",
    over: "has finished",
    aborted: "was aborted",
    broken: "is out of date",
  }[r.state];
  return h(
    "section",
    { class: "next card" },
    h("p", { class: "verdict" }, verdict(r)),
    facts([
      [
        "State",
        `${r.mode === "canary" ? `A canary for ${percent(r.share ?? 0, 1)} of the clients` : "A rehearsal"} ${state}${r.reason ? `: ${r.reason}` : ""}`,
      ],
      ["Verdict", r.verdict && [r.verdict, r.reasons?.join("; ")].filter(Boolean).join(": ")],
      ["Next", nextStep(r)],
      ["Namespace", r.namespace ?? "all"],
      ["Time", `since ${clock(r.began)}${r.ends ? `, until ${clock(r.ends)}` : ""}`],
      ["By", r.author],
      ["Changes", names(r.changes)],
      ["Not exercised", names(r.untested ?? [])],
      ["Missing nodes", r.missing.join(", ")],
    ]),
    actions,
  );
}

function findings(r: Report): HTMLElement | false {
  return (
    r.findings.length > 0 &&
    h(
      "section",
      { class: "card" },
      h("h2", {}, "What would change"),
      h(
        "ol",
        { class: "findings" },
        ...r.findings.map((f) =>
          h(
            "li",
            {},
            h("b", {}, f.count.toLocaleString("en")),
            h(
              "div",
              {},
              f.text,
              h(
                "ul",
                { class: "muted" },
                ...f.examples.map((e) =>
                  h("li", { class: "path" }, `${e.method} ${e.url}`, e.detail && ` – ${e.detail}`),
                ),
              ),
            ),
          ),
        ),
      ),
    )
  );
}

function undecided(r: Report): HTMLElement | false {
  const all: [string, number][] = Object.entries(r.undecided);
  if (r.skipped) all.push(["skipped because of load", r.skipped]);
  return (
    all.length > 0 &&
    h(
      "section",
      { class: "card" },
      h("h2", {}, "Undecided"),
      h(
        "ol",
        { class: "findings muted" },
        ...all.map(([why, n]) => h("li", {}, h("b", {}, n.toLocaleString("en")), why)),
      ),
    )
  );
}
