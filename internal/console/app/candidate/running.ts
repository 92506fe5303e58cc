import { data } from "../shared/api.ts";
import type { Card } from "../shared/card.ts";
import { type Child, h, link } from "../shared/dom.ts";
import { poll } from "../shared/poll.ts";
import { type Kind, pathOf } from "../shared/registry.ts";
import { update } from "./board.ts";
import { confirmEnding } from "./dialogs.ts";
import { type Change, isActive, type Report, servesOnlyToken, toPercent } from "./report.ts";

/** Milliseconds between checks for a canary. */
const pollInterval = 3000;

/** Identifies a resource: its kind, and then its key. */
export type Target = [kind: string, ...key: string[]];

/** The resources that a change or its plan creates, changes or deletes. */
export function targetsOf(changes: Change[]): Target[] {
  return changes.filter(({ action }) => action !== "unchanged").map(({ kind, key }) => [kind, ...pathOf(kind, key)]);
}

/** Finds a running canary that changes one of some resources, and that resource. */
async function canaryOf(targets: Target[]): Promise<{ canary: Report; target: Target } | undefined> {
  const wanted = new Set(targets.map((target) => target.join("/")));
  const all = await data<Report[]>("candidates");

  for (const canary of all.filter((report) => report.mode === "canary" && isActive(report))) {
    const target = targetsOf(canary.changes).find((changed) => wanted.has(changed.join("/")));
    if (target) return { canary, target };
  }
  return undefined;
}

function describe(canary: Report, subject: string): Child[] {
  const author = canary.author ? ` by ${canary.author.replace(/^token\//, "")}` : "";
  const audience = servesOnlyToken(canary) ? "requests with its token" : `${toPercent(canary.share ?? 0)} % of traffic`;
  const promotion = canary.schedule ? ", and is promoted automatically" : "";
  return [h("b", {}, `A canary${author} is changing ${subject}. `), `It serves ${audience}${promotion}. `];
}

/** A note on the page of a resource, for as long as a canary changes it. */
export function canaryNote(kind: Kind, key: string[]): Card {
  const element = h("div", { class: "running-canary", role: "status" });
  const closed = new AbortController();

  const refresh = async () => {
    const found = await canaryOf([[kind.name, ...key]]);
    update(
      element,
      found &&
        h(
          "p",
          { class: "evidence is-warn" },
          ...describe(found.canary, `this ${kind.name}`),
          "Discarding your edits does not stop it. ",
          link(["candidate"], "See its changes or abort it"),
        ),
    );
  };

  refresh().catch(() => undefined); // the next poll tries again
  poll(pollInterval, closed.signal, refresh);
  return { element, close: () => closed.abort() };
}

/** Reports whether to go on with an action that changes resources. It asks first if that would end a canary. */
export async function mayEndCanary(action: string, targets: Target[]): Promise<boolean> {
  const found = await canaryOf(targets);
  if (!found) return true;

  const [kind, ...key] = found.target;
  return confirmEnding(action, describe(found.canary, `${kind} ${key.join("/")}`));
}
