/** Replaces the selection, or the range from `from` to `to`, as if the text were typed, so that it can be undone. */
export function insertText(
  area: HTMLTextAreaElement,
  text: string,
  from = area.selectionStart,
  to = area.selectionEnd,
) {
  area.focus();
  area.setSelectionRange(from, to);
  // This is the only way of changing the text that browsers can undo.
  document.execCommand(text ? "insertText" : "delete", false, text);
}

/** Makes Tab and new lines indent the code. Right after Escape, Tab moves the focus, as it does elsewhere. */
export function enableIndenting(area: HTMLTextAreaElement) {
  let afterEscape = false;
  area.addEventListener("blur", () => {
    afterEscape = false;
  });

  area.addEventListener("keydown", (e) => {
    if (area.readOnly || e.defaultPrevented || e.isComposing || e.key === "Shift") return;

    const wasAfterEscape = afterEscape;
    afterEscape = e.key === "Escape";
    if (e.key !== "Tab" || wasAfterEscape || e.ctrlKey || e.metaKey || e.altKey) return;
    e.preventDefault();
    indent(area, e.shiftKey);
  });

  area.addEventListener("beforeinput", (e) => {
    if (e.inputType === "insertLineBreak") {
      e.preventDefault();
      breakLine(area);
    } else if (e.inputType === "insertText" && closesBlock(area, e.data)) {
      e.preventDefault();
      const removed = Math.min(indentUnitOf(area.value).length, lineBeforeCursor(area).length);
      insertText(area, e.data!, area.selectionStart - removed);
    }
  });
}

/** Reports whether a typed character closes a block on a line of its own, which is then indented one level less. */
function closesBlock(area: HTMLTextAreaElement, character: string | null): boolean {
  return (
    /^[})\]]$/.test(character ?? "") &&
    area.selectionStart === area.selectionEnd &&
    /^\s+$/.test(lineBeforeCursor(area))
  );
}

/**
 * Starts a line with the indentation of the one before, or one level more after an opening bracket. A closing bracket
 * that follows then gets its own line.
 */
function breakLine(area: HTMLTextAreaElement) {
  const line = lineBeforeCursor(area);
  const sameLevel = "\n" + /^\s*/.exec(line)![0];
  const newLine = /[{([]\s*$/.test(line) ? sameLevel + indentUnitOf(area.value) : sameLevel;
  const closes = newLine !== sameLevel && /^[})\]]/.test(area.value.slice(area.selectionEnd));
  const cursor = area.selectionStart + newLine.length;

  insertText(area, newLine + (closes ? sameLevel : ""));
  area.setSelectionRange(cursor, cursor);
}

/** The whitespace of one level of indentation in a text. */
function indentUnitOf(text: string): string {
  return /^(\t| {2,4})\S/m.exec(text)?.[1] ?? "  ";
}

/** The text from the start of the cursor's line to the cursor. */
function lineBeforeCursor(area: HTMLTextAreaElement): string {
  return area.value.slice(startOfLine(area), area.selectionStart);
}

function startOfLine(area: HTMLTextAreaElement): number {
  return area.value.lastIndexOf("\n", area.selectionStart - 1) + 1;
}

/** Inserts one level of indentation, or shifts the lines if several are selected. `outdent` shifts them to the left. */
function indent(area: HTMLTextAreaElement, outdent: boolean) {
  const { value, selectionStart, selectionEnd } = area;
  const unit = indentUnitOf(value);
  if (!outdent && !value.slice(selectionStart, selectionEnd).includes("\n")) return insertText(area, unit);

  const start = startOfLine(area);
  const old = value.slice(start, selectionEnd);
  const shifted = outdent
    ? old.replace(/^(?:\t| {1,4})/gm, (space) => space.slice(unit.length))
    : old.replace(/^(?=.)/gm, unit);
  if (shifted === old) return;

  insertText(area, shifted, start, selectionEnd);
  if (selectionStart === selectionEnd) return;
  area.setSelectionRange(start, start + shifted.length);
}
