import { data } from "../shared/api.ts";
import { badge } from "../shared/card.ts";
import { fill, h, redraw } from "../shared/dom.ts";
import { took } from "../shared/format.ts";
import { empty, head, type View } from "../shared/view.ts";

interface Member {
  id: string;
  name: string;
  address: string;
  role: string;
  leader: boolean;
  self: boolean;
  reachable: boolean;
  exiting?: boolean;
  version: string;
  applied: number;
  lag: number;
  lastContact?: number;
  storage: string;
  apart?: string;
  problem?: string;
}

interface Status {
  id: string;
  name: string;
  role: string;
  leader: string;
  term: number;
  applied: number;
  faultTolerance: number;
  members: Member[];
  next: string[];
}

/** How often the nodes are asked while the view is open. */
const pause = 2000;

/** Cluster shows the nodes, and what to do next. */
export function cluster(): View {
  const body = h("div", { class: "scroll" });
  let closed = false,
    timer = 0;
  const ask = async () => {
    try {
      const status = await data<Status>("cluster/status");
      if (!closed) redraw(body, next(status), nodes(status));
    } catch (e) {
      if (!closed) fill(body, empty((e as Error).message));
    }
    if (!closed) timer = setTimeout(ask, pause);
  };
  void ask();
  return {
    title: "Cluster",
    element: h("div", { class: "view" }, head("Cluster"), body),
    close: () => {
      closed = true;
      clearTimeout(timer);
    },
  };
}

function next(status: Status): HTMLElement {
  const alone = status.members.length < 2;
  const fail = alone
    ? "This node is standalone."
    : status.faultTolerance === 0
      ? "Failure tolerance: none."
      : status.faultTolerance === 1
        ? "Failure tolerance: 1 node."
        : `Failure tolerance: ${status.faultTolerance} nodes.`;
  const leader = status.members.find((m) => m.leader);
  return h(
    "section",
    { class: "next card" },
    h("h2", {}, "What to do"),
    status.next.length
      ? h("ol", {}, ...status.next.map((text) => h("li", {}, text)))
      : h("p", {}, "None: the cluster is healthy."),
    h(
      "p",
      { class: "muted" },
      `${leader ? `${leader.name || leader.id} is the leader` : "There is no leader"}, in term ${status.term}. ${fail}`,
    ),
  );
}

function nodes(status: Status): HTMLElement {
  const names = ["Node", "Role", "State", "Lag", "Applied", "Last contact", "Version", "Address"],
    numbers = ["Lag", "Applied", "Last contact"];
  return h(
    "div",
    { id: "nodes", class: "table card", tabindex: 0, role: "region", "aria-label": "Nodes" },
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          ...names.map((name) => h("th", { scope: "col", class: numbers.includes(name) && "number" }, name)),
        ),
      ),
      h("tbody", {}, ...status.members.map(node)),
    ),
  );
}

function node(m: Member): HTMLElement {
  const wrong = m.apart || m.problem || (m.storage && m.storage !== "ok" && m.storage);
  const running = m.exiting ? "shutting down" : "healthy";
  const state = !m.reachable && !m.self ? "unreachable" : wrong || running;
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, m.name || m.id, m.self && h("span", { class: "tag" }, "this node")),
    h("td", {}, m.leader ? "leader" : m.role),
    h("td", { class: state !== "healthy" && "bad" }, state === "healthy" ? badge("Healthy", "good") : state),
    h("td", { class: "number" }, m.lag),
    h("td", { class: "number" }, m.applied),
    h("td", { class: "number" }, m.lastContact ? took(m.lastContact) : "–"),
    h("td", {}, m.version),
    h("td", {}, m.address || "–"),
  );
}
