import { type Access, isEverywhere, listed } from "./shared/access.ts";
import { forgetToken, hasToken } from "./shared/api.ts";
import { button, fill, h, link } from "./shared/dom.ts";
import { kindOf, title } from "./shared/registry.ts";
import { empty, head, type View } from "./shared/view.ts";
import { candidate } from "./views/candidate.ts";
import { cluster } from "./views/cluster.ts";
import { history as changes } from "./views/history.ts";
import { live } from "./views/live.ts";
import { overview } from "./views/overview.ts";
import { resource } from "./views/resource.ts";
import { resources } from "./views/resources.ts";
import { search } from "./views/search.ts";

/** The views that are not about the resources of a kind. Each gets the rest of the path. Some are for those who may see all namespaces. */
const views: Record<string, { title: string; everywhere?: boolean; open: (path: string[]) => View }> = {
  overview: { title: "Overview", open: overview },
  live: { title: "Live", open: live },
  history: { title: "History", open: changes },
  candidate: { title: "Candidate", open: candidate },
  cluster: { title: "Cluster", everywhere: true, open: cluster },
};

const main = h("main", { id: "main", tabindex: -1 });
let shown: View | undefined,
  address = "";

/** Shows the navigation, and the view that the address names. */
export function shell(access: Access) {
  const nav = h(
    "nav",
    { "aria-label": "Views" },
    h(
      "ul",
      {},
      ...Object.entries(views)
        .filter(([, view]) => !view.everywhere || isEverywhere())
        .map(([name, view]) => h("li", {}, link([name], view.title))),
    ),
    h("h2", {}, "Resources"),
    h("ul", {}, ...listed().map((kind) => h("li", {}, link([kind.name], title(kind.plural))))),
  );
  const find = button("Search", search, { class: "find" });
  find.append(h("kbd", {}, "/"));
  document.body.append(
    h(
      "div",
      { class: "shell" },
      h(
        "div",
        { class: "side" },
        h("a", { class: "brand", href: "#/overview" }, "DGate"),
        find,
        nav,
        who(access),
      ),
      main,
    ),
  );
  addEventListener("hashchange", () => show(nav));
  addEventListener("keydown", key);
  addEventListener("beforeunload", (e) => {
    if (shown?.unsaved?.()) e.preventDefault();
  });
  show(nav);
}

function who(access: Access): HTMLElement {
  const name = access.author.replace(/^token\//, "");
  return h(
    "div",
    { class: "who" },
    h("span", {}, name || "No login"),
    h(
      "span",
      { class: "muted" },
      { read: "read-only access", write: "write access", admin: name && "full access" }[access.role],
      !isEverywhere() && ` in ${access.namespaces.join(", ")}`,
    ),
    hasToken() &&
      button(
        "Log out",
        () => {
          forgetToken();
          location.reload();
        },
        { class: "quiet" },
      ),
  );
}

/** `/` searches, wherever nothing is typed. */
function key(e: KeyboardEvent) {
  const typing = (e.target as Element).matches?.("input, textarea, select, [contenteditable]");
  if (
    (e.key === "/" && !typing && !e.ctrlKey && !e.metaKey && !e.altKey) ||
    (e.key === "k" && (e.ctrlKey || e.metaKey))
  ) {
    e.preventDefault();
    search();
  }
}

function show(nav: HTMLElement) {
  if (location.hash === address && shown) return;
  if (shown?.unsaved?.() && !confirm("Discard unsaved changes?")) {
    history.replaceState(null, "", address);
    return;
  }
  address = location.hash;
  const path = address.split("/").slice(1).map(decodeURIComponent);
  shown?.close?.();
  shown = open(path);
  fill(main, shown.element);
  main.scrollTop = 0;
  document.title = `${shown.title} · DGate`;
  for (const a of nav.querySelectorAll("a")) {
    if (a.hash === `#/${path[0] || "overview"}`) a.setAttribute("aria-current", "page");
    else a.removeAttribute("aria-current");
  }
  nav.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
}

function open([name = "overview", ...rest]: string[]): View {
  const view = views[name || "overview"];
  if (view) return view.open(rest);
  const kind = kindOf(name);
  if (!kind)
    return {
      title: "Not found",
      element: h("div", { class: "view" }, head("Not found"), empty("There is no such page.")),
    };
  return rest.length < kind.keys.length && rest[0] !== "+" ? resources(kind, rest) : resource(kind, rest);
}
