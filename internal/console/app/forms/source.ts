import { Code } from "../editor/code.ts";
import { Completion } from "../editor/completion.ts";
import { Mistakes } from "../editor/mistakes.ts";
import { Trial } from "../editor/trial.ts";
import { button, h } from "../shared/dom.ts";
import type { Resource } from "../shared/registry.ts";
import { type Bundle, readBundle } from "./bundle.ts";
import type { Control } from "./fields.ts";
import { decodeText, encodeText } from "./values.ts";

/** The editor for a module's source code. `module` returns the form's current value. */
export function sourceEditor(
  at: string,
  base64: string | undefined,
  changed: () => void,
  module: () => Resource,
): Control {
  const text = base64 ? decodeText(base64) : "";
  const bundle = readBundle(text);
  const code = new Code(at, bundle?.source?.text ?? bundle?.script ?? text, changed);
  code.area.readOnly = bundle?.source !== undefined;

  const mistakes = new Mistakes(code);
  const shortcuts = h(
    "p",
    { class: "keys help", id: "keys" },
    "Ctrl+S saves, Ctrl+Enter runs the test request. Tab indents; Esc, then Tab leaves the editor.",
  );

  code.area.setAttribute("aria-describedby", shortcuts.id);
  const completion = new Completion(code, () => Number(module().edition));

  let initial = code.area.value; // differs from the source if that has Windows line endings
  const editBundle = () => {
    code.load(bundle!.script);
    initial = code.area.value;
    code.area.readOnly = false;
    code.area.focus();
  };

  return {
    element: h(
      "div",
      { class: "source" },
      bundle && bundleNote(bundle, editBundle),
      h("div", { class: "code-place" }, code.element, completion.element),
      mistakes.element,
      mistakes.said,
      shortcuts,
    ),
    group: true,
    value: () => (code.area.value === initial ? base64 : encodeText(code.area.value) || undefined),
    beside: () => new Trial(code, module).element,
    show: (found) => mistakes.show(found, String(module().name ?? "")),
  };
}

/** Explains why a bundle's source cannot be edited here: the server has no node_modules to build it with. */
function bundleNote({ source, imports }: Bundle, editBundle: () => void): HTMLElement {
  const names =
    imports.slice(0, 5).join(", ") + (imports.length > 5 ? ` and ${imports.length - 5} more` : "");
  const aboutBundle =
    `This is a generated bundle${names && ` of ${names}`}. The next deployment replaces edits made here.`;

  if (!source) return h("p", { class: "callout" }, aboutBundle, " Deploy it again to see its source.");

  const edit = () => {
    note.replaceChildren(aboutBundle);
    editBundle();
  };

  const note = h(
    "p",
    { class: "callout" },
    h(
      "span",
      {},
      h("b", {}, source.name),
      ` was bundled${names && ` with ${names}`}. To change it, edit the file and deploy it again.`,
    ),
    button("Edit the bundle", edit, { class: "add" }),
  );

  return note;
}
