import registry from "registry.json";

/** A field of a kind of resource. */
export interface Field {
  name: string;
  type: "string" | "strings" | "int" | "ints" | "bool" | "duration" | "time" | "bytes" | "json";
  required?: boolean;
  default?: string;
  help: string;
  /** What forms call it, if that is not its name in words. */
  label?: string;
  choices?: string[];
  /** A bool for which false differs from no value. */
  toggle?: boolean;
  quiet?: boolean;
  secret?: boolean;
  /** The kind of resource that it names. */
  refers?: string;
}

/** A kind of resource; requests are routed by some. */
export interface Kind {
  name: string;
  plural: string;
  help: string;
  keys: string[];
  routed?: boolean;
  fields: Field[];
}

/** A policy of the lists `use`. */
export interface Policy {
  name: string;
  help: string;
  example: string;
  options: Option[];
  /** A step has a string in place of options. */
  takesString?: boolean;
}

export interface Option {
  name: string;
  type: string;
  required?: boolean;
  default?: string;
  help: string;
}

/** A resource, as the API answers it. */
export interface Resource {
  [field: string]: unknown;
  version?: number;
  project?: string;
  createdAt?: string;
  updatedAt?: string;
}

export const { kinds, policies } = registry;

export function kindOf(name: string): Kind | undefined {
  return kinds.find((kind) => kind.name === name);
}

/** The values that name a resource, in the order of the path. */
export function keyOf(kind: Kind, resource: Resource): string[] {
  return kind.keys.map((key) => String(resource[key] ?? ""));
}

/** The same for the key of a change, whose members have no order. */
export function pathOf(kind: string, key: Record<string, string>): string[] {
  return kindOf(kind)?.keys.map((name) => key[name] ?? "") ?? Object.values(key);
}

/** What people call a resource: its last key. */
export function nameOf(kind: Kind, resource: Resource): string {
  return keyOf(kind, resource).at(-1)!;
}

/** A word with a capital. */
export function title(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1);
}

/** What forms and tables call a field or an option: "Connect timeout" for connectTimeout, "Max age" for max_age. */
export function labelOf({ name, label }: { name: string; label?: string }): string {
  if (label) return label;
  const words = name.replaceAll(/[A-Z]/g, " $&").replaceAll("_", " ").toLowerCase();
  return title(
    words.replaceAll(
      /\b(ca|id|ip|json|jwks|pkce|tls|ttl|uri|url)(s?)\b/g,
      (_, word: string, plural: string) => word.toUpperCase() + plural,
    ),
  );
}
