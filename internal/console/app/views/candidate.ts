import { Board, update } from "../candidate/board.ts";
import { openDrafts, settleDrafts } from "../candidate/drafts.ts";
import type { Report } from "../candidate/report.ts";
import { data } from "../shared/api.ts";
import { h } from "../shared/dom.ts";
import { inScope } from "../shared/scope.ts";
import { empty, head, type View } from "../shared/view.ts";

const pause = 1000;

/** The page of the rehearsals and canaries. */
export function candidate(): View {
  const list = h("div", { class: "candidates" }),
    message = h("div");
  const boards = new Map<string, Board>();
  let timer = 0,
    turn = 0,
    promoted = false;

  const remove = async (id: string) => {
    boards.get(id)?.close();
    boards.get(id)?.element.remove();
    boards.delete(id);
    const end = await data<{ state: string }>(`candidate?id=${id}`).catch(() => undefined); // only canaries have one
    promoted = end?.state === "promoted";
  };
  const draw = (r: Report) => {
    if (!boards.has(r.id)) {
      boards.set(r.id, new Board(r, () => void poll()));
      list.prepend(boards.get(r.id)!.element);
    }
    boards.get(r.id)!.draw(r);
  };
  const poll = async () => {
    if (turn < 0) return;
    clearTimeout(timer);
    const mine = ++turn;
    try {
      const reports = (await data<Report[]>("candidates")).filter((r) => !r.namespace || inScope(r.namespace));
      if (mine !== turn) return;
      reports.forEach(draw);
      const gone = [...boards.keys()].filter((id) => !reports.some((r) => r.id === id));
      if (gone.length || mine === 1) await Promise.all([...gone.map(remove), settleDrafts()]);
      update(message, !boards.size && none(promoted));
    } catch (e) {
      update(message, empty((e as Error).message));
    }
    if (mine === turn) timer = setTimeout(poll, pause);
  };
  void poll();
  return {
    title: "Candidate",
    element: h("div", { class: "view candidate" }, head("Candidate"), message, list),
    close() {
      turn = -1;
      clearTimeout(timer);
      for (const board of boards.values()) board.close();
    },
  };
}

function none(promoted: boolean): HTMLElement {
  const drafts = openDrafts().map((d) => h("a", { class: "button primary", href: d.address }, `Continue editing ${d.name}`));
  return empty(
    "No active candidate.",
    promoted
      ? h("p", { class: "fine" }, "The canary was promoted, and serves all clients.")
      : h("p", {}, "Edit a resource and choose Rehearse to see which live requests would get a different response, without affecting them."),
    ...drafts,
  );
}
