/** Access to the source text of JSON numbers, which TypeScript's library does not declare yet. */
interface JSONWithSource {
  parse(
    text: string,
    reviver: (key: string, value: unknown, context?: { source?: string }) => unknown,
  ): unknown;
  rawJSON?(text: string): object;
  isRawJSON?(value: unknown): boolean;
}

const json = JSON as unknown as JSONWithSource;

/** Matches each string of a JSON text, and the colon after it if it is the name of a member. */
const strings = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?/g;

/**
 * Parses JSON so that JSON.stringify writes it back as it was. A number that would change, such as a 64-bit integer,
 * becomes an object that has the original digits, and members keep their order.
 */
export function parse(text: string): unknown {
  const hasNumericNames = /"\d+"\s*:/.test(text);
  if (!hasNumericNames) return json.parse(text, keepDigits);

  // JSON.parse moves such names to the front, so all names get a prefix while it runs.
  const prefixed = text.replace(strings, (string, colon) => (colon ? `"_${string.slice(1)}` : string));
  return json.parse(prefixed, (name, value, context) =>
    isObject(value)
      ? orderedObject(Object.entries(value).map(([name, member]) => [name.slice(1), member]))
      : keepDigits(name, value, context),
  );
}

function keepDigits(_: string, value: unknown, context?: { source?: string }): unknown {
  const wouldChange = typeof value === "number" && context?.source && context.source !== String(value);
  return wouldChange && json.rawJSON ? json.rawJSON(context.source!) : value;
}

/** Like Object.fromEntries, but names such as "404" keep their place. An ordinary object lists them first. */
export function orderedObject(members: [string, unknown][]): Record<string, unknown> {
  const object = Object.fromEntries(members);
  const names = members.map(([name]) => name);
  if (Object.keys(object).every((name, i) => name === names[i])) return object;

  const ownKeys = () => [...new Set([...names, ...Object.keys(object)])];
  return new Proxy(object, { ownKeys });
}

/** Whether a value is a number whose original digits `parse` has preserved. */
export function isExact(value: unknown): boolean {
  return json.isRawJSON?.(value) ?? false;
}

/** Whether a value is a number, either ordinary or preserved by `parse`. */
export function isNumber(value: unknown): boolean {
  return typeof value === "number" || isExact(value);
}

/** Whether a value is a JSON object. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !isExact(value);
}

/** Whether parse may have rounded an integer in a value, as it does in browsers without JSON.rawJSON. */
export function isRounded(value: unknown): boolean {
  if (json.rawJSON) return false;
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === "object" && value !== null && Object.values(value).some(isRounded);
}
