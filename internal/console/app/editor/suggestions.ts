import declarations from "declarations.json";

/** Something that can stand where the cursor is. */
export interface Suggestion {
  name: string;
  text: string;
  help?: string;
}

const { types, modules, globals, hooks } = declarations;

/** What can follow some code, and how much of it is typed already. */
export function suggestions(before: string, edition: number): { typed: string; all: Suggestion[] } {
  const line = before.slice(before.lastIndexOf("\n") + 1);
  const filtered = (typed: string, all: Suggestion[]) => ({ typed, all: matching(typed, all) });
  const from = /\bfrom\s*["']([^"']*)$|\bimport\s*\(?["']([^"']*)$/.exec(line);
  if (from) {
    const names = Object.keys(modules).map((name) => ({ name, text: "" }));
    return filtered(from[1] ?? from[2] ?? "", names);
  }
  const exported = /^export\s+(?:const|(?:async\s+)?function)\s+([\w$]*)$/.exec(line);
  if (exported) return filtered(exported[1]!, hooks);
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

/** The members of a variable: of ctx, of what was imported whole, of a global, or of what is declared with a type. */
function membersOf(name: string, before: string): Suggestion[] {
  const importPattern = new RegExp(`import\\s+(?:\\*\\s+as\\s+)?${escapeRegExp(name)}\\s+from\\s*["']([^"']+)["']`);
  const imported = importPattern.exec(before);
  if (imported) return modules[imported[1]!] ?? [];
  const typeName = new RegExp(`[\\s(,]${escapeRegExp(name)}\\??\\s*:\\s*(?:DGate\\.)?(\\w+)`).exec(before)?.[1];
  if (typeName && types[typeName]) return membersOfType(typeName);
  if (name === "ctx") return membersOfType("Context");
  return follow(globals, name);
}

function escapeRegExp(name: string): string {
  return name.replace(/[^\w]/g, "\\$&");
}

/** The members of a member: `request()` of those of ctx has those of a request. */
function follow(list: Suggestion[], part: string): Suggestion[] {
  const [name, callArguments] = part.split("(", 2);
  const text = list.find((s) => s.name === name)?.text ?? "";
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
  return found ? [...found.members, ...(found.extends ?? []).flatMap(membersOfType)] : [];
}
