import type { FieldError } from "../shared/api.ts";
import { h } from "../shared/dom.ts";
import { parse } from "../shared/json.ts";
import { type Field, labelOf } from "../shared/registry.ts";
import { area } from "./area.ts";
import { syntaxError } from "./jsonsyntax.ts";
import { readable, redacted, scalar } from "./values.ts";

/** The control of a field. Its inputs have their path in the resource in `data-at`, so that errors can find them. */
export interface Control {
  element: HTMLElement;
  /** The element holds several inputs, each with its own label. */
  group?: boolean;
  /** The element includes its labels and help. */
  labelled?: boolean;
  /** The syntax of what is typed, shown in a corner of the input. */
  format?: string;
  /** Returns the value for the API, or `undefined` if the control is empty. It throws an `Unreadable` for bad input. */
  value(): unknown;
  /** Shows the field's errors, in place of the form doing so. An empty list clears them. */
  show?(mistakes: FieldError[]): void;
  /** Creates a panel for this field beside the form. Only users who may edit the resource get it. */
  beside?(): HTMLElement;
}

/** The error for an input whose text cannot be parsed. */
export class Unreadable extends Error {
  readonly input: Element;

  constructor(input: Element, problem: string) {
    super(problem);
    this.input = input;
  }
}

export function readInt(text: string, input: Element): unknown {
  if (!/^-?\d+$/.test(text)) throw new Unreadable(input, "must be an integer");
  return parse(String(BigInt(text)));
}

export function readJSON(text: string, input: Element): unknown {
  try {
    return parse(text);
  } catch {
    throw new Unreadable(input, `is not valid JSON: ${syntaxError(text)}`);
  }
}

/** Creates the control for the type of a field. */
export function plainControl(field: Field, at: string, value: unknown, changed: () => void): Control {
  switch (field.type) {
    case "strings":
      return textList(at, (value ?? []) as string[], changed, {
        label: labelOf(field),
        refers: field.refers,
        placeholder: field.default,
      });
    case "bool":
      return field.toggle ? toggle(field, at, value, changed) : flag(at, value === true, changed);
    case "json":
      return json(at, value, changed);
    case "duration":
      return line(at, value ? scalar(readable(field, value)) : "", changed, {
        class: "short",
        placeholder: field.default ?? "such as 5s",
      });
    case "int":
      return int(at, value, changed, field.default);
    case "ints":
      return intList(at, (value ?? []) as number[], changed);
    case "time":
      return line(at, (value as string) ?? "", changed, { placeholder: "such as 2030-12-31T18:00:00Z" });
  }

  const text = (value as string | undefined) ?? "";
  if (field.secret) return secret(at, text, changed);
  if (field.name === "when") return condition(at, text, changed);
  if (field.choices) return select(field, at, text, changed);
  if (field.quiet || text.includes("\n")) return multiline(at, text, changed); // an input would drop the line breaks

  return line(at, text, changed, {
    list: field.refers && `names-${field.refers}`,
    placeholder: field.default,
  });
}

/** A select for yes, no or no value, because a checkbox has only two states. */
function toggle(field: Field, at: string, value: unknown, changed: () => void): Control {
  const yesOrNo = value ? "yes" : "no";
  const chosen = value === undefined ? "" : yesOrNo;
  const list = select({ ...field, choices: ["yes", "no"] }, at, chosen, changed);
  return { element: list.element, value: () => list.value() && list.value() === "yes" };
}

function select(field: Field, at: string, value: string, changed: () => void): Control {
  const options = new Set([field.default ?? "", ...field.choices!, ...(value ? [value] : [])]);
  const element = h(
    "select",
    { "data-at": at, class: "short", on: { change: changed } },
    ...[...options].map((option) =>
      h("option", { value: option, selected: option === value }, option || "–"),
    ),
  );

  return { element, value: () => element.value || undefined };
}

function multiline(at: string, value: string, changed: () => void): Control {
  const element = area(at, value, changed, 3);
  const initial = element.value; // with normalized line breaks
  return { element, value: () => (element.value === initial ? value : element.value) || undefined };
}

/** Reads an input without the spaces around its text. Until it is edited, it gives `stored` exactly. */
function trimmedOnceEdited(input: HTMLInputElement | HTMLTextAreaElement, stored: string): () => string {
  const initial = input.value;
  return () => (input.value === initial ? stored : input.value.trim());
}

/** The input for a condition. It keeps line breaks, also pasted ones, because they end comments. */
export function condition(at: string, value: string, changed: () => void): Control {
  const element = area(at, value, changed, 1);
  element.placeholder = "always; or an expression such as method('POST')";
  const read = trimmedOnceEdited(element, value);
  return { element, value: () => read() || undefined };
}

