import { eachFrame, fill, h } from "../shared/dom.ts";
import type { Code } from "./code.ts";
import { insertText } from "./keys.ts";
import { type Suggestion, suggestions } from "./suggestions.ts";

/** At most this many suggestions are shown. */
const maxSuggestions = 50;

/**
 * Completion lists suggestions for the code at the cursor. It does not interfere with typing: Tab accepts the first
 * suggestion, and Enter only one that was chosen with the arrow keys.
 */
export class Completion {
  readonly element = h("div", { class: "completion", hidden: true });
  private readonly code: Code;
  private readonly edition: () => number;
  private readonly list = h("ul", { id: "completion", role: "listbox", "aria-label": "Suggestions" });
  private readonly help = h("p", { class: "help" });
  private readonly scheduleShow = eachFrame(() => this.show());
  private all: Suggestion[] = [];
  private before = ""; // the text before the cursor
  private typed = ""; // the part of the name that is already typed
  private chosen = -1; // the index of the suggestion that was chosen with the arrow keys

  /** `edition` returns the edition that the form has now. */
  constructor(code: Code, edition: () => number) {
    this.code = code;
    this.edition = edition;
    this.element.append(this.list, this.help);

    const { area } = code;
    area.setAttribute("aria-autocomplete", "list");
    area.setAttribute("aria-controls", this.list.id);
    area.addEventListener("input", (e) => {
      if ((e as InputEvent).inputType === "insertText" || !this.element.hidden) this.scheduleShow();
    });
    area.addEventListener("keydown", (e) => this.onKeyDown(e), { capture: true });
    for (const event of ["blur", "pointerdown"]) area.addEventListener(event, () => this.close());
    this.list.addEventListener("pointerdown", (e) => {
      e.preventDefault(); // the cursor stays in the code
      this.accept([...this.list.children].indexOf((e.target as Element).closest("li")!));
    });
  }

  private show() {
    const { area } = this.code;
    const before = area.value.slice(0, area.selectionStart);
    if (before === this.before && !this.element.hidden) return;

    this.before = before;
    const { typed, all } =
      area.selectionStart === area.selectionEnd
        ? suggestions(before, this.edition())
        : { typed: "", all: [] };
    this.typed = typed;
    this.all = all.slice(0, maxSuggestions);
    if (!this.all.length || document.activeElement !== area) return this.close();
    fill(
      this.list,
      ...this.all.map((s, i) =>
        h(
          "li",
          { id: `completion-${i}`, role: "option" },
          h("b", {}, s.name),
          h("span", { class: "muted" }, s.text),
        ),
      ),
    );
    this.element.hidden = false;

    const point = this.code.cursorPoint(typed.length);
    const maxLeft = this.code.element.clientWidth - this.element.offsetWidth;
    this.element.style.left = `${Math.max(0, Math.min(point.x, maxLeft))}px`;
    this.element.style.top = `${point.y}px`;
    this.choose(-1);
  }

  /** Updates an open list to what has been typed by now, and reports whether it is still open. */
  private refreshIfOpen(): boolean {
    if (!this.element.hidden) this.show();
    return !this.element.hidden;
  }

  private close() {
    this.element.hidden = true;
    this.code.area.removeAttribute("aria-activedescendant");
  }

  private choose(index: number) {
    this.list.children[this.chosen]?.removeAttribute("aria-selected");
    this.chosen = index;
    fill(this.help, this.all[Math.max(0, index)]?.help ?? "");

    const option = this.list.children[index];
    if (!option) return;
    option.setAttribute("aria-selected", "true");
    option.scrollIntoView({ block: "nearest" });
    this.code.area.setAttribute("aria-activedescendant", option.id);
  }

  private accept(index: number) {
    const found = this.all[index];
    this.close();
    if (found) insertText(this.code.area, found.name, this.code.area.selectionStart - this.typed.length);
  }

  private onKeyDown(e: KeyboardEvent) {
    if (!this.handleKey(e)) return;

    e.preventDefault();
    e.stopImmediatePropagation();
  }

  /** Acts on a key, and reports whether the key is consumed and must not reach the text area. */
  private handleKey(e: KeyboardEvent): boolean {
    if (e.key === " " && e.ctrlKey) {
      this.scheduleShow();
      return true;
    }

    if (!this.refreshIfOpen()) return false;
    if (e.ctrlKey || e.metaKey || e.altKey || e.isComposing) return false;

    if (e.key === "ArrowDown") {
      this.choose((this.chosen + 1) % this.all.length);
    } else if (e.key === "ArrowUp") {
      this.choose((Math.max(this.chosen, 0) + this.all.length - 1) % this.all.length);
    } else if (e.key === "Tab" && !e.shiftKey) {
      this.accept(Math.max(0, this.chosen));
    } else if (e.key === "Enter" && this.chosen >= 0) {
      this.accept(this.chosen);
    } else {
      if (/^(Escape|Enter|Arrow|Home|End|Page)/.test(e.key)) this.close();
      return e.key === "Escape";
    }
    return true;
  }
}
