import { eachFrame, fill, h } from "../shared/dom.ts";
import { enableIndenting } from "./keys.ts";
import { type Colour, Tokens } from "./tokens.ts";

/** A position in a text. Lines and columns are counted from 1. */
export interface Position {
  line: number;
  column: number;
}

/** The height of a line in pixels, as in editor.css. */
const lineHeight = 18;

/** How many lines are drawn above and below the visible ones. */
const extraLines = 20;

const colours: Colour[] = ["comment", "text", "regex", "number", "keyword", "type"];

/**
 * Code is a code editor: an ordinary text area that lies over a highlighted copy of its text. The browser colours
 * ranges of one text node. Of a long text, only the visible lines are drawn.
 */
export class Code {
  readonly element: HTMLElement;
  readonly area: HTMLTextAreaElement;
  private readonly numbers = h("pre", { "aria-hidden": "true" });
  private readonly highlighted = h("pre", { "aria-hidden": "true" });
  private readonly page: HTMLElement;
  private readonly draw = eachFrame(() => this.drawNow());
  private readonly tokens = new Tokens();
  private marks: Position[] = [];
  /** The offset at which each line begins. */
  private lineStarts: number[] = [];
  /** The index of the first line that is drawn. */
  private firstDrawn = 0;

  constructor(at: string, text: string, changed: () => void) {
    const edited = () => {
      this.measure();
      changed();
    };
    this.area = h("textarea", {
      "data-at": at,
      "aria-label": "Code",
      class: "source-text",
      spellcheck: "false",
      autocomplete: "off",
      autocapitalize: "off",
      wrap: "off",
      on: { input: edited },
    });
    this.area.value = text;
    enableIndenting(this.area);

    this.page = h("div", { class: "code-page" }, this.highlighted, this.area);
    this.element = h(
      "div",
      { class: "code", on: { scroll: this.draw } },
      h("div", { class: "code-numbers" }, this.numbers),
      this.page,
    );

    if (!("highlights" in CSS)) this.element.classList.add("plain");
    new ResizeObserver(this.draw).observe(this.element);
    this.measure();
  }

  /** Shows another text, without reporting an edit. */
  load(text: string) {
    this.area.value = text;
    this.measure();
  }

  /** Underlines the words at these positions until the next call. */
  mark(positions: Position[]) {
    this.marks = positions;
    this.draw();
  }

  /** Moves the cursor to a position, and scrolls it into view. */
  goTo(position: Position) {
    const offset = this.offsetOf(position);
    this.area.focus();
    this.area.setSelectionRange(offset, offset);
    this.element.scrollTop = Math.min(
      Math.max(this.element.scrollTop, (position.line + 2) * lineHeight - this.element.clientHeight),
      (position.line - 3) * lineHeight,
    );
  }

  /**
   * The point below the cursor, or below the place `back` characters before it, in pixels from the element's corner.
   */
  cursorPoint(back: number): { x: number; y: number } {
    this.drawNow();
    const at = this.area.selectionStart - back;
    const outer = this.element.getBoundingClientRect();
    const inner = this.page.getBoundingClientRect();
    const line = this.lineStarts.findLastIndex((start) => start <= at);
    const range = new Range();
    const offsetInDrawn = at - (this.lineStarts[this.firstDrawn] ?? 0);
    if (this.highlighted.firstChild) {
      range.setStart(this.highlighted.firstChild, Math.max(0, offsetInDrawn - 1));
      range.setEnd(this.highlighted.firstChild, offsetInDrawn);
    }
    return {
      x: range.getBoundingClientRect().right - outer.left,
      y: inner.top - outer.top + (line + 1) * lineHeight,
    };
  }

  /** Converts a position to an offset in the text. A column beyond the end of its line counts as that end. */
  private offsetOf({ line, column }: Position): number {
    const start = this.lineStarts[line - 1] ?? this.area.value.length;
    return Math.min(start + column - 1, (this.lineStarts[line] ?? this.area.value.length + 1) - 1);
  }

  /** Finds the lines, and sizes the page to fit the whole text, so that one element scrolls everything. */
  private measure() {
    const text = this.area.value;
    this.lineStarts = [0];
    for (let end = text.indexOf("\n"); end >= 0; end = text.indexOf("\n", end + 1)) this.lineStarts.push(end + 1);

    let widest = 0;
    this.lineStarts.forEach((start, i) => {
      widest = Math.max(widest, (this.lineStarts[i + 1] ?? text.length + 1) - start);
    });

    // Tabs and the letters of some languages are wider than others.
    const widthFactor = /[\t\u1100-\uffff]/.test(text) ? 2 : 1;
    this.page.style.width = `${widest * widthFactor + 2}ch`;
    this.page.style.height = `${this.lineStarts.length * lineHeight}px`;
    this.draw();
  }

  private drawNow() {
    const { scrollTop, clientHeight } = this.element;
    const text = this.area.value;
    const first = Math.max(0, Math.floor(scrollTop / lineHeight) - extraLines);
    this.firstDrawn = first;
    const last = Math.min(this.lineStarts.length, Math.ceil((scrollTop + clientHeight) / lineHeight) + extraLines);
    const start = this.lineStarts[first] ?? 0;
    const end = this.lineStarts[last] ?? text.length;

    const numbers = Array.from({ length: last - first }, (_, i) => first + i + 1).join("\n");
    if (this.numbers.textContent !== numbers) fill(this.numbers, numbers);
    fill(this.highlighted, text.slice(start, end));
    const top = `${first * lineHeight}px`;
    this.highlighted.style.top = top;
    this.numbers.style.top = top;
    if (!("highlights" in CSS) || !this.highlighted.firstChild) return;

    const ranges = new Map<string, Range[]>([...colours, "mistake"].map((name) => [name, []]));
    const add = (name: string, from: number, to: number) => {
      if (to <= start || from >= end || to <= from) return;
      const range = new Range();
      range.setStart(this.highlighted.firstChild!, Math.max(from, start) - start);
      range.setEnd(this.highlighted.firstChild!, Math.min(to, end) - start);
      ranges.get(name)!.push(range);
    };

    for (const token of this.tokens.of(text, end)) add(token.colour, token.start, token.end);
    for (const position of this.marks) {
      const from = this.offsetOf(position);
      // Underline the word or character at the position. At the end of a line, underline the character before it.
      const wordLength = /^(?:[\p{L}\p{N}$_]+|.)/u.exec(text.slice(from, from + 100))?.[0].length;
      add("mistake", wordLength ? from : from - 1, from + (wordLength ?? 0));
    }

    for (const [name, found] of ranges) CSS.highlights.set(`code-${name}`, new Highlight(...found));
  }
}
