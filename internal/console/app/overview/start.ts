import { home, mayWrite } from "../shared/access.ts";
import { fill, h, link } from "../shared/dom.ts";
import { scope } from "../shared/scope.ts";
import { empty, head, type View } from "../shared/view.ts";
import { type Created, firstRequest } from "./firstrequest.ts";
import { importForm } from "./importform.ts";
import { upstreamForm } from "./upstreamform.ts";

/** First steps lead from an upstream URL or a file to a first request. */
export function firstSteps(): Pick<View, "element" | "close"> {
  const namespace = scope() || home();
  const body = h("div", {});
  const closed = new AbortController();

  const next = (created: Created) => {
    fill(body, progress(1), firstRequest(created, closed.signal));
    body.querySelector<HTMLElement>("h2")!.focus();
  };

  if (mayWrite(namespace)) {
    fill(body, progress(0), h("div", { class: "ways" }, upstreamForm(namespace, next), importForm(namespace, next)));
  } else {
    fill(body, empty("Your role cannot create routes. Someone with write access can add an API here."));
  }

  return {
    element: h("div", { class: "view start" }, head("Overview", link(["overview", "1h"], "Show the charts")), body),
    close: () => closed.abort(),
  };
}

function progress(current: number): HTMLElement {
  const steps = ["Add an API", "Send a request"];
  return h(
    "ol",
    { class: "progress" },
    ...steps.map((text, i) => h("li", { "aria-current": i === current && "step" }, text)),
  );
}
