import { api, request } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { amount, count, date, spent, tokens } from "../shared/format.ts";

/** A consumer's use of one rate limit: see `GET /dgate/api/v1/consumer/<namespace>/<name>/usage`. */
interface Quota {
  name?: string;
  of: string[];
  when?: string;
  window: string;
  timezone?: string;
  count?: "tokens" | "cost";
  /** An unlimited plan has neither `limit` nor `remaining`. */
  limit?: number;
  used: number;
  remaining?: number;
  reset?: string;
}

/** A consumer's tokens for one model in this month, from the same list. */
interface ModelUsage {
  model: string;
  input: number;
  cached: number;
  output: number;
  used: number;
}

/** A quota is highlighted once this share of its limit is used. */
const nearlyUsed = 0.8;
const maxShown = 100;

export type Usage = (Quota | ModelUsage)[] | null;

/** A consumer's usage, and the nodes whose counts it lacks. */
interface UsageReport {
  rows: Usage;
  missing: string[];
}

export async function usageOf(namespace: string, consumer: string, signal?: AbortSignal): Promise<UsageReport> {
  const response = await request(`${api("consumer", namespace, consumer, "usage")}?partial=true`, { signal });
  const body = (await response.json()) as { data: Usage };
  return { rows: body.data, missing: response.headers.get("X-DGate-Missing")?.split(", ") ?? [] };
}

/** A consumer's fullest quota on one line, or else its tokens. */
export function usageSummary(usage: Usage): HTMLElement {
  const [quota] = (usage ?? []).filter((r): r is Quota => !("model" in r)).sort((a, b) => usedShare(b) - usedShare(a));
  if (quota) {
    return h("span", { class: "usage", title: formatUsage(quota) }, bar(quota), h("span", {}, formatUsage(quota)));
  }

  const total = usage?.reduce((sum, model) => sum + model.used, 0);
  return h("span", { class: !total && "muted" }, total ? `${count(total, "token")} this month` : "No quota");
}

/** Shows how much of each quota and model a consumer has used. */
export function usageCard(namespace: string, consumer: string): Card {
  return card({
    title: "Usage",
    live: true,
    load: () => usageOf(namespace, consumer),
    render: ({ rows, missing }) => {
      const quotas = rows?.filter((r): r is Quota => !("model" in r)) ?? [];
      const models = rows?.filter((r): r is ModelUsage => "model" in r) ?? [];
      return [
        missing.length > 0 && h("p", { class: "warn" }, `Incomplete: no data from ${missing.join(", ")}.`),
        quotas.length > 0
          ? items("Quotas", quotas.toSorted((a, b) => usedShare(b) - usedShare(a)).slice(0, maxShown).map(quotaRow))
          : note("No quota applies to this consumer."),
        quotas.length > maxShown && note(`These are the ${maxShown} most used of ${count(quotas.length, "quota")}.`),
        models.length > 0 && items("Tokens by model", models.toSorted((a, b) => b.used - a.used).map(modelRow)),
      ];
    },
  });
}

function items(label: string, rows: HTMLElement[]): HTMLElement {
  return h("ul", { class: "items", tabindex: 0, "aria-label": label }, ...rows);
}

function modelRow(usage: ModelUsage): HTMLElement {
  return h(
    "li",
    {},
    h("span", {}, h("b", {}, usage.model)),
    h("span", {}, `${count(usage.used, "token")} this month`),
    note(tokens(usage)),
  );
}

function usedShare(quota: Quota): number {
  return quota.limit ? Math.min(1, quota.used / quota.limit) : 0;
}

function formatUsage(quota: Quota): string {
  const unit = quota.count ? "token" : "request";
  if (quota.limit === undefined) {
    const used = quota.count === "cost" ? spent(quota) : count(quota.used, unit);
    return `${used}, unlimited per ${quota.window}`;
  }

  if (quota.count === "cost") return `${spent(quota)} per ${quota.window}`;
  return `${amount(quota.used)} of ${count(quota.limit, unit)} per ${quota.window}`;
}

function bar(quota: Quota): HTMLElement | false {
  if (quota.limit === undefined) return false;

  let tone = "";
  if (quota.remaining === 0) tone = "bad";
  else if (usedShare(quota) >= nearlyUsed) tone = "warn";

  const filled = h("i");
  filled.style.width = `${usedShare(quota) * 100}%`;
  return h("div", { class: `quota-bar ${tone}` }, filled);
}

function quotaRow(quota: Quota): HTMLElement {
  const holders =
    quota.of.slice(0, 3).join(", ") + (quota.of.length > 3 ? ` and ${amount(quota.of.length - 3)} more` : "");
  const details = [
    quota.name && holders,
    quota.when && `when ${quota.when}`,
    quota.reset && `resets ${date(quota.reset)}`,
  ].filter(Boolean);
  return h(
    "li",
    {},
    h("span", {}, h("b", {}, quota.name ?? holders), " ", quota.remaining === 0 && badge("Exhausted", "bad")),
    h("span", {}, formatUsage(quota), quota.timezone && ` (${quota.timezone})`),
    bar(quota),
    details.length > 0 && note(details.join(" · ")),
  );
}
