import { Dashboard } from "../overview/dashboard.ts";
import { firstSteps } from "../overview/start.ts";
import { h } from "../shared/dom.ts";
import { parsePeriod } from "../shared/filter.ts";
import { type Ranking, stats } from "../shared/metrics.ts";
import { inScope } from "../shared/scope.ts";
import { list } from "../shared/store.ts";
import { head, type View } from "../shared/view.ts";

type Page = Pick<View, "element" | "close">;

/**
 * Overview is the first page: a dashboard, or first steps if there is no route. Its path is a time range and a filter
 * term, or "start". An open panel adds its period, its subject, and "slow" if it lists slow requests first.
 */
export function overview([range = "", term = "", selected, subject = "", order]: string[]): View {
  const closed = new AbortController();
  const element = h("div", { class: "page" }, h("div", { class: "view", "aria-busy": "true" }, head("Overview")));
  let page: Page | undefined;

  const show = (shown: Page) => {
    page = shown;
    element.replaceChildren(shown.element);
  };

  if (range) {
    const period = parsePeriod(selected);
    const incident = period && { period, subject, slowFirst: order === "slow" };
    show(range === "start" ? firstSteps() : new Dashboard(range, term, incident));
  } else {
    void isUnused(closed.signal)
      .catch(() => false) // the dashboard reports the error and retries
      .then((unused) => {
        if (!closed.signal.aborted) show(unused ? firstSteps() : new Dashboard("", ""));
      });
  }

  const close = () => {
    closed.abort();
    page?.close?.();
  };
  return { title: "Overview", element, close };
}

/**
 * Reports whether there is no route, and none has had a request in 24 hours. It checks the statistics first, so that a
 * busy gateway need not list its routes.
 */
async function isUnused(signal: AbortSignal): Promise<boolean> {
  const { rows } = await stats<Ranking>("routes", { since: "24h", sort: "requests" }, signal);
  if (rows.some((row) => row.name)) return false;
  const routes = await list("route");
  return !routes.some((route) => inScope(route.namespace));
}
