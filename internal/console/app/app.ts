import { loadAccess } from "./shared/access.ts";
import { ApiError, onTokenWanted } from "./shared/api.ts";
import { probe } from "./shared/connection.ts";
import { h } from "./shared/dom.ts";
import { fail } from "./shared/notice.ts";
import { watch } from "./shared/stream.ts";
import { shell } from "./shell.ts";
import { askForToken } from "./views/login.ts";

onTokenWanted(askForToken);
try {
  shell(await loadAccess());
  void probe();
  watch();
} catch (e) {
  if (e instanceof ApiError && e.status === 403)
    document.body.append(h("main", {}, h("h1", {}, "No access"), h("p", {}, e.message)));
  else fail(e);
}
