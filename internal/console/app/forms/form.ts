import type { FieldError } from "../shared/api.ts";
import { fill, h } from "../shared/dom.ts";
import type { Field, Kind, Resource } from "../shared/registry.ts";
import { list } from "../shared/store.ts";
import { control, type Control, Unreadable } from "./fields.ts";
import { policyList, row } from "./policies.ts";
import { written } from "./values.ts";

/** A form for a resource of any kind, made of what the registry says of its fields. */
export class Form {
  readonly element: HTMLFormElement;
  private readonly controls: [Field, Control][];
  private readonly helps = new Map<Element, Node[]>();

  /** `stored` tells that the resource exists, so that what names it is fixed. */
  constructor(kind: Kind, resource: Resource, stored: boolean, changed: () => void) {
    const given = written(kind, resource);
    this.controls = kind.fields.map((field) => [
      field,
      field.name === "use"
        ? policyList("use", resource.use, changed)
        : control(field, field.name, resource[field.name], changed, () => this.value()),
    ]);
    const rows = new Map(
      this.controls.map(([field, { element }]) => {
        if (stored && kind.keys.includes(field.name)) element.setAttribute("readonly", "");
        return [field, fieldRow(field, element)];
      }),
    );
    const first = (f: Field) => f.required || f.name in given || f.refers || ["methods", "use"].includes(f.name);
    const rest = kind.fields.filter((f) => !first(f));
    this.element = h(
      "form",
      { class: "form", on: { submit: (e) => e.preventDefault() } },
      ...kind.fields.filter(first).map((f) => rows.get(f)),
      rest.length > 0 &&
        h(
          "details",
          { class: "more" },
          h("summary", {}, `More: ${rest.map((f) => f.name).join(", ")}`),
          ...rest.map((f) => rows.get(f)),
        ),
      ...suggestions(kind),
    );
  }

  /** What the form says, for the API. What cannot be read is marked, and thrown. */
  value(): Resource {
    const resource: Resource = {};
    for (const [field, control] of this.controls) {
      const value = control.value();
      if (value !== undefined) resource[field.name] = value;
    }
    return resource;
  }

  /** Makes what fields show beside the form. */
  beside(): HTMLElement[] {
    return this.controls.flatMap(([, control]) => control.beside?.() ?? []);
  }

  /** Lets people only read. */
  lock() {
    this.element.classList.add("locked");
    for (const control of this.element.elements) control.setAttribute("disabled", "");
  }

  /** Shows mistakes at their fields, in place of the help, and returns those that have no field here. */
  show(mistakes: FieldError[]): FieldError[] {
    for (const [help, before] of this.helps) help.replaceChildren(...before);
    this.helps.clear();
    for (const marked of this.element.querySelectorAll("[aria-invalid]"))
      marked.removeAttribute("aria-invalid");
    let rest = mistakes;
    for (const [field, control] of this.controls) {
      if (!control.show) continue;
      control.show(rest.filter((m) => m.field === field.name));
      rest = rest.filter((m) => m.field !== field.name);
    }
    return rest.filter((mistake) => !this.mark(mistake));
  }

  private mark(mistake: FieldError): boolean {
    const place = this.find(mistake.field);
    const help = place?.closest(".field")?.querySelector(".help");
    if (!place || !help) return false;
    place.setAttribute("aria-invalid", "true");
    if (!this.helps.has(help)) {
      this.helps.set(help, [...help.childNodes]);
      fill(help);
    }
    help.append(h("span", { class: "bad" }, `${mistake.field.split(".").at(-1)} ${mistake.problem}`), " ");
    for (let outer = place.closest("details"); outer; outer = outer.parentElement!.closest("details"))
      outer.open = true;
    return true;
  }

  /** The smallest part of the form that has a path such as `use[0].cors.origins[1]`. */
  private find(path: string): Element | undefined {
    const wanted = path.replaceAll(/\["([^"]*)"\]/g, ".$1");
    let best: Element | undefined,
      length = 0;
    for (const element of this.element.querySelectorAll("[data-at]")) {
      const at = placeOf(element);
      if (at.length > length && wanted.startsWith(at) && /^$|^[.[]/.test(wanted.slice(at.length)))
        [best, length] = [element, at.length];
    }
    return best;
  }
}

/** Whether an error says where in a form something cannot be read. */
export function mistakeOf(error: unknown): FieldError | undefined {
  return error instanceof Unreadable ? { field: error.at, problem: error.message } : undefined;
}

function placeOf(element: Element): string {
  const outer = element.parentElement?.closest("[data-at]");
  return (outer ? placeOf(outer) + "." : "") + element.getAttribute("data-at");
}

function fieldRow(field: Field, element: HTMLElement): HTMLElement {
  const made = row(field.name, field.help, element, field.required);
  if (field.name === "use" || field.type === "strings" || field.type === "bytes") {
    // several controls: their own labels name them
    const group = h(
      "div",
      { class: "field", role: "group", "aria-label": field.name },
      h(
        "div",
        { class: "label" },
        h("span", { class: field.required ? "name required" : "name" }, field.name),
        element,
      ),
      made.lastChild,
    );
    return group;
  }
  return made;
}

/** The names that can be chosen in fields that refer to other resources. */
function suggestions(kind: Kind): HTMLElement[] {
  const names = new Set(kind.fields.map((f) => f.refers).filter((name) => name !== undefined));
  if (kind.fields.some((f) => f.name === "use")) names.add("module");
  return [...names].map((name) => {
    const element = h("datalist", { id: `names-${name}` });
    list(name).then(
      (all) => fill(element, ...[...new Set(all.map((r) => r.name))].map((value) => h("option", { value }))),
      () => undefined,
    ); // it is only a help
    return element;
  });
}
