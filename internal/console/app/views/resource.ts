import { home } from "../shared/access.ts";
import { api, exactData } from "../shared/api.ts";
import { fill, h } from "../shared/dom.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { empty, head, type View } from "../shared/view.ts";
import { Editor } from "./editor.ts";

/** Resource shows one, and changes it; a path that begins with + makes a new one. */
export function resource(kind: Kind, path: string[]): View {
  const name = path.at(-1)!;
  const element = h("div", { class: "view" }, head(name));
  let editor: Editor | undefined;
  const edit = (stored: Resource) => {
    editor?.close();
    editor = new Editor(kind, stored, edit);
    fill(element, ...editor.parts);
  };
  const view = { element, unsaved: () => editor?.unsaved() ?? false, close: () => editor?.close() };
  if (path[0] === "+") {
    const [namespace = home(), collection] = path.slice(1);
    edit({ ...(kind.keys.length > 1 && { namespace }), ...(collection && { collection }) });
    return { ...view, title: `New ${kind.name}` };
  }
  exactData<Resource>(api(kind.name, ...path)).then(edit, (e: Error) => fill(element, head(name), empty(e.message)));
  return { ...view, title: name };
}
