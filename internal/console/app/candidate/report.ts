import { count, percent, took } from "../shared/format.ts";

/** The affected requests of a canary or its baseline. `rejected` got a 4xx status. */
export interface Group {
  requests: number;
  failures: number;
  rejected?: number;
}

export interface Groups {
  live: Group;
  canary: Group;
}

export interface Finding {
  text: string;
  count: number;
  impact?: "response" | "upstream";
  status?: number;
  newStatus?: number;
  error?: string;
  examples: { method: string; url: string; detail?: string; body?: { old: string; new: string } }[];
}

export interface Change {
  kind: string;
  key: Record<string, string>;
  action: string;
}

export type Point = Groups & { time: string; share: number };

/** The report of a rehearsal or a canary. Durations are in nanoseconds, and shares from 0 to 1. */
export interface Report extends Groups {
  id: string;
  namespace?: string;
  mode: "rehearsal" | "canary";
  state: "running" | "over" | "aborted" | "broken";
  reason?: string;
  author?: string;
  began: string;
  ends?: string;
  changes: Change[];
  missing: string[];

  share?: number;
  maxErrors?: number;
  max4xx?: number;
  by?: "request" | "address";
  maxLatency?: number;
  latency?: Record<keyof Groups, { p50: number; p95: number }>;
  emptySteps?: number[];
  schedule?: { shares: number[]; step: number; due: string; minRequests: number };
  tokenHash?: string;
  tokenRequests?: number;
  tokenAffected?: number;
  waiting?: string;
  warning?: string;
  rejected?: { live: number; canary: number };
  routes?: (Groups & { namespace: string; name: string })[];
  timeline?: { step: number; points: Point[] };

  verdict?: "unchanged" | "changed" | "inconclusive";
  reasons?: string[];
  untested?: Change[];
  uncompared?: Change[];
  decided: number;
  changed: number;
  changedUpstream?: number;
  skipped: number;
  undecided: Record<string, number>;
  findings: Finding[];
}

export type Tone = "bad" | "warn" | "info" | "good" | "muted";

/** What matters most about a candidate. It is promoted without a confirmation only if the tone is `good`. */
export interface Verdict {
  tone: Tone;
  label: string;
  text: string;
  detail?: string | undefined;
}

/** The classes of findings, the most severe first. */
export const severities = [
  { tone: "bad", label: "Would fail", effect: "would fail" },
  { tone: "bad", label: "Would be rejected", effect: "would be rejected" },
  { tone: "warn", label: "Different response", effect: "would get a different response or write different data" },
  {
    tone: "info",
    label: "Upstream request or setting",
    effect: "would differ only in the upstream request or a setting",
  },
] as const;
const [fails, rejected, response, upstream] = severities;

export function severityOf({ status = 0, newStatus = 0, error, impact }: Finding) {
  if (status < 500 && (newStatus >= 500 || error)) return fails;
  if (status < 400 && newStatus >= 400) return rejected;
  return impact === "upstream" ? upstream : response;
}

export function isActive(report: Report): boolean {
  return report.state === "running" || report.state === "over";
}

/** Converts a share to a percentage, without rounding errors. */
export function toPercent(share: number): number {
  return Number((share * 100).toPrecision(12));
}

export function totals(report: Report): Groups {
  return {
    live: { ...report.live, rejected: report.rejected?.live ?? 0 },
    canary: { ...report.canary, rejected: report.rejected?.canary ?? 0 },
  };
}

export function latencyOf(report: Report, group: keyof Groups): string {
  const latency = report.latency?.[group];
  return latency?.p50 ? `median ${took(latency.p50)}, p95 ${took(latency.p95)}` : "–";
}

export type Signal = "failures" | "rejected";

export function rate(group: Group, signal: Signal): number {
  return (group[signal] ?? 0) / Math.max(1, group.requests);
}

/** Whether a rate of the canary is above its limit. Without a limit for 4xx, a rise of 5 points is worth a warning. */
export function exceeds(report: Report, { live, canary }: Groups, signal: Signal): boolean {
  const limit = signal === "failures" ? (report.maxErrors ?? 0) : (report.max4xx ?? 0.05);
  return rate(canary, signal) > rate(live, signal) + limit;
}

