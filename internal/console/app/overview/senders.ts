import { type Child, h } from "../shared/dom.ts";
import { noRoute, type Period } from "../shared/filter.ts";
import type { Ranked } from "../shared/metrics.ts";
import { busiest } from "./busiest.ts";
import type { Evidence } from "./evidence.ts";
import { minRequests, nameOf, type Suspect } from "./findings.ts";

/** The route whose requests have grown most, and whether they have at least doubled. */
function fastestGrowing(now: Evidence, before: Evidence): { row: Ranked; doubled: boolean } | undefined {
  const scale = before.active && now.active / before.active;
  const earlier = new Map(before.routes.map((row) => [nameOf(row), row.requests]));
  const usual = (row: Ranked) => scale * (earlier.get(nameOf(row)) ?? 0);
  const growth = (row: Ranked) => row.requests - usual(row);

  const [row] = now.routes.filter((route) => route.name).sort((a, b) => growth(b) - growth(a));
  return row && { row, doubled: before.requests > 0 && growth(row) >= usual(row) + minRequests };
}

/** The busiest senders to a suspect's service, which other routes may share, or else to its route. */
async function sendersOf(suspect: Suspect, period: Period, signal: AbortSignal): Promise<Child[]> {
  const { namespace } = suspect;
  const kind = suspect.service && !suspect.policy ? "service" : "route";
  const name = suspect[kind];
  if (!namespace || !name || name === noRoute) return [];
  const unknown = (e: Error) => [h("p", { class: "muted" }, `Unknown: ${e.message}`)];
  return [
    h("h3", {}, `Most requests to ${kind} ${name}`),
    ...(await busiest({ namespace, [kind]: name }, period, signal).catch(unknown)),
  ];
}

/** The busiest senders to a suspect, and to a flooded route, whose requests need not fail. */
export async function senders(
  suspect: Suspect,
  { now, before }: { now: Evidence; before: Evidence },
  period: Period,
  signal: AbortSignal,
): Promise<Child[]> {
  const ofSuspect = await sendersOf(suspect, period, signal);
  const growing = fastestGrowing(now, before);
  if (!growing) return ofSuspect;

  const { namespace, name: route } = growing.row;
  const isSuspect = namespace === suspect.namespace && route === suspect.route;
  if (ofSuspect.length && (isSuspect || !growing.doubled)) return ofSuspect;
  return [...ofSuspect, ...(await sendersOf({ namespace, route }, period, signal))];
}
