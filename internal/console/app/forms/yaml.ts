import { isExact, isObject } from "../shared/json.ts";

/** Strings that YAML would not read as strings without quotes: booleans, null, and what looks like a number or date. */
const ambiguous = /^(true|false|yes|no|on|off|y|n|null|~|[-+.]?\d[\d_.:a-fox+-]*(t.*)?|[-+]?\.(inf|nan))$/i;
const plain = /^[\w/.$]([\w/.$@%+ -]*[\w/.$@%+-])?$/;
const url = /^[a-z][a-z0-9+.-]*:\/\/[\w/.@%+-]+(:\d+)?[\w/.@%+-]*$/;

/** A list or object is written on one line only if it fits this width, with its indentation. */
const maxWidth = 54;

/** Writes what follows a key or a dash: the value on the same line if it is short, and otherwise indented lines. */
function yaml(value: unknown, indent: string): string {
  const inline = flow(value);
  if (typeof value !== "object" || value === null || isExact(value)) return " " + inline;
  const nested = Array.isArray(value) && value.some((item) => isObject(item) || Array.isArray(item));
  if (inline.length + indent.length <= maxWidth && !nested) return " " + inline;
  if (!Array.isArray(value)) return members(value, indent);
  return value.map((item) => `\n${indent}-${listItem(item, indent + "  ")}`).join("");
}

/** Writes what follows a dash. The first member of an object shares the line of the dash. */
function listItem(item: unknown, indent: string): string {
  if (isObject(item) && Object.keys(item).length) return members(item, indent).replace(/^\n */, " ");
  return yaml(item, indent);
}

/** The members of an object, each on a line of its own. */
function members(value: object, indent: string): string {
  return Object.entries(value)
    .map(([key, member]) => `\n${indent}${stringScalar(key)}:${yaml(member, indent + "  ")}`)
    .join("");
}

/** A resource file with one resource. */
export function resourceFile(list: string, resource: object): string {
  return `${list}:${yaml([resource], "  ")}\n`;
}

/** Writes a value on one line, in YAML's flow style. */
export function flow(value: unknown): string {
  if (typeof value === "string") return stringScalar(value);
  if (typeof value !== "object" || value === null || isExact(value)) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(flow).join(", ")}]`;
  const pairs = Object.entries(value).map(([key, member]) => `${stringScalar(key)}: ${flow(member)}`);
  return pairs.length ? `{ ${pairs.join(", ")} }` : "{}";
}

function stringScalar(value: string): string {
  return (plain.test(value) || url.test(value)) && !ambiguous.test(value) ? value : JSON.stringify(value);
}
