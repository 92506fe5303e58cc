import type { FieldError } from "../shared/api.ts";
import { button, fill, h } from "../shared/dom.ts";
import { count } from "../shared/format.ts";
import type { Code, Position } from "./code.ts";

/** An error. It has a position if it is in the text that is being edited. */
interface Mistake {
  text: string;
  position?: Position;
}

/** Mistakes lists errors below the code and underlines them in it. Screen readers announce them when they change. */
export class Mistakes {
  readonly element = h("ul", { class: "mistakes" });
  /** The text for screen readers. */
  readonly said = h("p", { class: "unseen", role: "status" });
  private readonly code: Code;

  constructor(code: Code) {
    this.code = code;
  }

  /** `name` is the name of the module, which the server uses as the file name in its errors. */
  show(mistakes: FieldError[], name: string) {
    const all = mistakes.map(({ problem }) => parseProblem(problem, name));
    this.code.mark(all.flatMap((m) => m.position ?? []));
    this.code.area.setAttribute("aria-invalid", String(all.length > 0));
    fill(this.element, ...mistakes.map(({ problem }) => h("li", {}, problemElement(this.code, problem, name))));

    const [first] = all;
    let announcement = this.said.textContent && "No errors";
    if (first) {
      const where = first.position ? `Line ${first.position.line}: ` : "";
      announcement = `${count(all.length, "error")}. ${where}${first.text}`;
    }
    if (announcement !== this.said.textContent) fill(this.said, announcement);
  }
}

/** Shows a problem. If it has a position in the code, it is a button that moves the cursor there. */
export function problemElement(code: Code, problem: string, name: string): HTMLElement {
  const { text, position } = parseProblem(problem, name);
  if (!position) return h("span", { class: "bad" }, text);

  const jump = button("", () => code.goTo(position), { class: "quiet place" });
  fill(jump, h("span", { class: "muted" }, `${position.line}:${position.column}`), h("span", { class: "bad" }, text));
  return jump;
}

/** Splits the position from an error of the server, as in `hello.ts:3:7: Unexpected ";"`, if it is in this module. */
function parseProblem(problem: string, name: string): Mistake {
  const match = /^(.+?):(\d+):(\d+): ([^]*)$/.exec(problem);
  if (!match || match[1]!.replace(/\.\w+$/, "") !== name.replace(/\.\w+$/, "")) return { text: problem };
  return { text: match[4]!, position: { line: Number(match[2]), column: Number(match[3]) } };
}
