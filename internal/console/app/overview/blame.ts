import { badge } from "../shared/card.ts";
import { type Child, h, link } from "../shared/dom.ts";
import { ended, type Period } from "../shared/filter.ts";
import { clock } from "../shared/format.ts";
import { changeList, ChangeLog, type Entry, isEvent, keyOf, timeOf } from "./changes.ts";
import { bySubject, subjectOf } from "./events.ts";
import { type Finding, refusedByGateway, type Suspect } from "./findings.ts";
import { anySecret, current, lastChanges } from "./lastchanges.ts";
import { type Onset, onset } from "./onset.ts";

/** How many entries are listed. The lower limit applies without a start time, because older entries say little. */
const maxListed = 200;
const maxListedWithoutStart = 10;

/** How long after the first failed request a health check may notice its cause, in milliseconds. */
const noticeTime = 30_000;

/** Reports whether an entry can affect the routes of a namespace. A domain can take the hosts of any namespace. */
function canAffect(entry: Entry, namespace: string): boolean {
  if (isEvent(entry)) return !entry.namespace || entry.namespace === namespace;
  if (entry.more || !entry.changes.length) return true; // not all of its changes are known
  if (entry.canary) return (entry.canary.namespace || namespace) === namespace;
  return entry.changes.some((c) => c.kind === "domain" || (c.key.namespace ?? c.key.name) === namespace);
}

function createsRoute(entry: Entry, { namespace, route }: Suspect = {}): boolean {
  const created = isEvent(entry) ? [] : entry.changes.filter((c) => c.kind === "route" && c.action === "created");
  return created.some(({ key }) => key.namespace === namespace && key.name === route);
}

/**
 * Reports whether an entry is a failure of a suspect's upstream, or may have removed the route of unmatched requests.
 */
function concerns(entry: Entry, { route, service }: Suspect): boolean {
  if (isEvent(entry)) {
    return entry.task === "upstream" && entry.type === "failing" && !!entry.name?.endsWith(` of ${service}`);
  }

  const unmatched = !route && !service;
  return unmatched && entry.changes.some((c) => c.kind === "domain" || (c.kind === "route" && c.action !== "created"));
}

/** Reports whether an entry is a shortage of memory that may have made the gateway refuse a suspect. */
function explainsRefusal(entry: Entry, suspect: Suspect): boolean {
  return isEvent(entry) && entry.task === "memory" && entry.type !== "recovered" && refusedByGateway(suspect);
}

/** The name of the list of instances that a suspect's service uses, unless a step or the gateway has failed. */
async function instancesOf(suspect: Suspect, signal: AbortSignal): Promise<unknown> {
  const { namespace, service, policy, outcome } = suspect;
  if (!namespace || !service || policy || outcome === "script" || refusedByGateway(suspect)) return undefined;
  return (await current("service", namespace, service, signal))?.instances;
}

function describe({ suspect, slow }: Finding, { healthy, began }: Onset): string {
  const name = suspect.route ?? suspect.service ?? "the traffic";
  const first = `its first ${slow ? "slow requests" : "failure"} (by ${clock(new Date(began))})`;
  return healthy === undefined
    ? `It is not known when ${name} was last healthy. These came last before ${first}.`
    : `Between ${clock(new Date(healthy))}, when ${name} was still healthy, and ${first}.`;
}

/**
 * Lists the changes and events between the last healthy interval of a finding and its first failure, and then the last
 * changes of its own resources. Without a finding, it lists those of the period.
 */
export async function blame(
  finding: Finding | undefined,
  period: Period,
  open: (index: number) => void,
  signal: AbortSignal,
): Promise<Child[]> {
  const start = finding ? await onset(finding, period, signal) : { healthy: period.from, began: period.to };
  const { healthy = 0, began } = start;
  const namespace = finding?.suspect.namespace;

  const log = new ChangeLog();
  await log.load({ from: healthy || Math.min(period.from, began - noticeTime), to: began + noticeTime }, signal);

  const relevant = (entry: Entry) => !namespace || canAffect(entry, namespace);
  const entries = log.entries().filter(relevant);
  const before = entries.filter((entry) => timeOf(entry) <= began);

  // The list of a route that has never been healthy begins with its creation.
  const creation = before.find((entry) => createsRoute(entry, finding?.suspect));
  const from = healthy || (creation ? timeOf(creation) : 0);
  const between = before.filter((entry) => timeOf(entry) >= from);
  const limit = from ? maxListed : maxListedWithoutStart;

  const newest = finding?.events[0] ? ended(finding.events[0]) : period.to;
  const nextChange = log.all.findLast((t) => timeOf(t) > newest);
  const asOf = nextChange ? ` before ${clock(new Date(newest))}` : "";
  const ownChanges = await lastChanges(finding, nextChange?.index ?? 0, signal);
  const lastChangedBy = (entry: Entry) => ownChanges.find((t) => keyOf(t) === keyOf(entry))?.of.join(", ");
  const instances = finding && (await instancesOf(finding.suspect, signal));

  /** The lower the rank of an entry, the earlier it is listed. */
  const rank = (entry: Entry) => {
    if (finding && explainsRefusal(entry, finding.suspect)) return -1;
    if (isEvent(entry) && entry.task === "instances" && entry.name === instances) return -1;
    if (lastChangedBy(entry)) return lastChangedBy(entry) === anySecret ? 1 : 0;
    if (finding && concerns(entry, finding.suspect)) return 1;
    return isEvent(entry) && entry.type === "recovered" ? 3 : 2;
  };
  const note = (entry: Entry) => {
    if (lastChangedBy(entry)) return badge(`last change of ${lastChangedBy(entry)}${asOf}`);
    return timeOf(entry) > began && badge("noticed just afterwards");
  };

  const noticedLater = entries.filter(isEvent).filter((e) => e.type === "failing" && timeOf(e) > began);
  const listed = [...between.slice(0, limit), ...noticedLater].sort((a, b) => rank(a) - rank(b));
  const others = ownChanges.filter((t) => !listed.some((entry) => keyOf(entry) === keyOf(t)));

  // A cached copy can hide a failing dependency for hours, so these may have begun long before the last healthy
  // interval.
  const listedSubjects = new Set(listed.filter(isEvent).map(subjectOf));
  const failing = bySubject(log.events.failing).filter((e) => relevant(e) && !listedSubjects.has(subjectOf(e)));

  const { missing, more } = log.events;
  const truncated = between.length > limit || more > 0 || !!log.truncatedAt;

  return [
    h("h3", {}, "Changes and events"),
    h("p", { class: "muted began" }, finding ? describe(finding, start) : "In this period."),
    !between.length &&
      !truncated &&
      h(
        "p",
        { class: "nothing" },
        "No change or event was recorded in that time.",
        others.length > 0 && " An earlier one can take effect late.",
      ),
    listed.length > 0 && changeList(listed, open, note),
    truncated &&
      h("p", { class: "muted" }, "There are too many to list. ", link(["history"], "History"), " has all changes."),
    missing.length > 0 && h("p", { class: "warn" }, `Missing: the events of ${missing.join(", ")}.`),
    failing.length > 0 &&
      h(
        "section",
        { class: "failing" },
        h("h3", {}, "Also failing now"),
        changeList(failing.slice(0, maxListed), open),
      ),
    others.length > 0 &&
      h(
        "section",
        { class: "last-changes" },
        h("h3", {}, "Last changes of what these requests use"),
        changeList(others, open, note),
      ),
  ];
}
