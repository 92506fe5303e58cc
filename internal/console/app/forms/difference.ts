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
}

/** The differences of a change, field by field. */
export function differences(result: Result): HTMLElement {
  if (result.action === "unchanged") return h("p", { class: "muted" }, "Nothing has changed yet.");
  if (!result.fields?.length)
    return h("p", {}, `${result.kind} ${pathOf(result.kind, result.key).join("/")} is ${result.action}.`);
  const hidden = { created: "added", changed: "changed", deleted: "removed" }[result.action];
  return h(
    "dl",
    { class: "difference" },
    ...result.fields.flatMap((d) => {
      const name = d.field.split(/[.[]/, 1)[0]!;
      const field = fieldOf(result, name);
      const shown = d.lines ? code(d.lines) : values(field, d.old, d.new);
      return [
        h(
          "dt",
          {},
          field ? labelOf(field) : name === "project" ? "Project" : name,
          " ",
          h("code", {}, d.field.slice(name.length).replace(/^\./, "")),
        ),
        shown.length ? h("dd", {}, ...shown) : h("dd", { class: "muted" }, hidden),
      ];
    }),
  );
}

/** Adds the differences within JSON fields, which the server omits because they can be large. */
export function withDetails(result: Result, before: Resource, after: Resource): Result {
  const fields = (result.fields ?? []).flatMap((d) => {
    const omitted = fieldOf(result, d.field)?.type === "json" && !("old" in d || "new" in d);
    const found = omitted ? members(d.field, before[d.field], after[d.field]) : [];
    return found.length ? found : [d];
  });
  return { ...result, fields };
}

function members(path: string, before: unknown, after: unknown): Difference[] {
  if (same(before, after)) return [];
  const [old, now] = [before, after].map((value) => (value === undefined ? {} : value));
  if (!isObject(old) || !isObject(now)) return [{ field: path, old: before, new: after }];
  return Object.keys({ ...old, ...now }).flatMap((name) => members(`${path}.${name}`, old[name], now[name]));
}

function fieldOf(result: Result, name: string): Field | undefined {
  return kindOf(result.kind)?.fields.find((f) => f.name === name);
}

/** Renders a unified diff. */
function code(lines: string): Child[] {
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
function values(field: Field | undefined, before: unknown, after: unknown): Child[] {
  let [old, now] = [texts(readable(field, before)), texts(readable(field, after))];
  if (Array.isArray(before) && Array.isArray(after)) {
    const [was, is] = [new Set(old), new Set(now)];
    const gone = old.filter((text) => !is.has(text)),
      fresh = now.filter((text) => !was.has(text));
    if (gone.length || fresh.length) [old, now] = [gone, fresh];
  }
  return [...old.map((text) => h("del", {}, text)), ...now.map((text) => h("ins", {}, text))];
}

function texts(value: unknown): string[] {
  if (value === undefined || value === null || value === "") return [];
  return [value].flat().map((v) => (typeof v === "string" ? v : flow(v)));
}
