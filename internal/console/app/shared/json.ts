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

/**
 * Parses JSON. A number that would not be written back as it was, such as a 64-bit integer, becomes an object that
 * JSON.stringify turns into the original digits.
 */
export function parse(text: string): unknown {
  return json.parse(text, (_, value, context) =>
    typeof value === "number" && context?.source && json.rawJSON && context.source !== String(value)
      ? json.rawJSON(context.source)
      : value,
  );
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
