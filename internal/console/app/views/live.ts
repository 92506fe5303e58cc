import { parameter, setParameter } from "../shared/address.ts";
import { fill, h } from "../shared/dom.ts";
import { parsePeriod } from "../shared/filter.ts";
import { choice, head, type View } from "../shared/view.ts";
import { figures } from "./figures.ts";
import { RequestList } from "./requests.ts";
import { traffic } from "./traffic.ts";

const tabs = [
  ["requests", "Requests"],
  ["routes", "Routes"],
  ["services", "Services"],
] as const;

/** Live shows requests as they pass, with their rate, latency and errors. */
export function live([text = "", period]: string[]): View {
  const graphs = figures();
  const list = new RequestList(text, parsePeriod(period));
  const tables = { requests: list, routes: traffic("route"), services: traffic("service") };
  const body = h("div", { class: "live-body" });
  let shown = tabs.find(([name]) => name === parameter("show"))?.[0] ?? "requests";

  const show = (name: keyof typeof tables) => {
    shown = name;
    fill(body, tables[name].element);
    list.filters.classList.toggle("unused", name !== "requests");
    tables[name].draw();
  };

  const tick = () => {
    graphs.draw();
    if (shown !== "requests") tables[shown].draw();
  };

  const timer = setInterval(tick, 1000);
  show(shown);
  tick();

  const choose = (name: keyof typeof tables) => {
    setParameter("show", name === "requests" ? "" : name);
    show(name);
  };

  const bar = h("div", { class: "bar" }, choice("Show", tabs, shown, choose), list.filters);
  const close = () => {
    clearInterval(timer);
    list.close();
  };

  const note = h("span", { class: "muted" }, "Figures count only requests since the console was opened");
  return {
    title: "Live",
    element: h("div", { class: "view live" }, head("Live", note), graphs.element, bar, body),
    close,
  };
}
