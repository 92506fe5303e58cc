import { button, fill, h, href } from "../shared/dom.ts";
import type { Field, Kind, Resource } from "../shared/registry.ts";
import { list } from "../shared/store.ts";

/** The input that waits for a new resource. `from` is the address of its page, and `to` that of the new one's form. */
let waiting: { input: HTMLInputElement; from: string; to: string } | undefined;

/** A button that opens the form for a new resource. Creating it leads back here, with its name in `input()`. */
export function createButton(
  kind: string,
  input: () => HTMLInputElement,
  namespace: () => string,
): HTMLElement {
  const open = async () => {
    const field = input();
    const name = field.value.trim();
    const existing = await list(kind, namespace()).catch(() => []);
    const taken = existing.some((resource) => resource.name === name);

    waiting = {
      input: field,
      from: location.hash,
      to: href(kind, "+", namespace(), ...(name && !taken ? [`name=${name}`] : [])),
    };

    location.hash = waiting.to;
  };
  return button(`New ${kind}`, () => void open(), { class: "link add" });
}

/** Whether the page at an address must be kept, because it waits for a new resource. */
export function isWaiting(address: string): boolean {
  return waiting?.from === address && waiting.to === location.hash;
}

/** Returns to the form that asked for a new resource, and reports whether there is one. */
export function finishCreating(created: Resource): boolean {
  if (waiting?.to !== location.hash) return false;
  waiting.input.value = String(created.name);
  waiting.input.dispatchEvent(new Event("input"));
  location.hash = waiting.from;
  waiting = undefined;
  return true;
}

/** Suggests the names in the form's namespace whenever a field that refers to other resources gets the focus. */
export function suggestNames(form: HTMLFormElement, kind: Kind, namespace: () => string) {
  const kindsReferredBy = (field: Field) =>
    field.name === "use" ? ["module", "secret", "service"] : (field.refers ?? []);
  const referred = new Set(kind.fields.flatMap(kindsReferredBy));

  for (const other of referred) {
    const names = h("datalist", { id: `names-${other}` });
    form.append(names);

    form.addEventListener("focusin", async (event) => {
      if ((event.target as HTMLInputElement).list !== names) return;
      const all = await list(other, namespace()).catch(() => []); // only suggestions are lost
      fill(names, ...all.map(({ name }) => h("option", { value: name })));
    });
  }
}
