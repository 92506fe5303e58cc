import { fill, h } from "../shared/dom.ts";
import { parsePeriod } from "../shared/filter.ts";
import { choice, head, type View } from "../shared/view.ts";
import { figures } from "./figures.ts";
import { RequestList } from "./requests.ts";
import { traffic } from "./traffic.ts";

/** Live shows requests as they pass, with their rate, latency and errors. */
export function live([text = "", period]: string[]): View {
  const graphs = figures();
  const list = new RequestList(text, parsePeriod(period));
  const tables = { requests: list, routes: traffic("route"), services: traffic("service") };
  const body = h("div", { class: "live-body" }, list.element);
  let shown: keyof typeof tables = "requests";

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
  tick();

  const tabs = [
    ["requests", "Requests"],
    ["routes", "Routes"],
    ["services", "Services"],
  ] as const;

  const bar = h("div", { class: "bar" }, choice("Show", tabs, shown, show), list.filters);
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
