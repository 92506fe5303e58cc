import { type Field, type Kind, nameOf, type Resource } from "../shared/registry.ts";
import { codeFile, same, scalar, written } from "./values.ts";

/** The CLI command that is equivalent to saving a resource. `before` is the stored version, if there is one. */
export function saveCommand(kind: Kind, after: Resource, before?: Resource): string {
  const newValues = written(kind, after);
  const oldValues = before ? written(kind, before) : {};
  const changed = kind.fields.filter(
    (field) => !kind.keys.includes(field.name) && !same(newValues[field.name], oldValues[field.name]),
  );

  return [
    ...commandPrefix(kind, before ? "set" : "create", after),
    ...changed.map((field) => fieldArgument(field, newValues[field.name], after)),
  ].join(" ");
}

export function deleteCommand(kind: Kind, resource: Resource): string {
  return commandPrefix(kind, "delete", resource).join(" ");
}

function commandPrefix(kind: Kind, verb: string, resource: Resource): string[] {
  // The namespace is given even if it is "default", because the user's CLI may be configured for another one.
  const namespace =
    kind.keys.length > 1 && resource.namespace ? ["-n", quote(String(resource.namespace))] : [];

  const parentKeys = kind.keys.slice(1, -1).map((key) => quote(`${key}=${resource[key]}`)); // a document's collection

  // A bare id such as --all or a=b would be read as a flag or a field.
  const name = nameOf(kind, resource) || "NAME";
  const argument = /^\w[\w.-]*$/.test(name) ? name : quote(`${kind.keys.at(-1)}=${name}`);
  return ["dgate-cli", ...namespace, kind.name, verb, argument, ...parentKeys];
}

/** The argument for one field. Code and secrets are read from a file, which keeps them out of the shell's history. */
function fieldArgument(field: Field, value: unknown, resource: Resource): string {
  if (value === undefined) return field.name + resetSuffix(field);
  if (field.type === "bytes") return quote(`${field.name}@=${codeFile(resource)}`);
  if (field.secret) return `${field.name}@=${field.name}.txt`;
  if (field.type === "json") return quote(`${field.name}:=${JSON.stringify(value)}`);

  if (Array.isArray(value)) {
    const needsJSON = value.some((item) => /[,{}]/.test(item));
    return quote(needsJSON ? `${field.name}:=${JSON.stringify(value)}` : `${field.name}=${value.join(",")}`);
  }

  const isText = field.type === "string" || field.type === "duration" || field.type === "time";
  return quote(isText ? `${field.name}=${value}` : `${field.name}:=${scalar(value)}`);
}

/** The text after a field's name that resets it to its default. */
function resetSuffix(field: Field): string {
  if (field.type === "json" || field.toggle) return ":=null";
  return "=" + (field.default ?? { bool: "false", int: "0", duration: "0s" }[field.type as string] ?? "");
}

/** Quotes a text for the shell, if it has special characters. */
function quote(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
