import { button, h } from "../shared/dom.ts";
import type { Kind, Resource } from "../shared/registry.ts";

/** Whether resources of a kind are known by a text of which only the hash is stored: keys and tokens. */
function isBearer(kind: Kind): boolean {
  return ["hash", "value"].every((name) => kind.fields.some((field) => field.name === name));
}

/** Gives a new key or token a text that nobody can guess, if people have given none; other resources stay as they are. */
export function withText(kind: Kind, resource: Resource): Resource {
  if (!isBearer(kind) || resource.hash || resource.value) return resource;
  const alphabet = "abcdefghijklmnopqrstuvwxyz234567"; // 52 of them have 260 bits
  const bytes = crypto.getRandomValues(new Uint8Array(52));
  const random = Array.from(bytes, (byte) => alphabet[byte % 32]).join("");
  return { ...resource, value: `dgate_${resource.name}_${random}` };
}

/** Shows the text of a new key or token, this once. */
export function showText(text: string) {
  const dialog = h(
    "dialog",
    { "aria-label": "New credential", on: { close: () => dialog.remove() } },
    h("h2", {}, "Copy this value now"),
    h("p", { class: "muted" }, "It is not stored, and cannot be shown again."),
    h("pre", { class: "bearer" }, text),
    h(
      "div",
      { class: "actions" },
      copyButton(() => text),
      button("Done", () => dialog.close(), { class: "primary" }),
    ),
  );
  document.body.append(dialog);
  dialog.showModal();
}

/** A button that copies a text. Browsers allow that over HTTPS and on localhost. */
export function copyButton(text: () => string): HTMLButtonElement {
  return button("Copy", () => void navigator.clipboard.writeText(text()), {
    class: "quiet",
    disabled: !navigator.clipboard,
  });
}
