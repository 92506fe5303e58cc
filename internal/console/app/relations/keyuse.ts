import { data } from "../shared/api.ts";
import { type Card, card } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { date } from "../shared/format.ts";
import type { Merged } from "../shared/metrics.ts";

/** See `GET /dgate/stats/keys`. */
interface KeyUses extends Merged {
  keys: { lastUsed?: string }[];
}

/** Shows when a key was last used on any node. */
export function keyUseCard(namespace: string, key: string): Card {
  return card<KeyUses>({
    title: "Last used",
    live: true,
    load: () => data<KeyUses>(`stats/keys?${new URLSearchParams({ namespace, key })}`),
    render: ({ keys: [use], missing }) => {
      const fallback = missing.length ? "Unknown" : "No use recorded";
      return [
        h("p", {}, use?.lastUsed ? date(use.lastUsed) : fallback),
        missing.length > 0 && h("p", { class: "warn" }, `No response from ${missing.join(", ")}.`),
      ];
    },
  });
}
