import { isNumber, isObject } from "../shared/json.ts";
import { labelOf, type Option } from "../shared/registry.ts";
import { check, type Control, int, json, plainControl, textList } from "./fields.ts";
import { mapRows } from "./map.ts";

/** The placeholders for the names and values of maps, by the path of the option. */
const hints: Record<string, [string, string]> = {
  "authenticate.claims": ["Claim", "Text or JSON"],
  "authenticate.headers": ["Header", "Claim"],
  identityHeaders: ["Header", "such as sub"],
  "jwt.claims": ["Claim", "Text or JSON"],
  "jwt.headers": ["Header", "Claim"],
  "key-auth.headers": ["Header", "id, plan, tags or key"],
  "llm.models": ["Model", '[{"model": "name"}]'],
  "oidc.claims": ["Claim", "Text or JSON"],
  "oidc.headers": ["Header", "Claim"],
  "rate-limit.plans": ["Plan", "Limit, or unlimited"],
  "concurrency.plans": ["Plan", "Limit"],
  "validate.content": ["Media type", "Schema, body or true"],
  "validate.styles": ["Field", '{"explode": false}'],
};

/** The help of an option, without what applies only to sites or to JSON. */
export function helpOf(option: Option, at: string): string {
  if (at === "auth.any") return "The methods, in the order in which they are tried.";
  const help = option.help.replaceAll(/ (?:On a site|Only for resources|Not for sites)\b.*?\.(?= |$)/g, "");
  return help + (option.default ? ` Default: ${option.default}.` : "");
}

/**
 * Creates the control for an option, whose type is given in words such as "list of string". A value that does not fit
 * its type is edited as JSON.
 */
export function optionControl(option: Option, at: string, value: unknown, changed: () => void): Control {
  if (option.type === "bool" && (value === undefined || typeof value === "boolean")) {
    // A default that is described in words may differ from both true and false.
    if (option.default && option.default !== "true" && option.default !== "false")
      return plainControl({ ...option, type: "bool", toggle: true, default: undefined }, at, value, changed);

    const onByDefault = option.default === "true";
    return check(at, value ?? onByDefault, changed, onByDefault);
  }

  const type = /^object of (.+)/.exec(option.type)?.[1];
  if (type && (value === undefined || isObject(value)))
    return mapRows(at, value ?? {}, changed, { label: labelOf(option), type, hints: hints[at] });

  if (option.type === "integer" && (value === undefined || isNumber(value))) return int(at, value, changed);

  const items = [value ?? []].flat();
  if (option.type.includes("list of string") && items.every((item) => typeof item === "string")) {
    const list = textList(at, items, changed, { label: labelOf(option) });
    return {
      ...list,
      value: () => {
        const texts = list.value() as string[] | undefined;
        const single = texts?.length === 1 && !Array.isArray(value) && option.type !== "list of string";
        return single ? texts[0] : texts;
      },
    };
  }

  const isText = ["string", "duration", "size"].includes(option.type);
  if (isText && (value === undefined || typeof value === "string"))
    return plainControl(
      {
        ...option,
        type: "string",
        default: undefined,
        quiet: /\bPEM\b/.test(option.help),
        refers: ["module", "secret", "service"].find((kind) => kind === option.name.replace(/^cookie_/, "")),
      },
      at,
      value,
      changed,
    );
  return json(at, value, changed);
}
