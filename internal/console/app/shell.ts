import { draftsSettled } from "./candidate/drafts.ts";
import { forgetDrafts, type Kept, storeDrafts, storedDrafts } from "./drafts/kept.ts";
import { isWaiting } from "./forms/references.ts";
import { type Access, isEverywhere, listed } from "./shared/access.ts";
import { endLogin, hasToken } from "./shared/api.ts";
import { onConnection } from "./shared/connection.ts";
import { button, fill, h, href, link } from "./shared/dom.ts";
import { clock } from "./shared/format.ts";
import { icon } from "./shared/icons.ts";
import { kindOf, title } from "./shared/registry.ts";
import { scope } from "./shared/scope.ts";
import { switcher } from "./shared/switcher.ts";
import { addressReplaced, empty, head, type View } from "./shared/view.ts";
import { candidate } from "./views/candidate.ts";
import { cluster } from "./views/cluster.ts";
import { history as changes } from "./views/history.ts";
import { live } from "./views/live.ts";
import { overview } from "./views/overview.ts";
import { resource } from "./views/resource.ts";
import { resources } from "./views/resources.ts";
import { search } from "./views/search.ts";

/**
 * The views other than those of resources. Each gets the rest of the path. Those marked `everywhere` are listed only
 * for users who may see all namespaces.
 */
const views: Record<string, { title: string; everywhere?: boolean; open: (path: string[]) => View }> = {
  overview: { title: "Overview", open: overview },
  live: { title: "Live", open: live },
  history: { title: "History", open: changes },
  candidate: { title: "Rollouts", open: candidate },
  cluster: { title: "Cluster", everywhere: true, open: cluster },
};

const main = h("main", { id: "main", tabindex: -1 });
const nav = h("nav", { "aria-label": "Pages", on: { click: () => expandMenu(false) } });
/** On a phone, this button shows and hides the navigation. */
const menu = button("Menu", () => expandMenu(menu.ariaExpanded !== "true"), { class: "menu" });
const draftList = h("div", { class: "drafts" });
const namespaces = switcher(onNamespaceSwitch);
/** The views that were left with unsaved changes, by address. */
const drafts = new Map<string, View>();
let shown: View | undefined;
let address = "";
/** Why the console itself is leaving the page, if it is. */
let leaving: "restart" | "logout" | undefined;

/** Shows the navigation, and the view that the address names. */
export function shell(access: Access) {
  const item = (page: string, text: string) => h("li", {}, link([page], icon(page), text));
  const pages = Object.entries(views).filter(([, view]) => !view.everywhere || isEverywhere());

  nav.append(
    h("ul", {}, ...pages.map(([name, view]) => item(name, view.title))),
    h("p", { class: "group" }, "Resources"),
    h("ul", { "aria-label": "Resources" }, ...listed().map((kind) => item(kind.name, title(kind.plural)))),
    draftList,
  );

  const searchButton = button("Search", search, { class: "find" });
  searchButton.append(h("kbd", {}, "/"));

  const side = h(
    "header",
    { class: "side" },
    // This is a button, because the fragment of a link would name a view.
    button("Skip to content", () => main.focus(), { class: "skip" }),
    h("a", { class: "brand", href: "#/overview" }, "DGate"),
    namespaces.element,
    searchButton,
    menu,
    nav,
    userInfo(access),
  );

  document.body.append(h("div", { class: "shell" }, connectionBanner(), side, main));
  addEventListener("hashchange", () => location.hash !== address && show());
  addEventListener(addressReplaced, () => {
    address = location.hash;
    // A form that has created its resource becomes the page of that resource.
    if (shown && document.title !== titleOf(shown)) announce(shown);
  });
  addEventListener(draftsSettled, listDrafts);
  addEventListener("keydown", onKeyDown);
  addEventListener("beforeunload", (event) => {
    if (!leaving && unsavedViews().length) event.preventDefault();
  });

  keepDrafts(access.author);
  show();
}

/** Loads the page again, without a question. The drafts stay with the user who typed them. */
export function restart() {
  leaving = "restart";
  location.reload();
}

function unsavedViews(): View[] {
  return [...drafts.values(), ...(shown ? [shown] : [])].filter((view) => view.unsaved?.());
}

/** Restores a user's drafts from the tab's storage, and stores them whenever the page may be unloaded. */
function keepDrafts(author: string) {
  for (const kept of storedDrafts(author)) {
    const view = open(pathOf(kept.address), kept);
    view.close?.();
    drafts.set(kept.address, view);
  }

  const store = () => {
    const kept = unsavedViews().flatMap((view) => view.kept?.() ?? []);
    if (leaving !== "logout") storeDrafts(author, kept);
  };

  addEventListener("pagehide", store);
  // A browser may unload a hidden page without any further event.
  document.addEventListener("visibilitychange", store);
}