export function verdictOf(report: Report): Verdict {
  if (report.state === "aborted") {
    return { tone: "bad", label: "Aborted", text: `The ${report.mode} was aborted`, detail: report.reason };
  }
  if (report.state === "broken") {
    return { tone: "warn", label: "Out of date", text: `The ${report.mode} is out of date`, detail: report.reason };
  }
  return report.mode === "canary" ? canaryVerdict(report) : rehearsalVerdict(report);
}

function rehearsalVerdict(report: Report): Verdict {
  const outOfDecided = (requests: number) => `${requests.toLocaleString("en")} of ${count(report.decided, "request")}`;
  const detail = report.reasons?.join("; ");

  for (const severity of severities) {
    const found = report.findings.filter((f) => severityOf(f) === severity);
    let affected = found.reduce((sum, f) => sum + f.count, 0);
    // The list of findings is limited, so these two use the totals of the report.
    if (severity === response) affected = report.changed - (report.changedUpstream ?? 0);
    if (severity === upstream) affected = report.changed;
    if (!affected) continue;

    const label = { bad: "Harmful", warn: "Changed", info: "Changed upstream" }[severity.tone];
    const text = `${outOfDecided(affected)} ${severity.effect}`;
    return { tone: severity.tone, label, text, detail: detail ?? found[0]?.text };
  }

  const text = `${outOfDecided(0)} would get a different response`;
  if (report.verdict === "unchanged") return { tone: "good", label: "Unchanged", text };
  return report.state === "running"
    ? { tone: "muted", label: "Rehearsing", text, detail }
    : { tone: "warn", label: "Inconclusive", text, detail };
}

/** Whether the candidate is a canary that no client gets yet, because a test or a person is trying it with its token. */
export function servesOnlyToken(report: Report): boolean {
  return Boolean(report.tokenHash) && !report.share;
}

function canaryVerdict(report: Report): Verdict {
  if (servesOnlyToken(report)) {
    const { tokenRequests = 0, tokenAffected = 0 } = report;
    return {
      tone: "muted",
      label: "Testing",
      text: `Only requests with the token: ${tokenRequests} so far, of which the changes affect ${tokenAffected}`,
      detail: "If you adjust or promote this canary, clients get the change without waiting for the test",
    };
  }

  const all = totals(report);
  const { live, canary } = all;
  if (!canary.requests) {
    const detail =
      report.by === "request" ? undefined : "Clients are assigned by IP address, so a small share may have none";
    return { tone: "muted", label: "Waiting", text: "No canary requests yet", detail };
  }

  const compare = (signal: Signal, verb: string) =>
    `${percent(canary[signal] ?? 0, canary.requests)} of ${count(canary.requests, "request")} ` +
    `${verb} with the changes` +
    (live.requests ? `, ${percent(live[signal] ?? 0, live.requests)} without them` : "");
  const text = compare("failures", "failed");
  const detail = report.warning && `${report.warning}. That is not enough evidence for an abort yet`;

  const totalAndRoutes = [all, ...(report.routes ?? [])];
  const failing = totalAndRoutes.some((groups) => exceeds(report, groups, "failures"));
  const severe =
    failing && totalAndRoutes.some((groups) => rate(groups.canary, "failures") > rate(groups.live, "failures") + 0.05);

  if (!severe && totalAndRoutes.some((groups) => exceeds(report, groups, "rejected"))) {
    return {
      tone: "warn",
      label: "More 4xx",
      text: compare("rejected", "got a 4xx status"),
      detail: detail ?? (report.max4xx === undefined ? "This canary has no limit for 4xx responses" : undefined),
    };
  }
  if (failing) return { tone: severe ? "bad" : "warn", label: "More server errors", text, detail };

  // The server also warns during an outage that the baseline shares, although the canary is then no worse.
  const bothFail = [live, canary].every((group) => rate(group, "failures") > (report.maxErrors ?? 0));
  if (report.warning) return { tone: "warn", label: bothFail ? "Both versions fail" : "Above a limit", text, detail };
  if (rate(canary, "failures") > 0.5) return { tone: "warn", label: "Most requests fail", text };
  if (report.missing.length) return { tone: "warn", label: "Incomplete", text, detail: "Some nodes have not reported" };
  if (canary.requests < (report.schedule?.minRequests ?? 20)) return { tone: "muted", label: "Too few requests", text };
  return { tone: "good", label: "Within limits", text };
}