/** A single-line input. Its value is undefined while it is blank. */
export function line(
  at: string,
  value: string,
  changed: () => void,
  attributes: Record<string, unknown> = {},
): Control {
  const element = h("input", {
    "data-at": at,
    value,
    spellcheck: "false",
    autocomplete: "off",
    on: { input: changed },
    ...attributes,
  });

  const read = trimmedOnceEdited(element, value);
  return { element, value: () => read() || undefined };
}

/** An integer of any size. A number input would round it, and read a typo as an empty field. */
export function int(at: string, value: unknown, changed: () => void, placeholder?: string): Control {
  const text = line(at, scalar(value), changed, { class: "short", placeholder });
  return {
    element: text.element,
    value() {
      const digits = text.value() as string | undefined;
      return digits && readInt(digits, text.element);
    },
  };
}

/** Integers on one line, separated by commas. */
function intList(at: string, values: number[], changed: () => void): Control {
  const text = line(at, values.join(", "), changed, { placeholder: "such as 429, 503" });
  return {
    element: text.element,
    value() {
      const items = (text.value() as string | undefined)?.split(/[\s,]+/).filter(Boolean);
      if (items?.some((item) => !/^\d+$/.test(item)))
        throw new Unreadable(text.element, "must be integers, separated by commas");
      return items?.map(Number);
    },
  };
}

/** A checkbox. It has no value while it is in its default state. */
export function check(at: string, value: boolean, changed: () => void, byDefault = false): Control {
  const element = h("input", { "data-at": at, type: "checkbox", checked: value, on: { change: changed } });
  return { element, value: () => (element.checked === byDefault ? undefined : element.checked) };
}

/** A checkbox whose value is false once the user has cleared it, because omitting `suspended` would keep it. */
function flag(at: string, wasSet: boolean, changed: () => void): Control {
  const box = check(at, wasSet, changed);
  return wasSet ? { ...box, value: () => box.value() ?? false } : box;
}

/** An input for each string. The last is always empty, for the next one, and an emptied input is removed on blur. */
export function textList(
  at: string,
  values: string[],
  changed: () => void,
  { label, refers, placeholder }: { label: string; refers?: string; placeholder?: string },
): Control {
  const element = h("div", { class: "text-list" });
  const inputs = () => [...element.children] as HTMLInputElement[];
  const readers = new WeakMap<Element, () => string>();
  const textOf = (input: Element) => readers.get(input)!();

  const add = (value: string) => {
    const hasLines = value.includes("\n"); // an input would drop the line breaks
    const input = h(hasLines ? "textarea" : "input", {
      spellcheck: "false",
      autocomplete: "off",
      list: refers && `names-${refers}`,
      placeholder: inputs().length ? "Add another" : placeholder,
      on: {
        input: () => {
          if (inputs().at(-1)!.value) add("");
          changed();
        },
        blur: () => {
          if (!input.value && input !== inputs().at(-1)) input.remove();
        },
        keydown: (event) => {
          let next: Element | null = null;
          if (event.key === "Enter" && !hasLines) next = input.nextElementSibling;
          else if (event.key === "Backspace" && !input.value) next = input.previousElementSibling;

          if (next) {
            event.preventDefault();
            (next as HTMLElement).focus();
          }
        },
      },
    });

    input.value = value;
    readers.set(input, trimmedOnceEdited(input, value));
    element.append(input);
    renumber();
  };

  const renumber = () =>
    inputs().forEach((input, i) => {
      input.setAttribute("data-at", `${at}[${i}]`);
      input.setAttribute("aria-label", `${label} ${i + 1}`);
    });

  for (const value of [...values, ""]) add(value);
  return {
    element,
    group: true,
    value() {
      const filled = inputs().filter(textOf);
      filled.forEach((input, i) => input.setAttribute("data-at", `${at}[${i}]`)); // as the server counts them
      return filled.length ? filled.map(textOf) : undefined;
    },
  };
}

/** A textarea for any JSON value. */
export function json(at: string, value: unknown, changed: () => void): Control {
  const text = value === undefined ? "" : JSON.stringify(value, null, 2);
  const element = area(at, text, changed, 3);
  element.className = "json";

  return {
    element,
    format: "JSON",
    value: () => (element.value.trim() ? readJSON(element.value, element) : undefined),
  };
}

/** The input for a secret, which the server never returns. Left empty, it keeps the stored value. */
function secret(at: string, value: string, changed: () => void): Control {
  const stored = value === redacted;
  const element = area(at, stored ? "" : value, changed, 1);
  element.className = "secret"; // a password input would drop the line breaks of a private key
  element.placeholder = stored ? "Stored, and never shown. Type to replace it." : "";
  return { element, value: () => element.value || (stored ? redacted : undefined) };
}
