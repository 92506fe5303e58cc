import { h, link } from "../shared/dom.ts";
import { head, type View } from "../shared/view.ts";
import { figures } from "./figures.ts";

/** Overview is the first page of the console. */
export function overview(_path: string[]): View {
  const graphs = figures();
  const timer = setInterval(graphs.draw, 1000);
  graphs.draw();
  return {
    title: "Overview",
    element: h("div", { class: "view" }, head("Overview", link(["live"], "Requests")), graphs.element),
    close: () => clearInterval(timer),
  };
}
