const string = /"(?:[^"\\\0-\x1f]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"/y;
const literal = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

/** Says where a text that JSON.parse rejected goes wrong. Each browser has its own message, and some name no place. */
export function syntaxError(text: string): string {
  let at = 0;
  const take = (token: RegExp | string): boolean => {
    while (/[ \t\r\n]/.test(text.charAt(at))) at++;
    if (typeof token !== "string") token.lastIndex = at;
    const found = typeof token === "string" ? text[at] === token && token : token.exec(text)?.[0];
    if (found) at += found.length;
    return !!found;
  };
  const expected = (what: string) => {
    const lines = text.slice(0, at).split("\n");
    const place = at < text.length ? `line ${lines.length}, column ${lines.at(-1)!.length + 1}` : "the end";
    return `expected ${what} at ${place}`;
  };
  const closers: string[] = [];
  for (;;) {
    if (closers.at(-1) === "}") {
      if (!take(string)) return expected("a name in double quotes");
      if (!take(":")) return expected("a colon");
    }
    const closer = take("{") ? "}" : take("[") ? "]" : undefined;
    if (closer && !take(closer)) {
      closers.push(closer);
      continue;
    }
    if (!closer && !take(string) && !take(literal)) return expected('a value such as "text", 1 or {"name": 1}');
    while (closers.length && take(closers.at(-1)!)) closers.pop();
    if (!closers.length) return expected("nothing more");
    if (!take(",")) return expected(`a comma or ${closers.at(-1)}`);
  }
}
