import { type Child, h } from "../shared/dom.ts";
import { isObject } from "../shared/json.ts";
import { type Field, kindOf, labelOf, pathOf, type Resource } from "../shared/registry.ts";
import { readable, same } from "./values.ts";
import { flow } from "./yaml.ts";

/** A changed field. Large and secret ones have neither `old` nor `new`; code has `lines`, a unified diff. */
interface Difference {
  field: string;
  old?: unknown;
  new?: unknown;
  lines?: string;
}

/** What a change does to a resource. */
export interface Result {
  kind: string;
  key: Record<string, string>;
  action: "created" | "changed" | "unchanged" | "deleted";
  fields?: Difference[];
  notes?: string[];
}

/** The differences of a change, field by field. */
export function differences(result: Result, { unsaved = false } = {}): HTMLElement {
  if (result.action === "unchanged") return h("p", { class: "muted" }, "Nothing has changed yet.");

  if (!result.fields?.length) {
    const name = pathOf(result.kind, result.key).join("/");
    return h("p", {}, unsaved && "When you save, ", `${result.kind} ${name} is ${result.action}.`);
  }

  const placeholder = { created: "added", changed: "changed", deleted: "removed" }[result.action];

  return h(
    "dl",
    { class: "difference" },
    ...result.fields.flatMap((difference) => {
      const name = difference.field.split(/[.[]/, 1)[0]!;
      const field = fieldOf(result, name);
      const shown = difference.lines
        ? renderDiff(difference.lines)
        : renderValues(field, difference.old, difference.new);

      const fallbackLabel = name === "project" ? "Project" : name;
      const label = field ? labelOf(field) : fallbackLabel;
      const innerPath = difference.field.slice(name.length).replace(/^\./, "");

      return [
        h("dt", {}, label, " ", h("code", {}, innerPath)),
        shown.length ? h("dd", {}, ...shown) : h("dd", { class: "muted" }, placeholder),
      ];
    }),
  );
}

/** Adds the differences within JSON fields, which the server omits because they can be large. */
export function withDetails(result: Result, before: Resource, after: Resource): Result {
  const fields = (result.fields ?? []).flatMap((difference) => {
    const hasValues = "old" in difference || "new" in difference;
    const omitted = fieldOf(result, difference.field)?.type === "json" && !hasValues;
    const found = omitted ? memberDifferences(difference.field, before[difference.field], after[difference.field]) : [];
    return found.length ? found : [difference];
  });

  return { ...result, fields };
}

/** Compares two JSON values, and descends into objects so that only the members that differ are listed. */
function memberDifferences(path: string, before: unknown, after: unknown): Difference[] {
  if (same(before, after)) return [];
  const old = before === undefined ? {} : before;
  const now = after === undefined ? {} : after;
  if (!isObject(old) || !isObject(now)) return [{ field: path, old: before, new: after }];
  return Object.keys({ ...old, ...now }).flatMap((name) => memberDifferences(`${path}.${name}`, old[name], now[name]));
}

function fieldOf(result: Result, name: string): Field | undefined {
  return kindOf(result.kind)?.fields.find((field) => field.name === name);
}

/** Renders a unified diff. */
function renderDiff(lines: string): Child[] {
  return lines
    .replace(/\n$/, "")
    .split("\n")
    .filter((line) => !line.startsWith("\\")) // "No newline at end of file"
    .map((line) => {
      if (line[0] === "-" || line[0] === "+") return h(line[0] === "-" ? "del" : "ins", {}, line.slice(1));
      if (line[0] === " ") return h("span", { class: "context" }, line.slice(1) || " ");
      return h("span", { class: "hunk" }, line.replace(/^@@ \S+ \+(\d+).*/, "Line $1"));
    });
}

/** Renders the old and the new value. Of two lists, it leaves out the entries that both have. */
function renderValues(field: Field | undefined, before: unknown, after: unknown): Child[] {
  let old = texts(readable(field, before));
  let now = texts(readable(field, after));

  if (Array.isArray(before) && Array.isArray(after)) {
    const oldSet = new Set(old);
    const newSet = new Set(now);
    const removed = old.filter((text) => !newSet.has(text));
    const added = now.filter((text) => !oldSet.has(text));

    if (removed.length || added.length) {
      old = removed;
      now = added;
    }
  }

  return [...old.map((text) => h("del", {}, text)), ...now.map((text) => h("ins", {}, text))];
}

function texts(value: unknown): string[] {
  if (value === undefined || value === null || value === "") return [];
  return [value].flat().map((item) => (typeof item === "string" ? item : flow(item)));
}
