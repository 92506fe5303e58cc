import { api, data } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { amount, count, date } from "../shared/format.ts";

/** A consumer's use of one rate limit: see `GET /dgate/api/v1/consumer/<namespace>/<name>/usage`. */
interface Quota {
  name?: string;
  of: string[];
  when?: string;
  window: string;
  timezone?: string;
  limit: number;
  used: number;
  remaining: number;
  reset?: string;
}

/** From this share of its limit on, a quota is highlighted. */
const nearlyUsed = 0.8;
const maxShown = 100;

/** Shows how much of each quota a consumer has used. */
export function usageCard(namespace: string, consumer: string): Card {
  return card({
    title: "Usage",
    live: true,
    load: () => data<Quota[] | null>(api("consumer", namespace, consumer, "usage")),
    render: (quotas) => [
      quotas?.length
        ? h(
            "ul",
            { class: "items", tabindex: 0, "aria-label": "Quotas" },
            ...quotas
              .toSorted((a, b) => share(b) - share(a))
              .slice(0, maxShown)
              .map(row),
          )
        : note("No quota applies to this consumer."),
      (quotas?.length ?? 0) > maxShown &&
        note(`These are the ${maxShown} most used of ${count(quotas!.length, "quota")}.`),
    ],
  });
}

function share(quota: Quota): number {
  return quota.limit ? Math.min(1, quota.used / quota.limit) : 1;
}

function row(quota: Quota): HTMLElement {
  const tone = quota.remaining <= 0 ? "bad" : share(quota) >= nearlyUsed ? "warn" : "";
  const holders =
    quota.of.slice(0, 3).join(", ") + (quota.of.length > 3 ? ` and ${amount(quota.of.length - 3)} more` : "");
  const bar = h("i");
  bar.style.width = `${share(quota) * 100}%`;
  const details = [
    quota.name && holders,
    quota.when && `when ${quota.when}`,
    quota.reset && `resets ${date(quota.reset)}`,
  ].filter(Boolean);
  return h(
    "li",
    {},
    h("span", {}, h("b", {}, quota.name ?? holders), " ", tone === "bad" && badge("Exhausted", tone)),
    h(
      "span",
      {},
      `${amount(quota.used)} of ${count(quota.limit, "request")} per ${quota.window}`,
      quota.timezone && ` (${quota.timezone})`,
    ),
    h("div", { class: `quota-bar ${tone}` }, bar),
    details.length > 0 && note(details.join(" · ")),
  );
}
