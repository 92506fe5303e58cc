import { mayWrite, mayWriteKind } from "../shared/access.ts";
import { onReconnect } from "../shared/connection.ts";
import { type Child, fill, h, href, link } from "../shared/dom.ts";
import { count } from "../shared/format.ts";
import { type Kind, keyOf, type Resource, title } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { scope } from "../shared/scope.ts";
import { documents, list, pageSize } from "../shared/store.ts";
import { head, type View } from "../shared/view.ts";
import { type Column, columnsOf } from "./columns.ts";
import { ListStatus } from "./liststatus.ts";

/** Lists the resources of a kind. For documents, the path names the collection. */
export function resources(kind: Kind, path: string[]): View {
  let all: Resource[] = [];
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
    const allText = count(all.length, kind.name, kind.plural);
    fill(total, matching.length === all.length ? allText : `${matching.length.toLocaleString("en")} of ${allText}`);
    const where = scope() && kind.keys.length === 2 ? ` in ${scope()}` : "";
    fill(state, all.length ? !matching.length && "No matches." : `There are no ${kind.plural}${where} yet.`);
    if (!all.length && kind.name === "route" && mayWrite())
      state.append(h("br"), link(["overview", "start"], "Add an upstream or import a file"));
  };

  const search = h("input", {
    type: "search",
    class: "filter",
    placeholder: "Filter",
    "aria-label": "Filter",
    on: { input: applyFilter },
  });

  const load = async () => {
    all = path.length > 1 ? await everyDocument(path) : await list(kind);
    columns = columnsOf(kind, all, status.columns);
    fill(headerRow, all.length > 0 && grid(columns, (column) => column.label, "list-head"));
    applyFilter();
    status.reload();
  };

  const refresh = () => void load().catch((error: Error) => fill(state, error.message));
  const unsubscribe = onReconnect(refresh);
  refresh();
  const create = link([kind.name, "+", ...(kind.keys.length === 3 ? path : [])], `New ${kind.name}`);
  create.className = "button primary";

  const element = h(
    "div",
    { class: "view list" },
    head(path.length > 1 ? `Documents of ${path[1]}` : title(kind.plural), total, mayWriteKind(kind.name) && create),
    h("p", { class: "help" }, kind.help),
    h("div", { class: "filters" }, search, status.element),
    h("div", { class: "live-list" }, headerRow, rows.element, state),
  );

  const close = () => {
    unsubscribe();
    rows.close();
    status.close();
  };

  return { title: title(kind.plural), element, close };
}

/** Loads the documents of a collection page by page, up to 10,000. */
async function everyDocument(path: string[]): Promise<Resource[]> {
  const all: Resource[] = [];
  for (let lastPageLength = pageSize; lastPageLength === pageSize && all.length < 10_000;) {
    const page = await documents(path, all.length);
    all.push(...page);
    lastPageLength = page.length;
  }

  return all;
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
