import { loadAccess } from "./shared/access.ts";
import { onTokenWanted } from "./shared/api.ts";
import { probe } from "./shared/connection.ts";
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
  fail(e);
}
