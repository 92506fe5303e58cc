import { date, duration } from "../shared/format.ts";
import { isExact } from "../shared/json.ts";
import type { Field, Kind, Resource } from "../shared/registry.ts";

/** What the server returns in place of a secret. Sending it back keeps the stored value. */
export const redacted = "**redacted**";

/** How the differences of a change spell a time that is not set. */
const noTime = "0001-01-01T00:00:00Z";

/** Formats a value for a table cell. */
export function cell(field: Field, value: unknown): string {
  if (value === undefined || value === null || (field.type === "duration" && value === 0)) return "";
  if (field.type === "json") return JSON.stringify(value);
  if (field.type === "time") return date(String(value));
  if (typeof value === "boolean") return value ? "yes" : "no";
  return Array.isArray(value) ? value.join(", ") : scalar(readable(field, value));
}

/** Formats a value as text: a string unchanged, and a number with all its digits. */
export function scalar(value: unknown): string {
  return typeof value === "string" ? value : (JSON.stringify(value) ?? "");
}

/** Turns a duration in nanoseconds into a string such as "5s", and drops an unset time. Others stay as they are. */
export function readable(field: Pick<Field, "type"> | undefined, value: unknown): unknown {
  if (field?.type === "time" && value === noTime) return undefined;
  if (field?.type !== "duration") return value;
  if (isExact(value)) return `${scalar(value)}ns`;
  if (typeof value !== "number") return value;
  return Number.isSafeInteger(value) || value % 1e9 === 0 ? duration(value) : `${value}ns`;
}

/** A resource as a person would write it: with durations as strings, and without fields that have their default. */
export function written(kind: Kind, resource: Resource): Resource {
  const out: Resource = {};
  const chosen = asChosen(kind, resource);

  for (const field of kind.fields) {
    const value = readable(field, chosen[field.name]);
    if (!isDefault(field, value)) out[field.name] = value;
  }
  return out;
}

/**
 * The server sends `preserveHost: false` also for a route that inherits the setting. This removes that false, and marks
 * the result so that any later value counts as chosen.
 */
export function asChosen(kind: Kind, resource: Resource): Resource {
  const unmarked = kind.name === "route" && "version" in resource && !resource.preserveHostSet;
  return unmarked ? { ...resource, preserveHost: resource.preserveHost || undefined, preserveHostSet: true } : resource;
}

function isDefault(field: Field, value: unknown): boolean {
  if (field.type === "json") return value === undefined || (value === null && !field.required);
  const isEmptyList = Array.isArray(value) && !value.length;
  if (value === undefined || value === null || value === "" || isEmptyList) return true;
  if (field.required || field.toggle) return false;
  if (field.default) return [value].flat().map(scalar).join() === field.default;
  return value === false || value === 0 || value === "0s";
}

/** The name of the file that commands and resource files read a module's code from. */
export function codeFile(module: Resource): string {
  return `${module.name ?? "module"}.${module.moduleType === "javascript" ? "js" : "ts"}`;
}

/** Decodes base64 as UTF-8 text. */
export function decodeText(base64: string): string {
  return new TextDecoder().decode(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
}

export function encodeText(text: string): string {
  let binary = "";
  for (const byte of new TextEncoder().encode(text)) binary += String.fromCharCode(byte);
  return btoa(binary);
}

export function same(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}
