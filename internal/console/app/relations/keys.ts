import { badge, type Card } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { ago, date } from "../shared/format.ts";
import { type Merged, type Query, stats } from "../shared/metrics.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { usersCard } from "./users.ts";

interface Uses extends Merged {
  keys: { namespace: string; name: string; lastUsed?: string }[];
}

/** Loads when keys were last used. `of` describes the last use of a key, and puts `prefix` before a time. */
export async function lastUses(query: Query, signal: AbortSignal, prefix = "") {
  const { keys, missing } = await stats<Uses>("keys", query, signal);
  const times = new Map(keys.map((key) => [`${key.namespace}/${key.name}`, key.lastUsed]));

  const of = (key: Resource): string => {
    const time = times.get(`${key.namespace}/${key.name}`);
    if (time) return prefix + ago(time);
    return missing.length ? "use unknown" : "no use recorded";
  };
  return { of, missing };
}

export function isExpired(key: Resource): boolean {
  return Date.parse(key.expiresAt as string) <= Date.now();
}

/** Lists the keys of a consumer, with their last use and expiry. */
export function keysCard(kind: Kind, consumer: Resource, action: Child): Card {
  const query = { namespace: String(consumer.namespace), consumer: String(consumer.name) };
  let lastUse = (_: Resource) => "use unknown";

  return usersCard(kind, consumer, {
    title: "Keys",
    among: ["key"],
    none: "This consumer has no key.",
    action,
    prepare: async () => {
      const uses = await lastUses(query, AbortSignal.timeout(30_000), "used ");
      lastUse = uses.of;
    },
    describe: ({ resource: key }) =>
      isExpired(key)
        ? h("span", {}, badge("Expired", "bad"), " ", lastUse(key))
        : lastUse(key) + (key.expiresAt ? ` · expires ${date(key.expiresAt as string)}` : ""),
  });
}
