import registry from "registry.json";

/** A field of a kind of resource. */
export interface Field {
  name: string;
  type: "string" | "strings" | "int" | "ints" | "bool" | "duration" | "time" | "bytes" | "json";
  required?: boolean;
  default?: string;
  help: string;
  /** The label in forms, if it differs from the one that `labelOf` derives from the name. */
  label?: string;
  choices?: string[];
  /** A bool for which false differs from no value. */
  toggle?: boolean;
  quiet?: boolean;
  secret?: boolean;
  /** The kind of resource that the field refers to by name. */
  refers?: string;
}

/** A kind of resource. `routed` marks those that affect how requests are routed. */
export interface Kind {
  name: string;
  plural: string;
  help: string;
  keys: string[];
  routed?: boolean;
  fields: Field[];
}

/** A policy that can be a step in a `use` list. */
export interface Policy {
  name: string;
  help: string;
  example: string;
  options: Option[];
  /** Whether its step has a string in place of options. */
  takesString?: boolean;
}

export interface Option {
  name: string;
  type: string;
  required?: boolean;
  default?: string;
  help: string;
}

/** A resource as the API returns it. */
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

/** The values that identify a resource, in the order of its URL path. */
export function keyOf(kind: Kind, resource: Resource): string[] {
  return kind.keys.map((key) => String(resource[key] ?? ""));
}

/** Like `keyOf`, for the key of a change, whose members have no order. */
export function pathOf(kind: string, key: Record<string, string>): string[] {
  return kindOf(kind)?.keys.map((name) => key[name] ?? "") ?? Object.values(key);
}

/** The name of a resource, which is the last part of its key. */
export function nameOf(kind: Kind, resource: Resource): string {
  return keyOf(kind, resource).at(-1)!;
}

/** Capitalizes the first letter. */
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
