import { decodeText, encodeText, redacted, same, scalar } from "../forms/values.ts";
import { isObject, orderedObject } from "../shared/json.ts";
import type { Field } from "../shared/registry.ts";

// Credentials are recognized by their names and forms, much as internal/resource/difference_mask.go does for plans.

const credentialWord = /auth|key|token|secret|pass|pwd|cookie|session|signature|credential|jwt|hmac|salt|^(sig|pin)$/i;
/** Words that merely contain a `credentialWord`, and names that describe a credential without holding one. */
const harmlessWord = /passive|bypass|keyword|authors?$|max.?tokens|^access-control-.*|.*(url|uri|name|ttl|timeout)$/gi;

/** The members within which users choose the names. Elsewhere, names such as key-auth are DGate's own. */
const freeForm = ["options", "data", "proxy", "headers", "params", "caddy", "users"];

/** Forms that are credentials wherever they stand. */
const knownForms = [
  /\$(?:2[a-z]?|argon2\w*)\$[^\s"'`]+/g,
  /\beyJ[\w-]+\.[\w.-]+/g,
  /\bsk[-_][\w-]{8,}/g,
  /\bdgate_[\w.-]+_[\w-]{10,}/g,
  /-----BEGIN [A-Z ]*PRIVATE KEY[\s\S]*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)/g,
  /(?<=:\/\/)[^\s/"'`${}]+(?=@)/g,
];

/** Forms that are credentials in a value, but not in a comment or an identifier. */
const valueForms = [
  /(?<=\b(?:[Bb]earer|Basic) +)(?!realm=|error=)[\w.~+/=-]+/g,
  /(?=[A-Za-z+]*\d)[A-Za-z0-9+]{20,}/g,
  /(?<=(?:key|token|secret|password|signature)=)[^\s&"'`${}]+/gi,
];

/** A string in code, or in a condition. */
const literal = /(["'`])((?:\\.|(?!\1)[^\\\n])*)\1/g;

/** A string that is assigned to, passed with or compared with the name of a credential. A mere `key` is too common. */
const namedLiteral =
  /((?:secret|password|pwd|token|[i_-]key|authorization)["'`}\])]* *(?:[:,]|!?=+) *(["'`]))([^\s"'`${}]+)(?=\2)/gi;

/** Stands for a credential of the stored resource, by its number. */
const mark = /\*\*redacted-(\d+)\*\*/g;

/** Returns what stands for a credential. */
type Hide = (credential: unknown) => string;

/**
 * Credentials hides the credentials in the values of a field. Those that the stored value has too become numbered
 * marks, so that they can be put back after a reload. Others become `redacted`.
 */
export class Credentials {
  private readonly field: Field;
  private readonly stored: unknown[] = [];

  constructor(field: Field, storedValue: unknown) {
    this.field = field;
    this.replace(storedValue, (credential) => {
      if (this.markOf(credential) === redacted) this.stored.push(credential);
      return this.markOf(credential);
    });
  }

  /** A value as it may be kept in the browser. */
  hide(value: unknown): unknown {
    return this.replace(value, (credential) => this.markOf(credential));
  }

  /** Puts the stored credentials in place of their marks. */
  reveal(value: unknown): unknown {
    return mapScalars(this.field, value, (part) => this.revealIn(part));
  }

  private markOf(credential: unknown): string {
    const index = this.stored.findIndex((other) => same(other, credential));
    return index < 0 ? redacted : `**redacted-${index}**`;
  }

  /** A credential can contain the mark of another one, if it has two of the forms. */
  private revealIn(part: unknown): unknown {
    if (typeof part !== "string") return part;

    const credential = (index: string) => this.revealIn(this.stored[Number(index)] ?? redacted);
    const [firstMark, firstIndex = ""] = [...part.matchAll(mark)][0] ?? [];
    if (firstMark === part) return credential(firstIndex); // it may be a number
    return part.replace(mark, (_, index) => String(credential(index)));
  }

  private replace(value: unknown, hide: Hide): unknown {
    return mapScalars(this.field, value, (part, path) =>
      this.field.type === "bytes" ? maskCode(String(part), hide) : maskScalar(path, part, hide),
    );
  }
}

/** Whether a value still has `redacted` in place of a credential. */
export function lacksCredential(field: Field, value: unknown): boolean {
  if (field.secret || value === undefined) return false;
  return (field.type === "bytes" ? decodeText(String(value)) : JSON.stringify(value)).includes(redacted);
}

/** Whether malformed JSON may hold a credential. Its structure is unknown, so each word counts as a name. */
export function mayHoldCredential(text: string): boolean {
  return text.split(/[^\w-]+/).some(isCredentialName) || maskScalar([], text, () => redacted) !== text;
}

/** Maps a module's code, or each string and number in another value. `path` has the names that lead to it. */
function mapScalars(field: Field, value: unknown, map: (part: unknown, path: string[]) => unknown): unknown {
  if (field.type === "bytes" && value) {
    const code = decodeText(String(value));
    const mapped = map(code, []);
    return mapped === code ? value : encodeText(String(mapped));
  }

  const visit = (part: unknown, path: string[]): unknown => {
    if (Array.isArray(part)) return part.map((item) => visit(item, path));
    if (isObject(part))
      return orderedObject(Object.entries(part).map(([name, member]) => [name, visit(member, [...path, name])]));
    return part === undefined || part === null || typeof part === "boolean" ? part : map(part, path);
  };
  return visit(value, [field.name]);
}

function mask(text: string, forms: RegExp[], hide: Hide): string {
  return forms.reduce((masked, form) => masked.replace(form, (credential) => hide(credential)), text);
}

function maskCode(code: string, hide: Hide): string {
  return mask(code, knownForms, hide)
    .replace(literal, (text) => mask(text, valueForms, hide))
    .replace(namedLiteral, (_, before, _quote, credential) => before + hide(credential));
}

function maskScalar(path: string[], value: unknown, hide: Hide): unknown {
  // A placeholder only refers to a credential.
  const text = scalar(value);
  if (/^(Bearer )?\{[\w.-]+\}$/.test(text)) return value;

  // The text of a caddy step has names of its own.
  const start = path.findIndex((name) => freeForm.includes(name));
  const names = path.includes("caddy") ? text.split(/\s+/) : path.slice(start);
  if (start >= 0 && names.some(isCredentialName)) return hide(value);

  if (typeof value !== "string") return value;
  return mask(maskCode(value, hide), valueForms, hide);
}

function isCredentialName(name: string): boolean {
  return credentialWord.test(name.replace(harmlessWord, ""));
}
