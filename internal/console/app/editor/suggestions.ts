import declarations from "declarations.json";

/** A name that can be inserted at the cursor. */
export interface Suggestion {
  name: string;
  text: string;
  help?: string;
}

const { types, modules, globals, hooks } = declarations;

/** Returns the suggestions for the code before the cursor, and the part of the name that is already typed. */
export function suggestions(before: string, edition: number): { typed: string; all: Suggestion[] } {
  const line = before.slice(before.lastIndexOf("\n") + 1);
  const filtered = (typed: string, all: Suggestion[]) => ({ typed, all: matching(typed, all) });

  // The name of a module in an import.
  const from = /\bfrom\s*["']([^"']*)$|\bimport\s*\(?["']([^"']*)$/.exec(line);
  if (from) {
    const names = Object.keys(modules).map((name) => ({ name, text: "" }));
    return filtered(from[1] ?? from[2] ?? "", names);
  }

  // The name of an exported hook.
  const exported = /^export\s+(?:const|(?:async\s+)?function)\s+([\w$]*)$/.exec(line);
  if (exported) return filtered(exported[1]!, hooks);

  // A member at the end of a chain, such as `ctx.request().he`.
  const chain = /((?:[\w$]+(?:\([^()]*\))?\??\.)+)([\w$]*)$/.exec(line);
  if (!chain) return { typed: "", all: [] };

  const [root, ...rest] = chain[1]!.split(/\??\.(?![^(]*\))/).slice(0, -1);
  let candidates = inEdition(membersOf(root!, before), edition);
  for (const part of rest) candidates = inEdition(follow(candidates, part), edition);
  return filtered(chain[2]!, candidates);
}

/** Replaces `ByEdition<A, B>` with the type that a module gets. */
function inEdition(list: Suggestion[], edition: number): Suggestion[] {
  const chosen = edition >= 2027 ? "$1" : "$2";
  return list.map((s) => {
    const text = s.text.replace(/ByEdition<(.*?), (.*)>$/, chosen);
    return { ...s, text: text.replace(/^: (\(.*\)) => this$/, "$1: this") }; // shown and followed as a method
  });
}

function matching(typed: string, all: Suggestion[]): Suggestion[] {
  const prefix = typed.toLowerCase();
  return all.filter((s) => s.name.toLowerCase().startsWith(prefix) && s.name !== typed);
}

/**
 * The members of a variable: of a module that is imported as a whole, of a variable with a declared type, of a hook's
 * parameter, of `ctx`, or of a global.
 */
function membersOf(name: string, before: string): Suggestion[] {
  const importPattern = new RegExp(`import\\s+(?:\\*\\s+as\\s+)?${escapeRegExp(name)}\\s+from\\s*["']([^"']+)["']`);
  const imported = importPattern.exec(before);
  if (imported) return modules[imported[1]!] ?? [];

  const typeName = new RegExp(`[\\s(,]${escapeRegExp(name)}\\??\\s*:\\s*(?:DGate\\.)?(\\w+)`).exec(before)?.[1];
  if (typeName && types[typeName]) return membersOfType(typeName);

  const parameterType = hookParameterType(name, before);
  if (parameterType) return membersOfType(parameterType);

  if (name === "ctx") return membersOfType("Context");
  return follow(globals, name);
}

/** The type of a parameter of the last export before the cursor, if that is a hook. */
function hookParameterType(name: string, before: string): string | undefined {
  const exports = before.matchAll(/^export\s+(?:const|(?:async\s+)?function)\s+(\w+)[^(>\n]*(?:\(([^()]*)\))?/gm);
  const [, exported, parameters = ""] = [...exports].at(-1) ?? [];
  const position = parameters.split(",").findIndex((parameter) => parameter.trim() === name);

  const signature = hooks.find((hook) => hook.name === exported)?.text ?? "";
  return [...signature.matchAll(/: (\w+)/g)][position]?.[1];
}

function escapeRegExp(name: string): string {
  return name.replace(/[^\w]/g, "\\$&");
}

/**
 * Follows one part of a chain. For the members of `ctx` and the part `request()`, it returns the members of a request.
 */
function follow(list: Suggestion[], part: string): Suggestion[] {
  const [name, callArguments] = part.split("(", 2);
  const text = list.find((s) => s.name === name)?.text ?? "";

  // Reduce the declaration to the type of the property, or to the type that the call returns.
  const result =
    callArguments === undefined
      ? text.replace(/\(\(\) => \w+\)/, "")
      : text.replace(/^.*(?:\): |\(\(\) => )/, "").replace(/\).*/, "");
  if (result === "this") return list;
  return (result.match(/\b[A-Z]\w*/g) ?? []).flatMap(membersOfType);
}

/** The members of a type, and of those that it extends. */
function membersOfType(type: string): Suggestion[] {
  const found = types[type];
  if (!found) return [];

  const inherited = (found.extends ?? []).flatMap(membersOfType);
  return [...found.members, ...inherited.filter((member) => !found.omits?.includes(member.name))];
}
