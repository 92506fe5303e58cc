import { decodeText } from "../forms/values.ts";
import { api, data } from "../shared/api.ts";
import type { Transaction } from "../views/transaction.ts";
import type { Suspect } from "./findings.ts";

/** The fields of a route, service, namespace or module that say what it depends on. */
interface Uses {
  paths?: string[];
  service?: string;
  modules?: string[];
  use?: { module?: string }[];
  credential?: { secret?: string };
  clientCertificate?: string;
  payload?: string;
}

export function usesOf(signal: AbortSignal, kind: string, ...path: string[]): Promise<Uses> {
  return data<Uses>(api(kind, ...path), { signal }).catch(() => ({})); // it may be deleted
}

/** The strings in JSON or code that could name a resource. Property names are left out. */
function quotedNames(text: string): string[] {
  return [...text.matchAll(/(["'`])(?:\.\/)?([\w.-]+?)(?:\.[jt]s)?\1(?!:)/g)].map((match) => match[2]!);
}

/**
 * Returns a test for transactions that change what a failed request passed: its route, service, namespace, consumer or
 * canary, their modules, or a resource that their policies or code name.
 */
export async function involving(seen: Suspect, signal: AbortSignal): Promise<(t: Transaction) => boolean> {
  const { namespace = "", policy, status = 0 } = seen;
  if (seen.canary) return (t) => !!t.canary && (t.canary.namespace || namespace) === namespace;
  if (!seen.route && !seen.service && !policy)
    return (t) =>
      t.changes.some((c) => c.action !== "created" && (c.kind === "domain" || (c.kind === "route" && c.key.namespace === namespace)));
  const route: Uses = seen.route ? await usesOf(signal, "route", namespace, seen.route) : {};
  const serviceName = seen.service ?? route.service;
  const service: Uses = serviceName ? await usesOf(signal, "service", namespace, serviceName) : {};
  // Steps do not explain why only an upstream is slow or fails.
  const owners = seen.route || policy ? [route, service, await usesOf(signal, "namespace", namespace)] : [],
    steps = owners.flatMap((owner) => owner.use ?? []),
    modules = [seen.module, ...(route.modules ?? []), ...steps.map((step) => step.module)].flatMap((name) => name ?? []);
  const scripts = policy ? [] : await Promise.all([...new Set(modules)].map((name) => usesOf(signal, "module", namespace, name)));
  const named = [JSON.stringify(steps), ...scripts.map((m) => decodeText(m.payload ?? ""))].flatMap(quotedNames),
    rejected = !!policy && [401, 403, 503].includes(status);
  const names: Record<string, (string | undefined)[]> = {
    namespace: owners.length ? [namespace] : [],
    route: [seen.route],
    consumer: [seen.consumer],
    service: [seen.service, route.service, ...named],
    module: [...modules, ...named],
    collection: named,
    secret: rejected ? named : policy ? [] : [service.credential?.secret, service.clientCertificate, ...named],
  };
  const affects = ({ kind, key, action }: Transaction["changes"][number]) => {
    if (names[kind]?.includes(key.name)) return true;
    // A wildcard inherits the requests of a deleted route.
    if (kind === "route") return action === "deleted" && [401, 403, 404, 405].includes(status) && !!route.paths?.some((p) => p.endsWith("*"));
    if (!rejected) return false;
    if (kind === "key" && seen.reason?.includes(`the key ${key.name} `)) return true;
    // A request with a deleted or replaced key has no consumer.
    return (kind === "key" || kind === "consumer") && action !== "created" && !seen.consumer && policy.endsWith("-auth");
  };
  return (t) => t.changes.some((c) => (c.key.namespace ?? c.key.name) === namespace && affects(c));
}
