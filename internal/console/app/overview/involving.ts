import { decodeText } from "../forms/values.ts";
import { api, data } from "../shared/api.ts";
import { modulesOf } from "../shared/use.ts";
import type { Transaction } from "../views/transaction.ts";
import type { Suspect } from "./findings.ts";

type Change = Transaction["changes"][number];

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

/** How many transactions are read in full, and how many changes of each are compared with a path. */
const maxDetails = 10,
  maxChanges = 200;

/** Roughly how well patterns fit a path: the length of the literal start of the best one, or -1 if none matches. */
function fit(patterns: string[] | undefined, path: string): number {
  const segments = path.split("/");
  const matches = (pattern: string) => {
    const parts = pattern.split("/");
    return (
      (parts.length === segments.length || pattern.endsWith("*")) &&
      parts.every((part, i) => (/[{*]/.test(part) ? segments[i]?.startsWith(start(part)) : segments[i] === part))
    );
  };
  const start = (pattern: string) => pattern.split(/[{*]/, 1)[0]!;
  return Math.max(-1, ...(patterns ?? []).filter(matches).map((pattern) => start(pattern).length));
}

/** Reports whether a change made another route stop matching a path, which then fell to `route`. */
async function abandons({ kind, key, action, fields = [] }: Change, path: string, route: Uses, signal: AbortSignal): Promise<boolean> {
  if (kind !== "route" || action === "created") return false;
  const wins = (patterns: unknown) => Array.isArray(patterns) && fit(patterns, path) >= Math.max(0, fit(route.paths, path)),
    paths = fields.find((f) => f.field === "paths");
  if (paths) return wins(paths.old) && !wins(paths.new);
  return fields.some((f) => /^(hosts|methods|when)/.test(f.field)) && wins((await usesOf(signal, kind, key.namespace!, key.name!)).paths);
}

/**
 * Returns a test for transactions that change what a failed request passed: its route, service, namespace, consumer or
 * canary, their modules, or a resource that their policies or code name. So does one that sent it to this route.
 * `recent` has the transactions to be tested, newest first.
 */
export async function involving(seen: Suspect, recent: Transaction[], signal: AbortSignal): Promise<(t: Transaction) => boolean> {
  const { namespace = "", policy, status = 0 } = seen;
  if (seen.canary) return (t) => !!t.canary && (t.canary.namespace || namespace) === namespace;
  const route: Uses = seen.route ? await usesOf(signal, "route", namespace, seen.route) : {};
  const serviceName = seen.service ?? route.service;
  const service: Uses = serviceName ? await usesOf(signal, "service", namespace, serviceName) : {};
  // Steps do not explain why only an upstream is slow or fails.
  const owners = seen.route || policy ? [route, service, await usesOf(signal, "namespace", namespace)] : [],
    steps = owners.flatMap((owner) => owner.use ?? []),
    modules = [seen.module, ...(route.modules ?? []), ...steps.flatMap(modulesOf)].flatMap((name) => name ?? []);
  const scripts = policy ? [] : await Promise.all([...new Set(modules)].map((name) => usesOf(signal, "module", namespace, name)));
  const named = [JSON.stringify(steps), ...scripts.map((m) => decodeText(m.payload ?? ""))].flatMap(quotedNames),
    rejected = !!policy && [401, 403, 503].includes(status);
  const names: Record<string, (string | undefined)[]> = {
    namespace: owners.length ? [namespace] : [],
    route: [seen.route, seen.reason?.match(/\broute (\S+) requires /)?.[1]], // an ambiguous request fails because of another route
    consumer: [seen.consumer],
    service: [seen.service, route.service, ...named],
    module: [...modules, ...named],
    collection: named,
    secret: rejected ? named : policy ? [] : [service.credential?.secret, service.clientCertificate, ...named],
  };
  const affects = ({ kind, key, action }: Change) => {
    if (names[kind]?.includes(key.name)) return true;
    if (!rejected) return false;
    if (kind === "key" && seen.reason?.includes(`the key ${key.name} `)) return true;
    // A request with a deleted or replaced key has no consumer.
    return kind === (status === 401 ? "key" : "consumer") && action !== "created" && !seen.consumer && policy.endsWith("auth");
  };
  const own = (t: Transaction) => t.changes.filter((c) => (c.key.namespace ?? c.key.name) === namespace),
    direct = (t: Transaction) => own(t).some(affects),
    editsRoute = (t: Transaction) => own(t).some((c) => c.kind === "route" && c.action !== "created");
  // A listing has no fields, and only the first changes of a large transaction.
  const unclear = (t: Transaction) => !direct(t) && (t.more || editsRoute(t));
  const examine = async (t: Transaction) => {
    const whole = await data<Transaction>(`history/${t.index}`, { signal }).catch(() => t),
      { path } = seen;
    if (direct(whole)) return t;
    const moved = path ? own(whole).slice(0, maxChanges).map((c) => abandons(c, path, route, signal)) : [];
    return (await Promise.all(moved)).includes(true) && t;
  };
  const found = await Promise.all(recent.filter(unclear).slice(0, maxDetails).map(examine));
  if (seen.route || seen.service || policy) return (t) => direct(t) || found.includes(t);
  // No route matched. A namespace's first domain takes the other hosts away.
  return (t) =>
    t.changes.some((c) => c.kind === "domain" && (c.action !== "created" || !namespace)) ||
    (found.some(Boolean) ? found.includes(t) : editsRoute(t));
}
