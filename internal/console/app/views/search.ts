import { listed } from "../shared/access.ts";
import { h, href } from "../shared/dom.ts";
import { fail } from "../shared/notice.ts";
import { type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { everything } from "../shared/store.ts";

interface Found {
  path: string[];
  name: string;
  what: string;
  text: string;
}

/** Search finds views and resources by all that they say, but for what is secret or large. */
export function search() {
  if (document.querySelector("dialog[open]")) return;
  let all = places(),
    found: Found[] = [];
  const rows = new Rows<Found>({
    label: "Results",
    height: 32,
    row: (f) =>
      h(
        "div",
        { class: "found" },
        h("span", {}, f.name),
        h("span", { class: "muted" }, f.what),
        h("span", { class: "muted path" }, f.text),
      ),
    open: (f) => {
      dialog.close();
      location.hash = href(...f.path);
    },
  });
  const input = h("input", {
    type: "search",
    "aria-label": "Search",
    placeholder: "Name, path, host, upstream …",
    autofocus: true,
    on: {
      input: () => again(),
      keydown: (e) => {
        if (["ArrowDown", "ArrowUp", "Enter"].includes(e.key)) {
          e.preventDefault();
          rows.press(e.key);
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
        click: (e) => {
          if (e.target === dialog) dialog.close();
        },
      },
    },
    input,
    rows.element,
  );
  const again = () => {
    const words = input.value.toLowerCase().split(/\s+/);
    found = all.filter((f) =>
      words.every(
        (w) => f.name.toLowerCase().includes(w) || f.what.includes(w) || f.text.toLowerCase().includes(w),
      ),
    );
    found.sort(
      (a, b) =>
        Number(b.name.toLowerCase().startsWith(words[0]!)) -
        Number(a.name.toLowerCase().startsWith(words[0]!)),
    );
    rows.setList(found);
    rows.select(found[0]);
  };
  document.body.append(dialog);
  dialog.showModal();
  again();
  for (const { kind, resources } of everything()) {
    resources.then((found) => {
      all = all.concat(found.map((r) => describe(kind, r)));
      again();
    }, fail);
  }
}

function places(): Found[] {
  return [
    ["overview", "Overview"],
    ["live", "Live"],
    ["history", "History"],
    ["candidate", "Candidate"],
    ["cluster", "Cluster"],
    ...listed().map((k) => [k.name, title(k.plural)]),
  ].map(([path, name]) => ({ path: [path!], name: name!, what: "page", text: "" }));
}

function describe(kind: Kind, resource: Resource): Found {
  const said = kind.fields.filter(
    (f) =>
      !f.quiet && !kind.keys.includes(f.name) && (f.type === "strings" || f.type === "string") && !f.default,
  );
  const text = said
    .map((f) => [resource[f.name]].flat().filter(Boolean).join(" "))
    .filter(Boolean)
    .join(" · ");
  return {
    path: [kind.name, ...keyOf(kind, resource)],
    name: nameOf(kind, resource),
    what: resource.namespace ? `${kind.name} in ${resource.namespace}` : kind.name,
    text,
  };
}
