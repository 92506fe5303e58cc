import { button, h } from "../shared/dom.ts";
import { orderedObject, parse } from "../shared/json.ts";
import { area } from "./area.ts";
import { type Control, readInt, readJSON, Unreadable } from "./fields.ts";
import { scalar } from "./values.ts";

/** How the values of a map are shown and read. */
interface Codec {
  hint: string;
  write(value: unknown): string;
  read(text: string, input: Element): unknown;
}

/** Whether a text is meant as JSON: an object, a list, a quoted string, a number, a boolean or null. */
function isJSON(text: string): boolean {
  try {
    parse(text);
    return true;
  } catch {
    return /^["[{]/.test(text);
  }
}

const codecs: Record<string, Codec> = {
  string: { hint: "Value", write: scalar, read: (text) => text },
  integer: { hint: "Number", write: scalar, read: readInt },
  "integer or unlimited": {
    hint: "Number",
    write: scalar,
    read: (text, input) => (text === "unlimited" ? text : readInt(text, input)),
  },
  JSON: {
    hint: "Text or JSON",
    write(value) {
      const isPlainText = typeof value === "string" && value && value === value.trim() && !isJSON(value);
      return isPlainText ? value : JSON.stringify(value);
    },
    read: (text, input) => (isJSON(text) ? readJSON(text, input) : text),
  },
};

interface Options {
  label: string;
  /** The type of the values, as the registry names it. */
  type: string;
  /** The placeholders of a name and a value. */
  hints?: [string, string];
}

/** An object as rows of names and values. The last row is always empty, for the next entry. */
export function mapRows(at: string, stored: object, changed: () => void, { label, type, hints }: Options): Control {
  const codec = codecs[type] ?? codecs.JSON!;
  const [nameHint, valueHint] = hints ?? ["Name", codec.hint];
  const element = h("div", { class: "map" });
  const rows: ReturnType<typeof entryRow>[] = [];

  const renumber = () =>
    rows.forEach(({ name, value, remove }, i) => {
      name.dataset.at = `${at}[${i}]`;
      value.dataset.subject = name.value.trim();
      value.dataset.at = `${at}.${name.value.trim()}`;
      name.ariaLabel = `${label}: name ${i + 1}`;
      value.ariaLabel = `${label}: value ${i + 1}`;
      remove.ariaLabel = `${label}: remove row ${i + 1}`;
    });

  const edited = () => {
    if (rows.at(-1)!.name.value || rows.at(-1)!.value.value) add();
    renumber();
    changed();
  };

  const add = (entry?: [string, unknown]) => {
    const row = entryRow(entry, codec, edited, () => {
      const i = rows.indexOf(row);
      rows.splice(i, 1);
      row.element.remove();
      rows[i]!.name.focus();
      edited();
    });

    row.name.placeholder = nameHint;
    row.value.placeholder = valueHint;
    rows.push(row);
    element.append(row.element);
  };

  for (const entry of [...Object.entries(stored), undefined]) add(entry);
  renumber();

  return {
    element,
    group: true,
    value() {
      const entries = new Map<string, unknown>();
      for (const row of rows) {
        const entry = row.read();
        if (!entry) continue;
        if (entries.has(entry[0])) throw new Unreadable(row.name, `cannot have ${entry[0]} twice`);
        entries.set(...entry);
      }

      return entries.size ? orderedObject([...entries]) : undefined;
    },
  };
}

function entryRow(stored: [string, unknown] | undefined, codec: Codec, edited: () => void, removed: () => void) {
  const input = (value: string) =>
    h("input", { value, spellcheck: "false", autocomplete: "off", on: { input: edited } });
  const text = stored ? codec.write(stored[1]) : "";
  const name = input(stored?.[0] ?? "");
  const value = codec === codecs.JSON || text.includes("\n") ? area("", text, edited, 1) : input(text);
  const remove = button("×", removed, { class: "quiet", title: "Remove" });
  const initial = { name: name.value, value: value.value };

  // An unedited name or value keeps its type and its whitespace.
  const read = (): [string, unknown] | undefined => {
    const keptName = stored && name.value === initial.name;
    const keptValue = stored && value.value === initial.value;
    if (keptName && keptValue) return stored;

    const key = keptName ? stored[0] : name.value.trim();
    const typed = value.value.trim();
    if (!key && !typed) return undefined;
    if (!key) throw new Unreadable(name, "must have a name in each row");
    if (keptValue) return [key, stored[1]];
    if (!typed && codec !== codecs.string) throw new Unreadable(value, "needs a value");
    return [key, codec.read(typed, value)];
  };

  return { element: h("div", {}, name, value, remove), name, value, remove, read };
}
