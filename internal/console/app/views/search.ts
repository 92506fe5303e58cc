import { listed } from "../shared/access.ts";
import { h, href } from "../shared/dom.ts";
import { isRequestId } from "../shared/filter.ts";
import { fail } from "../shared/notice.ts";
import { type Field, type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { everything } from "../shared/store.ts";
import { servicesOf } from "../shared/use.ts";

interface SearchEntry {
  path: string[];
  name: string;
  what: string;
  text: string;
}

/** Opens the dialog that finds pages, requests by ID, and resources by text fields that are not secret or large. */
export function search() {
  if (document.querySelector("dialog[open]")) return;

  let all = pages();
  let found: SearchEntry[] = [];

  const rows = new Rows<SearchEntry>({
    label: "Results",
    height: 32,
    row: (entry) =>
      h(
        "div",
        { class: "found" },
        h("span", {}, entry.name),
        h("span", { class: "muted" }, entry.what),
        h("span", { class: "muted path" }, entry.text),
      ),
    open: (entry) => {
      dialog.close();
      location.hash = href(...entry.path);
    },
  });

  const input = h("input", {
    type: "search",
    "aria-label": "Search",
    placeholder: "Name, path, host, upstream …",
    autofocus: true,
    on: {
      input: () => applyFilter(),
      keydown: (event) => {
        if (["ArrowDown", "ArrowUp", "Enter"].includes(event.key)) {
          event.preventDefault();
          rows.press(event.key);
        }
      },
    },
  });

  const dialog = h(
    "dialog",
    {
      class: "search",
      "aria-label": "Search",
      on: {
        close: () => {
          rows.close();
          dialog.remove();
        },
        click: (event) => {
          if (event.target === dialog) dialog.close();
        },
      },
    },
    input,
    rows.element,
  );

  const applyFilter = () => {
    const words = input.value.toLowerCase().split(/\s+/);
    const contains = ({ name, what, text }: SearchEntry, word: string) =>
      name.toLowerCase().includes(word) || what.includes(word) || text.toLowerCase().includes(word);

    const isPrefixMatch = (entry: SearchEntry) => entry.name.toLowerCase().startsWith(words[0]!);
    found = all.filter((entry) => words.every((word) => contains(entry, word)));
    found.sort((a, b) => Number(isPrefixMatch(b)) - Number(isPrefixMatch(a)));

    const id = input.value.trim();
    if (isRequestId(id)) found.push({ path: ["live", id], name: id, what: "request", text: "" });

    rows.setList(found);
    rows.select(found[0]);
  };

  document.body.append(dialog);
  dialog.showModal();
  applyFilter();

  for (const { kind, resources } of everything()) {
    resources.then((loaded) => {
      all = all.concat(loaded.map((resource) => describe(kind, resource)));
      applyFilter();
    }, fail);
  }
}

function pages(): SearchEntry[] {
  return [
    ["overview", "Overview"],
    ["live", "Live"],
    ["history", "History"],
    ["candidate", "Rollouts"],
    ["cluster", "Cluster"],
    ...listed().map((kind) => [kind.name, title(kind.plural)]),
  ].map(([path, name]) => ({ path: [path!], name: name!, what: "page", text: "" }));
}

function describe(kind: Kind, resource: Resource): SearchEntry {
  const isText = (field: Field) => field.type === "strings" || field.type === "string";
  const searchable = kind.fields.filter(
    (field) => !field.quiet && !kind.keys.includes(field.name) && isText(field) && !field.default,
  );

  const values = searchable.map((field) => resource[field.name]);
  if (resource.split) values.push(servicesOf(resource));

  const text = values
    .map((value) => [value].flat().filter(Boolean).join(" "))
    .filter(Boolean)
    .join(" · ");

  return {
    path: [kind.name, ...keyOf(kind, resource)],
    name: nameOf(kind, resource),
    what: resource.namespace ? `${kind.name} in ${resource.namespace}` : kind.name,
    text,
  };
}