function logOut(access: Access) {
  if (unsavedViews().length && !confirm("Log out and discard unsaved changes?")) return;

  leaving = "logout";
  forgetDrafts();
  endLogin(access.logout);
}

function expandMenu(expanded: boolean) {
  menu.ariaExpanded = String(expanded);
}

function connectionBanner(): HTMLElement {
  const banner = h("div", { class: "offline", role: "alert" });
  onConnection((connected) => {
    if (connected) {
      fill(banner);
      namespaces.refresh();
    } else {
      fill(
        banner,
        h("b", {}, `The server has not responded since ${clock(new Date())}.`),
        " This page may be out of date. Reconnecting …",
      );
    }
  });

  return banner;
}

/** Shows the same page for the new namespace. From a resource of another namespace, it goes to the list. */
function onNamespaceSwitch() {
  const [name = "", namespace] = pathOf(address);
  const elsewhere =
    kindOf(name)?.keys[0] === "namespace" && namespace && scope() && ![scope(), "+"].includes(namespace);
  if (elsewhere) location.hash = href(name === "document" ? "collection" : name);
  else show();
}

function pathOf(hash: string): string[] {
  try {
    const [path = ""] = hash.split("?");
    return path.split("/").slice(1).map(decodeURIComponent);
  } catch {
    return [hash]; // malformed, so no page has this name
  }
}

function userInfo(access: Access): HTMLElement {
  const name = access.person ?? access.author.replace(/^token\//, "");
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
    (hasToken() || !!access.logout) && button("Log out", () => logOut(access), { class: "quiet" }),
  );
}

/** Opens the search on Ctrl+K, and on `/` outside an input. */
function onKeyDown(event: KeyboardEvent) {
  const typing = (event.target as Element).matches?.("input, textarea, select, [contenteditable]");
  const isSlash = event.key === "/" && !typing && !event.ctrlKey && !event.metaKey && !event.altKey;
  const isCtrlK = event.key === "k" && (event.ctrlKey || event.metaKey);

  if (isSlash || isCtrlK) {
    event.preventDefault();
    search();
  }
}

/** Replaces the current view with the one that the address names. */
function show() {
  // A view that can resume is kept as a draft. Any other asks before its changes are lost.
  if (shown?.resume) {
    if (shown.unsaved?.() || isWaiting(address)) drafts.set(address, shown);
  } else if (shown?.unsaved?.() && !confirm("Discard unsaved changes?")) {
    history.replaceState(null, "", address);
    return;
  }

  shown?.close?.();

  address = location.hash;
  const path = pathOf(address);
  const draft = drafts.get(address);
  drafts.delete(address);
  shown = draft ?? open(path);

  fill(main, shown.element);
  draft?.resume?.();
  main.scrollTop = 0;
  expandMenu(false);
  announce(shown);
  listDrafts();

  const current = path[0] === "document" ? "collection" : path[0] || "overview";
  for (const anchor of nav.querySelectorAll("a")) {
    if (anchor.hash === href(current)) anchor.setAttribute("aria-current", "page");
    else anchor.removeAttribute("aria-current");
  }

  nav.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest" });
}

function titleOf(view: View): string {
  return `${view.title} · DGate`;
}

function announce(view: View) {
  document.title = titleOf(view);
  namespaces.refresh();
}

function listDrafts() {
  for (const [hash, view] of drafts) {
    if (!view.unsaved?.() && !isWaiting(hash)) drafts.delete(hash);
  }

  const links = [...drafts].map(([hash, view]) =>
    h("li", {}, h("a", { href: hash, title: "Unsaved draft" }, view.title)),
  );

  fill(
    draftList,
    ...(links.length
      ? [h("p", { class: "group" }, "Unsaved"), h("ul", { "aria-label": "Unsaved drafts" }, ...links)]
      : []),
  );
}

function open([name = "overview", ...rest]: string[], kept?: Kept): View {
  const view = Object.hasOwn(views, name || "overview") && views[name || "overview"];
  if (view) return view.open(rest);

  const kind = kindOf(name);
  if (!kind)
    return {
      title: "Not found",
      element: h("div", { class: "view" }, head("Not found"), empty("There is no such page.")),
    };

  const isList = rest.length < kind.keys.length && rest[0] !== "+";
  return isList ? resources(kind, rest) : resource(kind, rest, kept);
}
