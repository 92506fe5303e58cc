import type { Finding } from "./api.ts";
import { ruleDocs } from "./docs.ts";
import { button, h } from "./dom.ts";

const container = h("div", { class: "notices", role: "status" });
document.body.append(container);

/** Reports a success for a few seconds. With warnings, the notice stays until it is closed. */
export function tell(text: string, warnings: Finding[] = []) {
  show(text, "notice", warnings.length ? 0 : 4000, warnings);
}

/** Renders the warnings of a change, each with a link to its rule. */
export function warningLines(warnings: Finding[]): HTMLElement[] {
  return warnings.map(({ message, rule }) =>
    h("p", { class: "warn" }, `Warning: ${message}`, ...(rule ? [" ", ruleDocs(rule)] : [])),
  );
}

/** Shows an error until the user closes it or another notice replaces it. An aborted request is ignored. */
export function fail(error: unknown) {
  if (error instanceof Error && error.name === "AbortError") return;
  show(error instanceof Error ? error.message : String(error), "notice bad", 0);
}

function show(text: string, className: string, timeout: number, warnings: Finding[] = []) {
  const notice = h(
    "div",
    { class: className, "data-text": text },
    h("div", {}, text, ...warningLines(warnings)),
    button("Close", () => notice.remove(), { class: "quiet" }),
  );

  // Unread warnings stay, unless the same action was repeated, which outdates them.
  const unread = [...container.children].filter(
    (old) => old.querySelector(".warn") && old.getAttribute("data-text") !== text,
  );
  container.replaceChildren(...unread.slice(-2), notice);
  container.scrollTop = notice.offsetTop;
  if (timeout) setTimeout(() => notice.remove(), timeout);
}
