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

/** Milliseconds between polls while the view is open. */
const pollInterval = 2000;

/** Cluster shows the nodes, and what to do next. */
export function cluster(): View {
  const body = h("div", { class: "scroll" });
  let closed = false;
  let timer = 0;

  const poll = async () => {
    try {
      const status = await data<Status>("cluster/status");
      if (!closed) redraw(body, adviceCard(status), nodeTable(status));
    } catch (error) {
      if (!closed) fill(body, empty((error as Error).message));
    }

    if (!closed) timer = setTimeout(poll, pollInterval);
  };

  void poll();
  return {
    title: "Cluster",
    element: h("div", { class: "view" }, head("Cluster"), body),
    close: () => {
      closed = true;
      clearTimeout(timer);
    },
  };
}

function adviceCard(status: Status): HTMLElement {
  const tolerance = toleranceText(status);
  const leader = status.members.find((member) => member.leader);
  const leadership = leader ? `${leader.name || leader.id} is the leader` : "There is no leader";

  return h(
    "section",
    { class: "next card" },
    h("h2", {}, "What to do"),
    status.next.length
      ? h("ol", {}, ...status.next.map((text) => h("li", {}, text)))
      : h("p", {}, "None: the cluster is healthy."),
    h("p", { class: "muted" }, `${leadership}, in term ${status.term}. ${tolerance}`),
  );
}

function toleranceText(status: Status): string {
  if (status.members.length < 2) return "This node is standalone.";
  if (status.faultTolerance === 0) return "Failure tolerance: none.";
  if (status.faultTolerance === 1) return "Failure tolerance: 1 node.";
  return `Failure tolerance: ${status.faultTolerance} nodes.`;
}

function nodeTable(status: Status): HTMLElement {
  const columns = ["Node", "Role", "State", "Lag", "Applied", "Last contact", "Version", "Address"];
  const numericColumns = ["Lag", "Applied", "Last contact"];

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
          ...columns.map((name) => h("th", { scope: "col", class: numericColumns.includes(name) && "number" }, name)),
        ),
      ),
      h("tbody", {}, ...status.members.map(nodeRow)),
    ),
  );
}

function nodeRow(member: Member): HTMLElement {
  const storageFault = member.storage && member.storage !== "ok" && member.storage;
  const fault = member.apart || member.problem || storageFault;
  const running = member.exiting ? "shutting down" : "healthy";
  const responds = member.reachable || member.self;
  const state = responds ? fault || running : "unreachable";

  return h(
    "tr",
    {},
    h("th", { scope: "row" }, member.name || member.id, member.self && h("span", { class: "tag" }, "this node")),
    h("td", {}, member.leader ? "leader" : member.role),
    h("td", { class: state !== "healthy" && "bad" }, state === "healthy" ? badge("Healthy", "good") : state),
    h("td", { class: "number" }, responds ? member.lag : "–"),
    h("td", { class: "number" }, responds ? member.applied : "–"),
    h("td", { class: "number" }, member.lastContact ? took(member.lastContact) : "–"),
    h("td", {}, member.version),
    h("td", {}, member.address || "–"),
  );
}
