import { copyButton } from "../forms/bearer.ts";
import type { Result } from "../forms/difference.ts";
import { api, data, type Finding } from "../shared/api.ts";
import { type Child, fill, h, href, link } from "../shared/dom.ts";
import { count, took } from "../shared/format.ts";
import { warningLines } from "../shared/notice.ts";
import { kindOf } from "../shared/registry.ts";
import { statusClass } from "../shared/status.ts";
import { list } from "../shared/store.ts";
import { listen, type Seen } from "../shared/stream.ts";
import { labelled } from "./input.ts";

/** What the first step has stored. */
export interface Created {
  results: Result[];
  warnings: Finding[];
}

interface Route {
  namespace: string;
  paths: string[];
  methods: string[];
  hosts?: string[];
}

/** Counts resources by kind: "1 service, 12 routes". */
export function summary(results: Result[]): string {
  const counts = new Map<string, number>();
  for (const { kind } of results) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  return [...counts].map(([kind, n]) => count(n, kind, kindOf(kind)?.plural)).join(", ");
}

/** Warnings, in a box that scrolls if there are many. */
export function warningList(warnings: Finding[]): Child {
  return (
    warnings.length > 0 &&
    h("div", { class: "listing", tabindex: 0, role: "group", "aria-label": "Warnings" }, ...warningLines(warnings))
  );
}

/** Offers a request to a new route, and shows the outcome when the gateway gets one. */
export function firstRequest({ results, warnings }: Created, closed: AbortSignal): HTMLElement {
  const keys = results.filter((r) => r.kind === "route").map((r) => r.key);
  const names = new Set(keys.map((key) => `${key.namespace}/${key.name}`));
  const example = h("div", { class: "example" });
  const outcome = h(
    "div",
    { class: "outcome", role: "status" },
    h("p", { class: "waiting" }, "Waiting for the request …"),
  );

  // A request without a route is shown only until one has matched a new route.
  let hasMatched = false;
  const stopListening = listen((added) => {
    const matched = added.findLast(
      (seen) => names.has(`${seen.namespace}/${seen.route}`) && seen.path !== "/favicon.ico",
    );
    const seen = matched ?? (hasMatched ? undefined : added.findLast((seen) => !seen.route));
    hasMatched ||= !!matched;
    if (seen) fill(outcome, ...describe(seen));
  });
  closed.addEventListener("abort", stopListening);

  if (keys.length) {
    Promise.all(
      keys.slice(0, 20).map((key) => data<Route>(api("route", key.namespace!, key.name!), { signal: closed })),
    )
      .then(async (routes) => fill(example, ...(await command(easiest(routes)))))
      .catch((e: Error) => fill(example, h("p", { class: "bad" }, e.message)));
  }
  return h(
    "section",
    { class: "card tile first-request" },
    h("h2", { tabindex: -1 }, "Send a request"),
    h("p", { class: "fine" }, `Stored ${summary(results)}.`),
    warningList(warnings),
    ...(keys.length
      ? [example, outcome]
      : [h("p", {}, "Requests need a route. ", link(["route", "+"], "Create a route"))]),
  );
}

/** Prefers a route that takes GET and has no path parameters. */
function easiest(routes: Route[]): Route {
  const effort = (r: Route) => (methodOf(r) === "GET" ? 0 : 2) + (r.paths[0]!.includes("{") ? 1 : 0);
  return routes.reduce((best, route) => (effort(route) < effort(best) ? route : best));
}

function methodOf({ methods }: Route): string {
  return methods.includes("*") || methods.includes("GET") ? "GET" : methods[0]!;
}

function shellQuote(word: string): string {
  return /^[\w:/.@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** A field for the gateway's address, which the admin API does not know, and a curl command that follows it. */
async function command(route: Route): Promise<Child[]> {
  const patterns = (await list("domain", route.namespace)).flatMap((domain) => domain.patterns as string[]);
  const address = h("input", {
    name: "gateway",
    inputmode: "url",
    value: `http://${location.hostname}:8080`,
    on: { input: () => draw() },
  });
  const text = h("pre", {});

  const method = methodOf(route);
  const hostPattern =
    route.hosts?.[0] ?? (patterns.includes("*") ? undefined : patterns.find((p) => /^[\w.*-]+$/.test(p)));
  const host = hostPattern?.replaceAll("*", "www");
  // Path parameters become "1", and a trailing wildcard is dropped.
  const path = route.paths[0]!.replace(/\{(?:[^{}]|\{[^{}]*\})*\}/g, "1").replace(/\*$/, "");

  const draw = () => {
    const words = [
      ...(method === "GET" ? [] : ["-X", method]),
      ...(host ? ["-H", `Host: ${host}`] : []),
      address.value.trim().replace(/\/+$/, "") + path,
    ];
    fill(text, ["curl -i", ...words.map(shellQuote)].join(" "));
  };
  draw();

  return [
    !patterns.length &&
      route.namespace !== "default" &&
      h(
        "p",
        { class: "warn" },
        `The namespace ${route.namespace} has no domain. Unless a site selects it, it gets no requests. `,
        link(["domain", "+"], "Create a domain"),
      ),
    labelled("Gateway address", address, "The site in your Caddyfile that has the dgate directive."),
    h(
      "div",
      { class: "command-line" },
      text,
      copyButton(() => text.textContent ?? ""),
    ),
  ];
}

function describe(seen: Seen): Child[] {
  const status = h("span", { class: `badge ${statusClass(seen.status!) || "good"}` }, seen.status);
  const line = h(
    "p",
    { class: "entry-head" },
    status,
    h("code", {}, `${seen.method} ${seen.path}`),
    h("span", { class: "muted" }, took(seen.took ?? 0)),
  );

  if (!seen.route) {
    return [line, h("p", {}, "A request reached the gateway, but matched no route. Check its method, host and path.")];
  }

  const namespace = seen.namespace!;
  const route = link(["route", namespace, seen.route], seen.route);
  const service = seen.service && link(["service", namespace, seen.service], seen.service);
  return [
    line,
    seen.reason
      ? h(
          "p",
          {},
          "The route ",
          route,
          " matched, but the request failed",
          service && " at the service ",
          service,
          `: ${seen.reason}`,
        )
      : h(
          "p",
          {},
          "The route ",
          route,
          service ? " proxied the request to the service " : " handled the request",
          service,
          ".",
        ),
    h(
      "p",
      { class: "links" },
      h("a", { class: "button primary", href: href("overview", "15m") }, "Show the charts"),
      h("a", { class: "button", href: route.hash }, "Add a policy"),
    ),
  ];
}
