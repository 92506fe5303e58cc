import { eachFrame, fill, h } from "../shared/dom.ts";
import { indenting } from "./keys.ts";
import { type Colour, Tokens } from "./tokens.ts";

/** A place in a text, counted from 1. */
export interface Place {
  line: number;
  column: number;
}

/** The height of a line in pixels, as in editor.css. */
const lineHeight = 18;

/** How many lines are drawn above and below those that can be seen. */
const spare = 20;

const colours: Colour[] = ["comment", "text", "regex", "number", "keyword", "type"];

/**
 * Code is a text that people edit as any other, over the same text in colours. The browser colours ranges of one
 * text node; of a long text only the lines that can be seen are drawn.
 */
export class Code {
  readonly element: HTMLElement;
  readonly area: HTMLTextAreaElement;
  private readonly numbers = h("pre", { "aria-hidden": "true" });
  private readonly shown = h("pre", { "aria-hidden": "true" });
  private readonly page: HTMLElement;
  private readonly draw = eachFrame(() => this.drawNow());
  private readonly tokens = new Tokens();
  private marks: Place[] = [];
  private lines: number[] = []; // where each begins
  private first = 0; // line that is drawn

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
    indenting(this.area);
    this.page = h("div", { class: "code-page" }, this.shown, this.area);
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

  /** Underlines places until the next call. */
  mark(places: Place[]) {
    this.marks = places;
    this.draw();
  }

  /** Puts the cursor to a place. */
  go(place: Place) {
    const offset = this.offset(place);
    this.area.focus();
    this.area.setSelectionRange(offset, offset);
    this.element.scrollTop = Math.min(
      Math.max(this.element.scrollTop, (place.line + 2) * lineHeight - this.element.clientHeight),
      (place.line - 3) * lineHeight,
    );
  }

  /** Where the cursor is in the element, or some letters before it: below the line. */
  cursor(back: number): { x: number; y: number } {
    this.drawNow();
    const at = this.area.selectionStart - back,
      outer = this.element.getBoundingClientRect(),
      inner = this.page.getBoundingClientRect();
    const line = this.lines.findLastIndex((start) => start <= at);
    const range = new Range();
    const drawn = at - (this.lines[this.first] ?? 0);
    if (this.shown.firstChild) {
      range.setStart(this.shown.firstChild, Math.max(0, drawn - 1));
      range.setEnd(this.shown.firstChild, drawn);
    }
    return {
      x: range.getBoundingClientRect().right - outer.left,
      y: inner.top - outer.top + (line + 1) * lineHeight,
    };
  }

  /** Where a place is in the text. */
  private offset({ line, column }: Place): number {
    const start = this.lines[line - 1] ?? this.area.value.length;
    return Math.min(start + column - 1, (this.lines[line] ?? this.area.value.length + 1) - 1);
  }

  /** Makes room for the whole text, so that one element scrolls all. */
  private measure() {
    this.lines = [0];
    let widest = 0;
    const text = this.area.value;
    for (let end = text.indexOf("\n"); end >= 0; end = text.indexOf("\n", end + 1)) this.lines.push(end + 1);
    this.lines.forEach(
      (start, i) => (widest = Math.max(widest, (this.lines[i + 1] ?? text.length + 1) - start)),
    );
    // Tabs and the letters of some languages are wider than others.
    const wide = /[\t\u1100-\uffff]/.test(text) ? 2 : 1;
    this.page.style.width = `${widest * wide + 2}ch`;
    this.page.style.height = `${this.lines.length * lineHeight}px`;
    this.draw();
  }

  private drawNow() {
    const { scrollTop, clientHeight } = this.element,
      text = this.area.value;
    const first = Math.max(0, Math.floor(scrollTop / lineHeight) - spare);
    this.first = first;
    const last = Math.min(this.lines.length, Math.ceil((scrollTop + clientHeight) / lineHeight) + spare);
    const start = this.lines[first] ?? 0,
      end = this.lines[last] ?? text.length;
    const numbers = Array.from({ length: last - first }, (_, i) => first + i + 1).join("\n");
    if (this.numbers.textContent !== numbers) fill(this.numbers, numbers);
    fill(this.shown, text.slice(start, end));
    this.numbers.style.top = this.shown.style.top = `${first * lineHeight}px`;
    if (!("highlights" in CSS) || !this.shown.firstChild) return;
    const ranges = new Map<string, Range[]>([...colours, "mistake"].map((name) => [name, []]));
    const add = (name: string, from: number, to: number) => {
      if (to <= start || from >= end || to <= from) return;
      const range = new Range();
      range.setStart(this.shown.firstChild!, Math.max(from, start) - start);
      range.setEnd(this.shown.firstChild!, Math.min(to, end) - start);
      ranges.get(name)!.push(range);
    };
    for (const token of this.tokens.of(text, end)) add(token.colour, token.start, token.end);
    for (const place of this.marks) {
      const from = this.offset(place);
      const word = /^(?:[\p{L}\p{N}$_]+|.)/u.exec(text.slice(from, from + 100))?.[0].length;
      add("mistake", word ? from : from - 1, from + (word ?? 0));
    }
    for (const [name, found] of ranges) CSS.highlights.set(`code-${name}`, new Highlight(...found));
  }
}
