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

/** The running canary that changes a resource, if there is one. */
async function canaryOf(kind: Kind, key: string[]): Promise<Report | undefined> {
  const isOfResource = (change: Change) =>
    change.kind === kind.name && pathOf(change.kind, change.key).every((part, i) => part === key[i]);

  const all = await data<Report[]>("candidates");
  return all.find((report) => report.mode === "canary" && isActive(report) && report.changes.some(isOfResource));
}

function describe(kind: Kind, canary: Report): Child[] {
  const author = canary.author ? ` by ${canary.author.replace(/^token\//, "")}` : "";
  const audience = servesOnlyToken(canary) ? "requests with its token" : `${toPercent(canary.share ?? 0)} % of traffic`;
  const promotion = canary.schedule ? ", and is promoted automatically" : "";
  return [h("b", {}, `A canary${author} is changing this ${kind.name}. `), `It serves ${audience}${promotion}. `];
}

/** A note on the page of a resource, for as long as a canary changes it. */
export function canaryNote(kind: Kind, key: string[]): Card {
  const element = h("div", { class: "running-canary", role: "status" });
  const closed = new AbortController();

  const refresh = async () => {
    const canary = await canaryOf(kind, key);
    update(
      element,
      canary &&
        h(
          "p",
          { class: "evidence is-warn" },
          ...describe(kind, canary),
          "Discarding your edits does not stop it. ",
          link(["candidate"], "See its changes or abort it"),
        ),
    );
  };

  refresh().catch(() => undefined); // the next poll tries again
  poll(pollInterval, closed.signal, refresh);
  return { element, close: () => closed.abort() };
}

/** Reports whether to go on with an action that changes a resource. It asks first if that would end a canary. */
export async function mayEndCanary(action: "Save" | "Delete", kind: Kind, key: string[]): Promise<boolean> {
  const canary = await canaryOf(kind, key);
  return !canary || confirmEnding(action, describe(kind, canary));
}
