import { isExact, isObject } from "../shared/json.ts";

/** Words that YAML takes for something else than a text, and what looks like a number or a date. */
const special = /^(true|false|yes|no|on|off|y|n|null|~|[-+.]?\d[\d_.:a-fox+-]*(t.*)?|[-+]?\.(inf|nan))$/i;
const plain = /^[\w/.$]([\w/.$@%+ -]*[\w/.$@%+-])?$/;
const url = /^[a-z][a-z0-9+.-]*:\/\/[\w/.@%+-]+(:\d+)?[\w/.@%+-]*$/;

/** How wide a line may be. */
const width = 54;

/** Writes what follows a key or a dash: a value on the same line if it is short, or lines that are indented. */
function yaml(value: unknown, indent: string): string {
  const short = flow(value),
    objects = Array.isArray(value) && value.some((item) => isObject(item) || Array.isArray(item));
  if (typeof value !== "object" || value === null || isExact(value) || (short.length + indent.length <= width && !objects))
    return " " + short;
  if (!Array.isArray(value)) return members(value, indent);
  return value
    .map(
      (item) =>
        `\n${indent}-${isObject(item) && Object.keys(item).length ? members(item, indent + "  ").replace(/^\n */, " ") : yaml(item, indent + "  ")}`,
    )
    .join("");
}

/** The members of an object, each on a line of its own. */
function members(value: object, indent: string): string {
  return Object.entries(value)
    .map(([key, member]) => `\n${indent}${text(key)}:${yaml(member, indent + "  ")}`)
    .join("");
}

/** A resource file with one resource. */
export function resourceFile(list: string, resource: object): string {
  return `${list}:${yaml([resource], "  ")}\n`;
}

/** A value on one line. */
export function flow(value: unknown): string {
  if (typeof value === "string") return text(value);
  if (typeof value !== "object" || value === null || isExact(value)) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(flow).join(", ")}]`;
  const all = Object.entries(value).map(([key, member]) => `${text(key)}: ${flow(member)}`);
  return all.length ? `{ ${all.join(", ")} }` : "{}";
}

function text(value: string): string {
  return (plain.test(value) || url.test(value)) && !special.test(value) ? value : JSON.stringify(value);
}
