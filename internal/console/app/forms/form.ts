import type { FieldError } from "../shared/api.ts";
import { fill, h } from "../shared/dom.ts";
import { type Field, type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { credentialForm } from "./credential.ts";
import { locate, placeOf } from "./errors.ts";
import { type Control, plainControl, Unreadable } from "./fields.ts";
import { limitsForm } from "./limits.ts";
import { editsOnto } from "./merge.ts";
import { methodPicker } from "./methods.ts";
import { reveal } from "./optional.ts";
import { optionControl } from "./options.ts";
import { policyList } from "./policies.ts";
import { proxyForm } from "./proxy.ts";
import { createButton, suggestNames } from "./references.ts";
import { row } from "./row.ts";
import { sourceEditor } from "./source.ts";
import { readable, written } from "./values.ts";

/** Optional fields that a form shows even while they are empty. The others are under "More". */
const prominent: Record<string, string[]> = {
  namespace: ["denyByDefault", "preserveHost", "errors", "use"],
  service: ["requestTimeout", "totalTimeout", "identityHeaders", "use", "proxy"],
  route: ["hosts", "methods", "public", "use"],
  collection: ["schema", "visibility"],
  document: ["expiresAt"],
  consumer: ["plan", "suspended"],
  key: ["expiresAt"],
  token: ["namespaces", "expiresAt"],
};

/** What was typed into an input, and its place in the form. */
export interface InputText {
  place: string;
  text: string;
}

/** A form for a resource of any kind, built from the registry's description of its fields. */
export class Form {
  readonly element: HTMLFormElement;
  private readonly controls: [Field, Control][];
  /** The last value of each field that could be read. */
  private readonly lastRead: Resource = {};
  /** The original content of each help text that an error has replaced. */
  private readonly replacedHelp = new Map<Element, Node[]>();

  /** `stored` is set if the resource exists. Its key fields cannot change then, and are not shown. */
  constructor(kind: Kind, resource: Resource, stored: boolean, changed: () => void) {
    const given = written(kind, resource);
    this.controls = kind.fields.map((field) => {
      const value = (field.toggle ? given : resource)[field.name];
      const control = controlOf(field, value, changed, () => this.value());
      const edited = editsOnto(readable(field, value), control.value);
      const read = () => {
        this.lastRead[field.name] = edited();
        return this.lastRead[field.name];
      };
      return [field, { ...control, value: read }];
    });

    const namespace = () => String(this.valueAt("namespace") ?? resource.name ?? "default");
    const isKey = (field: Field) => kind.keys.includes(field.name);

    // Key fields come first, and `proxy` last.
    const rank = (field: Field) => {
      if (isKey(field)) return 0;
      return field.name === "proxy" ? 2 : 1;
    };

    const isHidden = (field: Field) => stored && isKey(field);
    const shown = this.controls.filter(([field]) => !isHidden(field)).sort(([a], [b]) => rank(a) - rank(b));

    // A route's field `modules` is the original DGate's way to run a module. New routes list theirs in `use`.
    const isUsual = (field: Field) =>
      (field.refers && field.name !== "modules") || prominent[kind.name]?.includes(field.name);

    const isProminent = (field: Field) => field.required || field.name in given || isUsual(field);
    const fieldRow = ([field, control]: [Field, Control]) => {
      const input = () => (control.element.lastElementChild ?? control.element) as HTMLInputElement;
      const action = field.refers && !isKey(field) && createButton(field.refers, input, namespace);
      return row(field, control, action);
    };

    const rest = shown.filter(([field]) => !isProminent(field));
    this.element = h(
      "form",
      { class: "form", on: { submit: (event) => event.preventDefault() } },
      ...shown.filter(([field]) => isProminent(field)).map(fieldRow),
      rest.length > 0 &&
        h(
          "details",
          { class: "section more" },
          h("summary", {}, "More ", h("span", { class: "muted" }, rest.map(([field]) => labelOf(field)).join(", "))),
          ...rest.map(fieldRow),
        ),
    );

    suggestNames(this.element, kind, namespace);
  }

  /** Puts the cursor into the first empty field. */
  focus() {
    if (this.element.contains(document.activeElement)) return;
    [...this.element.querySelectorAll<HTMLInputElement>("input, textarea")]
      .find((input) => !input.value)
      ?.focus();
  }

  /** Returns the resource for the API. It throws an `Unreadable` if an input cannot be parsed. */
  value(): Resource {
    const resource: Resource = {};
    for (const [field, control] of this.controls) {
      const value = control.value();
      if (value !== undefined) resource[field.name] = value;
    }
    return resource;
  }

  /** Like `value`, but a field with an unreadable input gives its last value, and that input. */
  lastReadable(): { value: Resource; unreadable: Map<string, Element> } {
    const unreadable = new Map<string, Element>();
    for (const [field, control] of this.controls) {
      try {
        control.value();
      } catch (error) {
        if (!(error instanceof Unreadable)) throw error;
        unreadable.set(field.name, error.input);
      }
    }
    return { value: { ...this.lastRead }, unreadable };
  }

  /** Restores what the user had typed into a textarea, and shows it. */
  retype({ place, text }: InputText) {
    const input = [...this.element.querySelectorAll("textarea")].find((area) => placeOf(area) === place);
    if (!input) return;
    input.value = text;
    reveal(input);
  }

  /** The value of one field. */
  valueAt(name: string): unknown {
    return this.controls.find(([field]) => field.name === name)?.[1].value();
  }

  /** Creates the panels that fields show beside the form. */
  beside(): HTMLElement[] {
    return this.controls.flatMap(([, control]) => control.beside?.() ?? []);
  }

  /** Makes the form read-only. */
  lock() {
    this.element.classList.add("locked");
    for (const control of this.element.elements)
      control.setAttribute(control.matches("textarea, input:not([type])") ? "readonly" : "disabled", "");
  }

  /** Shows errors at their fields, in place of the help, and returns those that match no field. */
  show(mistakes: FieldError[]): FieldError[] {
    for (const [help, before] of this.replacedHelp) help.replaceChildren(...before);
    this.replacedHelp.clear();
    for (const marked of this.element.querySelectorAll("[aria-invalid]"))
      marked.removeAttribute("aria-invalid");

    let rest = mistakes;
    for (const [field, control] of this.controls) {
      if (!control.show) continue;
      control.show(rest.filter((mistake) => mistake.field === field.name));
      rest = rest.filter((mistake) => mistake.field !== field.name);
    }

    return rest.filter((mistake) => !this.mark(mistake));
  }

  /** Puts the cursor into the first input with an error. */
  focusError() {
    const place = this.element.querySelector<HTMLElement>("[aria-invalid=true]");
    if (!place) return;
    reveal(place);
    place.scrollIntoView({ block: "center" });
    (place.querySelector<HTMLElement>("summary, input") ?? place).focus();
  }

  private mark(error: FieldError): boolean {
    const { place, text } = locate(this.element, error) ?? {};
    const help = place?.closest(".field, .policies > li")?.querySelector(":scope > :is(.below, details) > .help");
    if (!place || !help) return false;

    place.setAttribute("aria-invalid", "true");
    if (!this.replacedHelp.has(help)) {
      this.replacedHelp.set(help, [...help.childNodes]);
      fill(help);
    }

    help.append(h("span", { class: "bad" }, text), " ");
    reveal(help);
    return true;
  }
}

/** Converts an `Unreadable` into an error of its field. Other errors give undefined. */
export function mistakeOf(error: unknown): FieldError | undefined {
  return error instanceof Unreadable ? { field: placeOf(error.input), problem: error.message } : undefined;
}

/** Creates the control of a field. `resource` returns the form's current value. */
function controlOf(field: Field, value: unknown, changed: () => void, resource: () => Resource): Control {
  if (field.name === "use") return policyList(field.name, value, changed);
  if (field.name === "methods") return methodPicker(field.name, (value ?? []) as string[], changed);
  if (field.name === "credential") return credentialForm(field.name, value, changed);

  if (field.name === "identityHeaders")
    return optionControl({ ...field, type: "object of JSON" }, field.name, value, changed);
  if (field.name === "limits") return limitsForm(field.name, value, changed);
  if (field.name === "proxy") return proxyForm(field, value, changed);
  if (field.type === "bytes") return sourceEditor(field.name, value as string | undefined, changed, resource);
  return plainControl(field, field.name, value, changed);
}
