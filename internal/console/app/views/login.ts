import { type Access, loadAccess } from "../shared/access.ts";
import { ApiError, keepToken } from "../shared/api.ts";
import { button, fill, h } from "../shared/dom.ts";

const refusal = "The server does not accept that token.";

/** Asks for a token of the admin API until the server accepts one, and returns its permissions. */
export function askForToken(refused: boolean): Promise<Access> {
  return new Promise((resolve) => {
    const input = h("input", { type: "password", id: "token", autocomplete: "off", required: true, autofocus: true });
    const problem = h("p", { class: "bad", role: "alert" }, refused && refusal);

    const submit = async (event: Event) => {
      event.preventDefault();
      const token = input.value.trim();
      input.value = "";

      try {
        resolve(await logIn(token));
        dialog.remove();
        reminder.remove();
      } catch (error) {
        fill(problem, error instanceof ApiError && error.status === 401 ? refusal : (error as Error).message);
        input.focus();
      }
    };

    const open = () => {
      reminder.remove();
      document.body.append(dialog);
      dialog.showModal();
    };

    // All requests wait for the login, so the page offers it again for as long as the dialog is closed.
    const reminder = h("div", { class: "logged-out" }, "You are not logged in.", button("Log in", open));
    const close = () => {
      dialog.remove();
      document.body.prepend(reminder);
    };

    const dialog: HTMLDialogElement = h(
      "dialog",
      { class: "login", "aria-label": "Log in", on: { close } },
      h(
        "form",
        { on: { submit } },
        h("h2", {}, "This gateway requires a token"),
        h(
          "p",
          { class: "muted" },
          "An admin can create one with: dgate-cli token create. It is forgotten when you close this tab.",
        ),
        h("label", { for: "token" }, "Token"),
        input,
        problem,
        h(
          "div",
          { class: "actions" },
          button("Close", () => dialog.close()),
          h("button", { class: "primary" }, "Continue"),
        ),
      ),
    );

    open();
  });
}

/** Keeps a token if it may use the console. */
async function logIn(token: string): Promise<Access> {
  // The browser would refuse to send such a header.
  const foreign = /[^ -~]/u.exec(token);
  if (foreign) throw new Error(`A token cannot contain the character ${foreign[0]}. Paste only the token itself.`);

  const access = await loadAccess(token);
  keepToken(token);
  return access;
}
