import { eachFrame, fill, h } from "../shared/dom.ts";
import type { Code } from "./code.ts";
import { type } from "./keys.ts";
import { type Suggestion, suggestions } from "./suggestions.ts";

/** How many suggestions are shown. */
const most = 50;

/**
 * Completion lists what can stand at the cursor. Typing goes on as if it were not there: Tab takes the first
 * suggestion, and Enter only one that was chosen with the arrows.
 */
export class Completion {
  readonly element = h("div", { class: "completion", hidden: true });
  private readonly code: Code;
  private readonly edition: () => number;
  private readonly list = h("ul", { id: "completion", role: "listbox", "aria-label": "Suggestions" });
  private readonly help = h("p", { class: "help" });
  private readonly look = eachFrame(() => this.show());
  private all: Suggestion[] = [];
  private before = ""; // the text before the cursor
  private typed = "";
  private chosen = -1;

  /** `edition` is what the form says now. */
  constructor(code: Code, edition: () => number) {
    [this.code, this.edition] = [code, edition];
    this.element.append(this.list, this.help);
    const { area } = code;
    area.setAttribute("aria-autocomplete", "list");
    area.setAttribute("aria-controls", this.list.id);
    area.addEventListener("input", (e) => {
      if ((e as InputEvent).inputType === "insertText" || !this.element.hidden) this.look();
    });
    area.addEventListener("keydown", (e) => this.key(e), { capture: true });
    for (const event of ["blur", "pointerdown"]) area.addEventListener(event, () => this.close());
    this.list.addEventListener("pointerdown", (e) => {
      e.preventDefault(); // the cursor stays in the code
      this.take([...this.list.children].indexOf((e.target as Element).closest("li")!));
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
    [this.typed, this.all] = [typed, all.slice(0, most)];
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
    const place = this.code.cursor(typed.length);
    this.element.style.left = `${Math.max(0, Math.min(place.x, this.code.element.clientWidth - this.element.offsetWidth))}px`;
    this.element.style.top = `${place.y}px`;
    this.choose(-1);
  }

  /** Tells whether there is a list, which is of what is typed by now. */
  private open(): boolean {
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

  private take(index: number) {
    const found = this.all[index];
    this.close();
    if (found) type(this.code.area, found.name, this.code.area.selectionStart - this.typed.length);
  }

  private key(e: KeyboardEvent) {
    if (e.key === " " && e.ctrlKey) this.look();
    else if (!this.open() || e.ctrlKey || e.metaKey || e.altKey || e.isComposing) return;
    else if (e.key === "ArrowDown") this.choose((this.chosen + 1) % this.all.length);
    else if (e.key === "ArrowUp")
      this.choose((Math.max(this.chosen, 0) + this.all.length - 1) % this.all.length);
    else if (e.key === "Tab" && !e.shiftKey) this.take(Math.max(0, this.chosen));
    else if (e.key === "Enter" && this.chosen >= 0) this.take(this.chosen);
    else {
      if (/^(Escape|Enter|Arrow|Home|End|Page)/.test(e.key)) this.close();
      if (e.key !== "Escape") return;
    }
    e.preventDefault();
    e.stopImmediatePropagation();
  }
}
