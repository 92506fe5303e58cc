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
  const among = (typed: string, all: Suggestion[]) => ({ typed, all: matching(typed, all) });
  const from = /\bfrom\s*["']([^"']*)$|\bimport\s*\(?["']([^"']*)$/.exec(line);
  if (from) {
    const names = Object.keys(modules).map((name) => ({ name, text: "" }));
    return among(from[1] ?? from[2] ?? "", names);
  }
  const exported = /^export\s+(?:const|(?:async\s+)?function)\s+([\w$]*)$/.exec(line);
  if (exported) return among(exported[1]!, hooks);
  const chain = /((?:[\w$]+(?:\([^()]*\))?\??\.)+)([\w$]*)$/.exec(line);
  if (!chain) return { typed: "", all: [] };
  const [root, ...rest] = chain[1]!.split(/\??\.(?![^(]*\))/).slice(0, -1);
  return among(
    chain[2]!,
    rest.reduce(
      (list, part) => inEdition(follow(list, part), edition),
      inEdition(membersOf(root!, before), edition),
    ),
  );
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
  const begins = typed.toLowerCase();
  return all.filter((s) => s.name.toLowerCase().startsWith(begins) && s.name !== typed);
}

/** The members of a variable: of ctx, of what was imported whole, of a global, or of what is declared with a type. */
function membersOf(name: string, before: string): Suggestion[] {
  const imported = new RegExp(`import\\s+(?:\\*\\s+as\\s+)?${escape(name)}\\s+from\\s*["']([^"']+)["']`).exec(
    before,
  );
  if (imported) return modules[imported[1]!] ?? [];
  const typed = new RegExp(`[\\s(,]${escape(name)}\\??\\s*:\\s*(?:DGate\\.)?(\\w+)`).exec(before)?.[1];
  if (typed && types[typed]) return members(typed);
  if (name === "ctx") return members("Context");
  return follow(globals, name);
}

function escape(name: string): string {
  return name.replace(/[^\w]/g, "\\$&");
}

/** The members of a member: `request()` of those of ctx has those of a request. */
function follow(list: Suggestion[], part: string): Suggestion[] {
  const [name, called] = part.split("(", 2);
  const text = list.find((s) => s.name === name)?.text ?? "";
  const result =
    called === undefined
      ? text.replace(/\(\(\) => \w+\)/, "")
      : text.replace(/^.*(?:\): |\(\(\) => )/, "").replace(/\).*/, "");
  if (result === "this") return list;
  return (result.match(/\b[A-Z]\w*/g) ?? []).flatMap(members);
}

/** The members of a type, and of those that it extends. */
function members(type: string): Suggestion[] {
  const found = types[type];
  return found ? [...found.members, ...(found.extends ?? []).flatMap(members)] : [];
}
