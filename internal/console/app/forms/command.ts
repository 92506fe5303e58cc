import { type Field, type Kind, nameOf, type Resource } from "../shared/registry.ts";
import { codeFile, same, scalar, written } from "./values.ts";

/** The command that does the same as saving a resource; `before` is what there is now. */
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
  // Also for "default", because the user's CLI may be configured for another namespace.
  const namespace =
    kind.keys.length > 1 && resource.namespace ? ["-n", quote(String(resource.namespace))] : [];
  const parentKeys = kind.keys.slice(1, -1).map((key) => quote(`${key}=${resource[key]}`)); // a document's collection
  // A bare id such as --all or a=b would be read as a flag or a field.
  const name = nameOf(kind, resource) || "NAME";
  const argument = /^\w[\w.-]*$/.test(name) ? name : quote(`${kind.keys.at(-1)}=${name}`);
  return ["dgate-cli", ...namespace, kind.name, verb, argument, ...parentKeys];
}

/** One argument. What is large or secret is read from a file, which keeps it out of the history of the shell. */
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

/** What puts a field back to how it is without it. */
function resetSuffix(field: Field): string {
  if (field.type === "json" || field.toggle) return ":=null";
  return "=" + (field.default ?? { bool: "false", int: "0", duration: "0s" }[field.type as string] ?? "");
}

/** Quotes what a shell would change. */
function quote(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
