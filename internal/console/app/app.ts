import { type Access, loadAccess } from "./shared/access.ts";
import { ApiError, endLogin, hasToken, onSessionBack, onTokenWanted } from "./shared/api.ts";
import { probe } from "./shared/connection.ts";
import { button, h } from "./shared/dom.ts";
import { fail } from "./shared/notice.ts";
import { watch } from "./shared/stream.ts";
import { restart, shell } from "./shell.ts";
import { askForToken } from "./views/login.ts";

/** The user for whom the page was built. */
let user: Access | undefined;

/** Loads the page again if the user or their rights have changed. Then it never returns, so waiting requests end. */
async function continueAs(access: Access) {
  if (!user || JSON.stringify(access) === JSON.stringify(user)) return;
  restart();
  await new Promise(() => {});
}

/** Notices a login in another tab, also of a user without access. Other requests report any other failure. */
function checkUser() {
  if (!user) return;
  loadAccess().then(continueAs, (error: ApiError) => {
    if (error.status === 403) restart();
  });
}

function noAccess(error: ApiError): HTMLElement {
  // The drafts stay, so that a login with the wrong account does not cost another user's work.
  const logOut = (hasToken() || !!error.logout) && button("Log out", () => endLogin(error.logout));
  return h("main", {}, h("h1", {}, "No access"), h("p", {}, error.message), logOut);
}

onTokenWanted((refused) => askForToken(refused).then(continueAs));
onSessionBack(checkUser);
addEventListener("focus", checkUser);

try {
  user = await loadAccess();
  shell(user);
  void probe();
  watch();
} catch (e) {
  if (e instanceof ApiError && e.status === 403) document.body.append(noAccess(e));
  else fail(e);
}
