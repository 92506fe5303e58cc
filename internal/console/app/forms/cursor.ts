import { placeOf } from "./errors.ts";
import { reveal } from "./optional.ts";

/** Notes the cursor and the scroll positions in a view. The result restores them once its form has been replaced. */
export function noteCursor(view: HTMLElement): () => void {
  const page = view.parentElement;
  const pageTop = page?.scrollTop;
  const { scrollTop, scrollLeft } = view.querySelector(".code") ?? {};

  const focused = view.querySelector<HTMLInputElement>("[data-at]:focus");
  const place = focused && placeOf(focused);
  const { selectionStart, selectionEnd } = focused ?? {};

  return () => {
    const inputs = [...view.querySelectorAll<HTMLInputElement>(":is(input, textarea, select)[data-at]")];
    const successor = inputs.find((input) => placeOf(input) === place);
    if (successor) {
      reveal(successor);
      successor.focus({ preventScroll: true });
      // Selects and checkboxes have no selection.
      if (typeof selectionStart === "number") successor.setSelectionRange(selectionStart, selectionEnd ?? null);
    }

    view.querySelector(".code")?.scrollTo({ top: scrollTop, left: scrollLeft });
    page?.scrollTo({ top: pageTop });
  };
}
