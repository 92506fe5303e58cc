import { Board, update } from "../candidate/board.ts";
import { openDrafts, settleDrafts } from "../candidate/drafts.ts";
import type { Report } from "../candidate/report.ts";
import { data } from "../shared/api.ts";
import { h } from "../shared/dom.ts";
import { inScope } from "../shared/scope.ts";
import { empty, head, type View } from "../shared/view.ts";

const pollInterval = 1000;

/** The page of the rehearsals and canaries. */
export function candidate(): View {
  const list = h("div", { class: "candidates" });
  const message = h("div");
  const boards = new Map<string, Board>();
  let timer = 0;
  // Numbers the polls, so that the response to an older one is ignored. It is -1 once the view is closed.
  let latestPoll = 0;
  let promoted = false;

  const remove = async (id: string) => {
    boards.get(id)?.close();
    boards.get(id)?.element.remove();
    boards.delete(id);
    // Only a canary has a final state to look up.
    const end = await data<{ state: string }>(`candidate?id=${id}`).catch(() => undefined);
    promoted = end?.state === "promoted";
  };

  const draw = (report: Report) => {
    if (!boards.has(report.id)) {
      boards.set(report.id, new Board(report, poll));
      list.prepend(boards.get(report.id)!.element);
    }
    boards.get(report.id)!.draw(report);
  };

  const poll = async () => {
    if (latestPoll < 0) return;

    clearTimeout(timer);
    latestPoll++;
    const thisPoll = latestPoll;

    try {
      const all = await data<Report[]>("candidates");
      const reports = all.filter((report) => !report.namespace || inScope(report.namespace));
      if (thisPoll !== latestPoll) return;

      reports.forEach(draw);
      const gone = [...boards.keys()].filter((id) => !reports.some((report) => report.id === id));
      if (gone.length || thisPoll === 1) await Promise.all([...gone.map(remove), settleDrafts()]);
      update(message, !boards.size && noCandidates(promoted));
    } catch (error) {
      update(message, empty((error as Error).message));
    }

    if (thisPoll === latestPoll) timer = setTimeout(poll, pollInterval);
  };

  void poll();
  return {
    title: "Rollouts",
    element: h("div", { class: "view candidate" }, head("Rollouts"), message, list),
    close() {
      latestPoll = -1;
      clearTimeout(timer);
      for (const board of boards.values()) board.close();
    },
  };
}

function noCandidates(promoted: boolean): HTMLElement {
  const drafts = openDrafts().map((draft) =>
    h("a", { class: "button primary", href: draft.address }, `Continue editing ${draft.name}`),
  );

  return empty(
    "No active candidate.",
    promoted
      ? h("p", { class: "fine" }, "The canary was promoted, and serves all clients.")
      : h(
          "p",
          {},
          "Edit a resource and choose Rehearse to see which live requests would get a different response, " +
            "without affecting them.",
        ),
    ...drafts,
  );
}
