/** The kind of a token, which decides its colour. */
export type Colour = "comment" | "text" | "regex" | "number" | "keyword" | "type";

/** A range of code that has a colour. `end` is exclusive. */
export interface Token {
  colour: Colour;
  start: number;
  end: number;
}

const keywords = new Set(
  (
    "abstract as async await break case catch class const continue debugger declare default delete do else enum " +
    "export extends false finally for from function get if implements import in instanceof interface is keyof let " +
    "namespace new null of private protected public readonly return satisfies set static super switch this throw " +
    "true try type typeof undefined var void while yield"
  ).split(" "),
);
const basicTypes = new Set("any bigint boolean never number object string symbol unknown".split(" "));

const tokenPattern = new RegExp(
  [
    /(?<comment>\/\/.*|\/\*[^]*?(?:\*\/|$))/,
    /(?<text>"(?:[^"\\\n]|\\[^])*"?|'(?:[^'\\\n]|\\[^])*'?)/,
    /(?<number>\.?\d(?:[eE][-+]|[\w.])*)/u,
    /(?<word>[\p{L}$_#@][\p{L}\p{N}$_]*)/u,
    /(?<mark>\S)/u,
  ]
    .map((part) => part.source)
    .join("|"),
  "gu",
);
const regexLiteral = /\/(?:[^\\/[\n]|\\.|\[(?:[^\]\\\n]|\\.)*\]?)+\/\p{L}*/uy;
const templatePart = /(?:[^`\\$]|\\[^]|\$(?!\{))*(`|\$\{|$)/y;

/** After a value, a slash divides. Elsewhere it begins a regular expression. */
const endOfValue = /[\p{L}\p{N}$_)\]}"'`]$/u;
/** The keywords that are followed by a value, although they end like one. */
const keywordBeforeValue = /^(?:return|typeof|case|in|of|do|else|void|delete|throw|new|await|yield)$/;

/** A state of the scanner. Saved states, from which scanning can resume, are always at the first token of a line. */
interface State {
  at: number;
  /** How many tokens come before it. */
  found: number;
  /** The previous token, which tells a division from a regular expression. */
  last: string;
  /** For each template whose expression is being scanned, how many braces are open in that expression. */
  braces: number[];
}

/** The least number of characters between two saved states. */
const minStateDistance = 2000;

/**
 * Tokens scans TypeScript only as far as needed. After an edit, it resumes at the last saved state before that edit. A
 * syntax error never stops it.
 */
export class Tokens {
  private code = "";
  private found: Token[] = [];
  private states: State[] = [{ at: 0, found: 0, last: "", braces: [] }];

  /** Returns the tokens of the code, at least up to the offset `until`. */
  of(code: string, until: number): Token[] {
    if (code !== this.code) {
      const same = commonPrefixLength(code, this.code);
      this.states = this.states.filter((state) => state.at < same || !state.at);
      this.code = code;
    }

    const state = this.states.at(-1)!;
    this.found.length = state.found;
    this.scan(until, { ...state, braces: [...state.braces] });
    return this.found;
  }

  private scan(until: number, state: State) {
    const { code, found } = this;
    tokenPattern.lastIndex = state.at;
    for (let match = tokenPattern.exec(code); match && match.index < until; match = tokenPattern.exec(code)) {
      const [text] = match;
      const start = match.index;
      if (start - this.states.at(-1)!.at > minStateDistance && code.slice(state.at, start).includes("\n")) {
        this.states.push({ ...state, at: start, found: found.length, braces: [...state.braces] });
      }

      const { comment, text: string, number, word } = match.groups!;
      state.at = tokenPattern.lastIndex;

      let colour: Colour | undefined;
      if (comment) colour = "comment";
      else if (string) colour = "text";
      else if (number) colour = "number";
      else if (word) colour = colourOf(word, state.last);
      if (colour) found.push({ colour, start, end: state.at });
      if (comment) continue;

      const scanned = this.scanTemplate(text, start, state) || this.scanRegex(text, start, state);
      if (!scanned) state.last = text;
      tokenPattern.lastIndex = state.at;
    }
  }

  /**
   * Scans the part of a template that begins at a backtick or at the end of an expression, and reports whether there is
   * one.
   */
  private scanTemplate(text: string, start: number, state: State): boolean {
    const { braces } = state;
    if (text === "{" && braces.length) braces[braces.length - 1]!++;

    let endsExpression = false;
    if (text === "}" && braces.length) {
      endsExpression = !braces[braces.length - 1];
      braces[braces.length - 1]!--;
    }

    if (endsExpression) braces.pop();
    else if (text !== "`") return false;

    templatePart.lastIndex = state.at;
    const opensExpression = templatePart.exec(this.code)![1] === "${";
    if (opensExpression) braces.push(0);
    state.at = templatePart.lastIndex;
    state.last = opensExpression ? "{" : "`";
    this.found.push({ colour: "text", start, end: state.at });
    return true;
  }

  /** Scans the regular expression that begins at `start`, and reports whether there is one. */
  private scanRegex(text: string, start: number, state: State): boolean {
    regexLiteral.lastIndex = start;
    if (text !== "/") return false;
    const isDivision = endOfValue.test(state.last) && !keywordBeforeValue.test(state.last);
    if (isDivision || !regexLiteral.test(this.code)) return false;

    state.at = regexLiteral.lastIndex;
    state.last = "`"; // counts as the end of a value
    this.found.push({ colour: "regex", start, end: state.at });
    return true;
  }
}

/** The length of the common prefix of two texts. It compares long blocks first, and then ever shorter ones. */
function commonPrefixLength(a: string, b: string): number {
  const longest = Math.min(a.length, b.length);
  let same = 0;
  for (let step = 4096; step; step >>= 4) {
    while (same + step <= longest && a.slice(same, same + step) === b.slice(same, same + step)) same += step;
  }
  return same;
}

function colourOf(word: string, last: string): Colour | undefined {
  if (last === ".") return undefined; // a member, whatever its name
  if (keywords.has(word)) return "keyword";

  const isCapitalized = /^\p{Lu}/u.test(word);
  const isBasicType = basicTypes.has(word) && /^(?:[:<|&,]|as|extends)$/.test(last);
  return isCapitalized || isBasicType ? "type" : undefined;
}
