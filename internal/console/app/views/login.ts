import { h } from "../shared/dom.ts";

/** Asks for a token of the admin API. */
export function askForToken(refused: boolean): Promise<string> {
  return new Promise((resolve) => {
    const input = h("input", {
      type: "password",
      id: "token",
      autocomplete: "off",
      required: true,
      autofocus: true,
    });

    // All requests wait for this dialog, so it must stay. Browsers close it on a second Escape, despite preventDefault.
    const stayOpen = { cancel: (event: Event) => event.preventDefault(), close: () => dialog.showModal() };
    const dialog: HTMLDialogElement = h(
      "dialog",
      { class: "login", "aria-label": "Log in", on: stayOpen },
      h(
        "form",
        {
          method: "dialog",
          on: {
            submit: (event) => {
              event.preventDefault();
              dialog.remove();
              resolve(input.value.trim());
            },
          },
        },
        h("h2", {}, "This gateway requires a token"),
        h(
          "p",
          { class: refused ? "bad" : "muted" },
          refused
            ? "The server does not accept that token."
            : "An admin can create one with: dgate-cli token create. It is forgotten when you close this tab.",
        ),
        h("label", { for: "token" }, "Token"),
        input,
        h("button", { class: "primary" }, "Continue"),
      ),
    );

    document.body.append(dialog);
    dialog.showModal();
  });
}
