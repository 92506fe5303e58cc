/** Replaces what is selected as if it were typed, so that it can be undone. */
export function type(
  area: HTMLTextAreaElement,
  text: string,
  from = area.selectionStart,
  to = area.selectionEnd,
) {
  area.focus();
  area.setSelectionRange(from, to);
  // The one way to change a text that browsers can undo.
  document.execCommand(text ? "insertText" : "delete", false, text);
}

/** Has Tab and new lines indent code. After Esc, Tab leaves the text, as it does elsewhere. */
export function indenting(area: HTMLTextAreaElement) {
  let leaving = false;
  area.addEventListener("blur", () => (leaving = false));
  area.addEventListener("keydown", (e) => {
    if (area.readOnly || e.defaultPrevented || e.isComposing || e.key === "Shift") return;
    const left = leaving;
    leaving = e.key === "Escape";
    if (e.key !== "Tab" || left || e.ctrlKey || e.metaKey || e.altKey) return;
    e.preventDefault();
    tab(area, e.shiftKey);
  });
  area.addEventListener("beforeinput", (e) => {
    if (e.inputType === "insertLineBreak") {
      e.preventDefault();
      enter(area);
    } else if (e.inputType === "insertText" && closesBlock(area, e.data)) {
      e.preventDefault();
      const back = Math.min(unitOf(area.value).length, before(area).length);
      type(area, e.data!, area.selectionStart - back);
    }
  });
}

/** Whether a letter closes a block on a line of its own, which stands where the block began. */
function closesBlock(area: HTMLTextAreaElement, letter: string | null): boolean {
  return (
    /^[})\]]$/.test(letter ?? "") && area.selectionStart === area.selectionEnd && /^\s+$/.test(before(area))
  );
}

/** Begins a line as far in as the one before, or further after an open bracket; what closes that gets its own line. */
function enter(area: HTMLTextAreaElement) {
  const line = before(area),
    start = "\n" + /^\s*/.exec(line)![0];
  const inside = /[{([]\s*$/.test(line) ? start + unitOf(area.value) : start;
  const closes = inside !== start && /^[})\]]/.test(area.value.slice(area.selectionEnd));
  const cursor = area.selectionStart + inside.length;
  type(area, inside + (closes ? start : ""));
  area.setSelectionRange(cursor, cursor);
}

/** What one step of indentation is in a text. */
function unitOf(text: string): string {
  return /^(\t| {2,4})\S/m.exec(text)?.[1] ?? "  ";
}

/** The line of the cursor, up to it. */
function before(area: HTMLTextAreaElement): string {
  return area.value.slice(startOfLine(area), area.selectionStart);
}

function startOfLine(area: HTMLTextAreaElement): number {
  return area.value.lastIndexOf("\n", area.selectionStart - 1) + 1;
}

function tab(area: HTMLTextAreaElement, back: boolean) {
  const { value, selectionStart, selectionEnd } = area,
    unit = unitOf(value);
  if (!back && !value.slice(selectionStart, selectionEnd).includes("\n")) return type(area, unit);
  const start = startOfLine(area);
  const old = value.slice(start, selectionEnd);
  const shifted = back
    ? old.replace(/^(?:\t| {1,4})/gm, (space) => space.slice(unit.length))
    : old.replace(/^(?=.)/gm, unit);
  if (shifted === old) return;
  type(area, shifted, start, selectionEnd);
  if (selectionStart === selectionEnd) return;
  area.setSelectionRange(start, start + shifted.length);
}
