import { mayWrite, mayWriteKind } from "../shared/access.ts";
import { parameter, setParameter } from "../shared/address.ts";
import { onReconnect } from "../shared/connection.ts";
import { type Child, fill, h, href, link } from "../shared/dom.ts";
import { count } from "../shared/format.ts";
import { type Kind, keyOf, type Resource, title } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { scope } from "../shared/scope.ts";
import { head, type View } from "../shared/view.ts";
import { type Column, columnsOf } from "./columns.ts";
import { addDocuments, type Listing, loadListing } from "./listing.ts";
import { ListStatus } from "./liststatus.ts";

/** Lists the resources of a kind. For documents, the path names the collection. */
export function resources(kind: Kind, path: string[]): View {
  let all: Resource[] = [];
  let complete = true;
  /** The load that is under way, if any. */
  let loading: AbortController | undefined;
  let columns: Column[] = [];
  const state = h("p", { class: "live-state", role: "status" }, "Loading …");
  const headerRow = h("div", { "aria-hidden": "true" });
  const total = h("span", { class: "muted" });
  const row = (resource: Resource) => grid(columns, (column) => column.render?.(resource) ?? column.text(resource));

  const rows: Rows<Resource> = new Rows<Resource>({
    label: title(kind.plural),
    height: 44,
    row: (resource) => {
      status.scrolled();
      return row(resource);
    },
    open: (resource) => {
      location.hash = href(kind.name, ...keyOf(kind, resource));
    },
    // A filter with few matches keeps the end in view, so it searches the whole collection.
    more: () => {
      if (!complete && !loading) void load((signal) => addDocuments(path, all, signal));
    },
  });

  const status = new ListStatus(
    kind,
    () => [...rows.visible.keys()],
    () => {
      for (const [resource, element] of rows.visible) update(element, row(resource));
      if (search.value) applyFilter();
    },
  );

  const applyFilter = () => {
    const words = search.value.toLowerCase().split(/\s+/);
    const matching = all.filter((resource) => {
      const text = [...columns.map((column) => column.text(resource)), resource.tags].join(" ").toLowerCase();
      return words.every((word) => text.includes(word));
    });

    rows.setList(matching);
    const allText = (complete ? "" : "at least ") + count(all.length, kind.name, kind.plural);
    const matchCount = matching.length.toLocaleString("en");
    fill(total, matching.length === all.length ? title(allText) : `${matchCount} of ${allText}`);

    const where = scope() && kind.keys.length === 2 ? ` in ${scope()}` : "";
    const noMatches = complete ? "No matches." : "Searching …";
    fill(state, all.length ? !matching.length && noMatches : `There are no ${kind.plural}${where} yet.`);
    if (!all.length && kind.name === "route" && mayWrite())
      state.append(h("br"), link(["overview", "start"], "Add an upstream or import a file"));
  };

  const search = h("input", {
    type: "search",
    class: "filter",
    placeholder: "Filter",
    "aria-label": "Filter",
    value: parameter("filter"),
    on: {
      input: () => {
        setParameter("filter", search.value);
        applyFilter();
      },
    },
  });

  const load = async (read: (signal: AbortSignal) => Promise<Listing>) => {
    loading?.abort();
    loading = new AbortController();
    const { signal } = loading;

    try {
      const listing = await read(signal);
      if (signal.aborted) return;

      ({ all, complete } = listing);
      loading = undefined;
      columns = columnsOf(kind, all, status.columns);
      for (const [resource, element] of rows.visible) fill(element, ...row(resource).children);
      fill(headerRow, all.length > 0 && grid(columns, (column) => column.label, "list-head"));
      applyFilter();
      status.reload();
    } catch (error) {
      if (signal.aborted) return;
      loading = undefined;
      fill(state, (error as Error).message);
    }
  };

  const refresh = () => void load((signal) => loadListing(kind, path, signal));
  const unsubscribe = onReconnect(refresh);
  refresh();
  const create = link([kind.name, "+", ...(kind.keys.length === 3 ? path : [])], `New ${kind.name}`);
  create.className = "button primary";
  const importLink = kind.name === "route" && h("a", { class: "button", href: href("overview", "start") }, "Import");
  const actions = mayWriteKind(kind.name) ? [importLink, create] : [];

  const element = h(
    "div",
    { class: "view list" },
    head(path.length > 1 ? `Documents of ${path[1]}` : title(kind.plural), total, ...actions),
    h("p", { class: "help" }, kind.help),
    h("div", { class: "filters" }, search, status.element),
    h("div", { class: "live-list" }, headerRow, rows.element, state),
  );

  const close = () => {
    unsubscribe();
    loading?.abort();
    rows.close();
    status.close();
  };

  return { title: title(kind.plural), element, close };
}

/** Replaces only the cells that differ, so that a click or a tooltip on the others is not lost. */
function update(row: HTMLElement, fresh: HTMLElement) {
  [...fresh.children].forEach((cell, i) => {
    if (!cell.isEqualNode(row.children[i]!)) row.children[i]!.replaceWith(cell);
  });
}

/** Lets a long path, URL or name continue on the next line after a separator, and not inside a word. */
function breakable(text: string): Child[] {
  return text.split(/(?<=\w[/._,])(?=[a-z"])/i).flatMap((part, i) => [i > 0 && h("wbr"), part]);
}

function grid(columns: Column[], content: (column: Column) => Child, extraClass = ""): HTMLElement {
  const cells = columns.map((column) => {
    const child = content(column);
    const tooltip = typeof child === "string" && child;
    const cell = h("span", { class: column.numeric && "number", "data-from": column.from, title: tooltip });
    fill(cell, ...(tooltip ? breakable(tooltip) : [child]));
    cell.classList.toggle("subtitle", column.subtitle === true);
    cell.style.flex = `${column.width} 0 ${column.minWidth ?? 0}px`;
    return cell;
  });

  return h("div", { class: `resource-row ${extraClass}` }, ...cells);
}
