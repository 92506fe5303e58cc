import type { Query } from "./metrics.ts";
import { inScope } from "./scope.ts";
import type { Seen } from "./stream.ts";

/** A time range in milliseconds since the epoch. It excludes `to`. */
export interface Period {
  from: number;
  to: number;
}

/** A period as a segment of an address. */
export function periodSegment({ from, to }: Period): string {
  return `${from}-${to}`;
}

export function parsePeriod(segment = ""): Period | undefined {
  const [, from, to] = /^(\d{1,14})-(\d{1,14})$/.exec(segment) ?? [];
  return Number(from) < Number(to) ? { from: Number(from), to: Number(to) } : undefined;
}

export function periodQuery({ from, to }: Period): Query {
  return { since: new Date(from).toISOString(), until: new Date(to).toISOString() };
}

/** When a request ended. Statistics count it at that time. */
export function ended(seen: Seen): number {
  return Date.parse(seen.time) + (seen.took ?? 0) / 1e6;
}

/** The consumer of a request, or else its user. */
export function caller(seen: Partial<Seen>): string | undefined {
  return seen.consumer ?? seen.user;
}

/** The route by which filters and statistics select unmatched requests. */
export const noRoute = "(none)";

/** A filter term that selects one resource exactly. */
export function term(kind: string, namespace: string, name: string): string {
  return `${kind}:${namespace && namespace + "/"}${name}`;
}

/** Whether a text has the form of a request ID, which is a UUID. */
export function isRequestId(text: string): boolean {
  return /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text);
}

/**
 * Filter selects requests by terms such as `route:shop/cart`, which match exactly, and by words, which match anywhere.
 */
export class Filter {
  /** The terms, as the server takes them. */
  readonly query: Query = {};
  private readonly words: string[] = [];

  constructor(text: string) {
    const withJoinedTerms = text.replaceAll(/\b(route|service|consumer):\s+/g, "$1:");
    for (const word of withJoinedTerms.split(/\s+/)) {
      const [, kind, namespace, name] = /^(route|service|consumer):(?:([\w.-]+)\/)?(.+)$/.exec(word) ?? [];
      if (kind) Object.assign(this.query, { [kind]: name }, namespace && { namespace });
      else if (word) this.words.push(word.toLowerCase());
    }
  }

  /** The word that may be the ID of a request. It may also be part of a path. */
  get requestId(): string | undefined {
    return this.words.find(isRequestId);
  }

  matches(seen: Seen): boolean {
    const { namespace, route, service, consumer } = this.query;
    const inNamespace = namespace ? seen.namespace === namespace : inScope(seen.namespace);
    if (!inNamespace) return false;
    if (route && (seen.route ?? noRoute) !== route) return false;
    if (service && seen.service !== service) return false;
    if (consumer && seen.consumer !== consumer && seen.user !== consumer) return false;

    if (!this.words.length) return true;

    const text = [
      `${seen.method} ${seen.host}${seen.path} ${seen.namespace}/${seen.route ?? ""} ${seen.status}`,
      seen.id,
      ...[seen.service, seen.upstream, seen.failedUpstream, caller(seen), seen.client, seen.reason, seen.nodeName],
    ]
      .join(" ")
      .toLowerCase();
    return this.words.every((word) => text.includes(word));
  }
}
