import { decodeText, encodeText, redacted } from "../forms/values.ts";
import { isObject } from "../shared/json.ts";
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
  /(?<=[?&][\w-]*(?:key|token|secret|password|signature)=)[^\s&"'`${}]+/gi,
];

/** A string in code, or in a condition. */
const literal = /(["'`])((?:\\.|(?!\1)[^\\\n])*)\1/g;

/** A string that is assigned to, passed with or compared with the name of a credential. A mere `key` is too common. */
const namedLiteral =
  /((?:secret|password|pwd|token|api[_-]?key|authorization)["'`}\])]* *(?:[:,]|!?=+) *(["'`]))([^\s"'`${}]+)(?=\2)/gi;

/**
 * Returns the value of a field as it may be stored in the browser. Code is too much work to lose, so only the
 * credentials in it are replaced. Any other value that may hold one gives `redacted` as a whole.
 */
export function withoutCredentials(field: Field, value: unknown): unknown {
  if (value === undefined) return value;
  if (field.secret) return redacted;
  if (field.type !== "bytes") return holdsCredential([field.name], value) ? redacted : value;

  const code = decodeText(String(value));
  const masked = maskCode(code);
  return masked === code ? value : encodeText(masked);
}

function mask(text: string, forms: RegExp[]): string {
  return forms.reduce((masked, form) => masked.replace(form, redacted), text);
}

function maskCode(code: string): string {
  return mask(code, knownForms)
    .replace(literal, (text) => mask(text, valueForms))
    .replace(namedLiteral, `$1${redacted}`);
}

function isCredentialName(name: string): boolean {
  return credentialWord.test(name.replace(harmlessWord, ""));
}

/** `path` has the names of the members that lead to the value. */
function holdsCredential(path: string[], value: unknown): boolean {
  if (Array.isArray(value)) return value.some((item) => holdsCredential(path, item));
  if (isObject(value)) return Object.entries(value).some(([name, item]) => holdsCredential([...path, name], item));
  if (value === undefined || value === null || typeof value === "boolean") return false;

  // A placeholder only refers to a credential.
  const text = typeof value === "string" ? value : JSON.stringify(value);
  if (/^(Bearer )?\{[\w.-]+\}$/.test(text)) return false;

  // The text of a caddy step has names of its own.
  const start = path.findIndex((name) => freeForm.includes(name));
  const names = path.includes("caddy") ? text.split(/\s+/) : path.slice(start);
  if (start >= 0 && names.some(isCredentialName)) return true;
  return maskCode(mask(text, valueForms)) !== text;
}
