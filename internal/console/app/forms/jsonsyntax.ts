const string = /"(?:[^"\\\0-\x1f]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"/y;
const literal = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

/** Says where a text that JSON.parse rejected goes wrong. Browsers' own messages differ, and some give no position. */
export function syntaxError(text: string): string {
  let offset = 0;
  // Skips whitespace, and then the token if it comes next.
  const consume = (token: RegExp | string): boolean => {
    while (/[ \t\r\n]/.test(text.charAt(offset))) offset++;
    let found: string | undefined;

    if (typeof token === "string") {
      if (text[offset] === token) found = token;
    } else {
      token.lastIndex = offset;
      found = token.exec(text)?.[0];
    }

    if (found) offset += found.length;
    return !!found;
  };

  const expected = (what: string) => {
    const lines = text.slice(0, offset).split("\n");
    const place = offset < text.length ? `line ${lines.length}, column ${lines.at(-1)!.length + 1}` : "the end";
    return `expected ${what} at ${place}`;
  };

  // The closing brackets of the objects and arrays that are open.
  const closers: string[] = [];

  for (;;) {
    if (closers.at(-1) === "}") {
      if (!consume(string)) return expected("a name in double quotes");
      if (!consume(":")) return expected("a colon");
    }

    let closer: string | undefined;
    if (consume("{")) closer = "}";
    else if (consume("[")) closer = "]";

    if (closer && !consume(closer)) {
      closers.push(closer);
      continue;
    }

    if (!closer && !consume(string) && !consume(literal)) return expected('a value such as "text", 1 or {"name": 1}');

    while (closers.length && consume(closers.at(-1)!)) closers.pop();
    if (!closers.length) return expected("nothing more");
    if (!consume(",")) return expected(`a comma or ${closers.at(-1)}`);
  }
}
