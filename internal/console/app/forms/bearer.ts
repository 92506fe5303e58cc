import { button, h } from "../shared/dom.ts";
import type { Kind, Resource } from "../shared/registry.ts";

/** Whether a kind is a credential of which only the hash is stored: a key or a token. */
function isBearer(kind: Kind): boolean {
  return ["hash", "value"].every((name) => kind.fields.some((field) => field.name === name));
}

/** Generates a random value for a new key or token, unless the user has given one. Other resources are unchanged. */
export function withText(kind: Kind, resource: Resource): Resource {
  if (!isBearer(kind) || resource.hash || resource.value) return resource;
  const alphabet = "abcdefghijklmnopqrstuvwxyz234567"; // 52 characters of 5 bits each give 260 bits
  const bytes = crypto.getRandomValues(new Uint8Array(52));
  const random = Array.from(bytes, (byte) => alphabet[byte % 32]).join("");
  return { ...resource, value: `dgate_${resource.name}_${random}` };
}

/** Shows the value of a new key or token in a dialog, because it cannot be read later. */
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

/** A button that copies a text. Browsers allow that only over HTTPS and on localhost. */
export function copyButton(text: () => string): HTMLButtonElement {
  return button("Copy", () => void navigator.clipboard.writeText(text()), {
    class: "quiet",
    disabled: !navigator.clipboard,
  });
}
