import { draftsSettled } from "../candidate/drafts.ts";
import { canaryNote } from "../candidate/running.ts";
import { type Kept, restore } from "../drafts/kept.ts";
import { noteCursor } from "../forms/cursor.ts";
import type { Draft } from "../forms/edits.ts";
import { presets } from "../forms/presets.ts";
import { relations } from "../relations/relations.ts";
import { home, mayWriteKind } from "../shared/access.ts";
import { actionButton } from "../shared/action.ts";
import { type ApiError, api, exactData } from "../shared/api.ts";
import type { Card } from "../shared/card.ts";
import { onReconnect } from "../shared/connection.ts";
import { type Child, fill, h, href, link } from "../shared/dom.ts";
import { ago } from "../shared/format.ts";
import { kubernetesNote } from "../shared/kubernetes.ts";
import { type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";
import { empty, head, headOf, replaceAddress, type View } from "../shared/view.ts";
import { Editor } from "./editor.ts";
import { remove } from "./remove.ts";

/**
 * The page of one resource: its relations and its form. A path that begins with + is that of a new one. `kept` has the
 * edits from before a reload.
 */
export function resource(kind: Kind, path: string[], kept?: Kept): View {
  const isNew = path[0] === "+";
  const heading = isNew ? `New ${kind.name}` : path.at(-1)!;
  const element = h("div", { class: "view" }, head(heading));
  const cardContainer = h("div", { class: "cards" });
  const noteContainer = h("div");
  let editor: Editor | undefined;
  let cards: Card[] = [];
  let note: Card | undefined;
  let closed = false;
  let pending = kept;

  const openedAt = kept?.address ?? location.hash;
  const address = () => (isNew && editor?.exists ? href(kind.name, ...keyOf(kind, editor.stored)) : openedAt);

  /** Makes this the page of the resource that it has created. The form stays, so that no key press is lost. */
  const updateAddress = () => {
    if (!closed && location.hash === openedAt && address() !== openedAt) replaceAddress(address());
  };

  const showCards = () => {
    for (const card of cards) card.close();
    cards = !closed && editor?.exists ? relations(kind, editor.stored) : [];
    fill(cardContainer, ...cards.map((card) => card.element));

    note?.close();
    const key = editor?.exists ? keyOf(kind, editor.stored) : !isNew && path;
    note = !closed && key ? canaryNote(kind, key) : undefined;
    fill(noteContainer, note?.element);
  };

  const show = (next: Editor) => {
    const { stored } = next;
    const restoreCursor = noteCursor(element);
    editor?.close();
    editor = next;
    pending = undefined;
    if (closed) editor.close();

    const deleted = () => {
      editor?.close();
      editor = undefined;
    };

    showCards();
    fill(
      element,
      breadcrumbs(kind, stored),
      editor.exists ? header(kind, stored, deleted) : headOf(kind.name, `New ${kind.name}`),
      kubernetesNote(stored),
      noteContainer,
      cardContainer,
      editor.element,
    );
    restoreCursor();
    updateAddress();
  };

  const edit = (stored: Resource, draft?: Draft) => show(new Editor(kind, stored, { edit, show }, draft));

  const begin = (latest: Resource) => {
    if (!kept) return edit(latest);
    const { stored, draft } = restore(kind, kept, latest);
    edit(stored, draft);
    if (kept.tried) editor?.markTried(kept.address);
    dispatchEvent(new Event(draftsSettled)); // the server may have these edits by now
  };

  const loadFailed = (error: ApiError) => {
    // A draft outlasts its resource.
    if (kept && error.status === 404) begin(Object.fromEntries(kind.keys.map((name, i) => [name, path[i]])));
    else fill(element, head(heading), noteContainer, empty(error.message));
  };

  const load = () =>
    exactData<Resource>(api(kind.name, ...path)).then(
      (stored) => editor ?? begin(stored),
      (error: ApiError) => editor ?? loadFailed(error),
    );

  showCards(); // a canary may be creating a resource that does not exist yet
  if (isNew) begin(prefilled(kind, path.slice(1)));
  else void load();
  const unsubscribe = onReconnect(() => editor ?? load());

  return {
    get title() {
      return editor?.exists ? nameOf(kind, editor.stored) : heading;
    },
    element,
    unsaved: () => editor?.unsaved() ?? pending !== undefined,
    kept: () => editor?.kept(address()) ?? pending,
    resume() {
      closed = false;
      showCards();
      updateAddress();
      if (editor) editor.resume();
      else void load();
    },
    close() {
      closed = true;
      unsubscribe();
      showCards();
      editor?.close();
    },
  };
}

/** The initial values for a path such as `default/consumer=ada`. A link can set only key fields and references. */
function prefilled(kind: Kind, [namespace = home(), ...pairs]: string[]): Resource {
  const values: Resource = { ...presets[kind.name], ...(kind.keys.length > 1 && { namespace }) };
  for (const pair of pairs) {
    const [, name = "collection", value] = /^(?:(\w+)=)?(.*)/.exec(pair)!;
    const settable = kind.fields.some(
      (field) => field.name === name && field.type === "string" && (field.refers || kind.keys.includes(name)),
    );
    if (settable) values[name] = value;
  }

  return values;
}

function breadcrumbs(kind: Kind, stored: Resource): HTMLElement {
  const parentKeys = keyOf(kind, stored).slice(0, -1);
  const [namespace, collection] = parentKeys;

  const trail: Child[] = collection
    ? [
        link(["collection"], "Collections"),
        link(["collection", ...parentKeys], collection),
        link([kind.name, ...parentKeys], title(kind.plural)),
      ]
    : [link([kind.name], title(kind.plural))];

  if (namespace && stored.version !== undefined) trail.unshift(link(["namespace", namespace], namespace));
  return h("nav", { class: "breadcrumbs", "aria-label": "Breadcrumbs" }, ...trail);
}

function header(kind: Kind, stored: Resource, deleted: () => void): HTMLElement {
  const key = keyOf(kind, stored);
  const filter = `${kind.name}:${key.join("/")}`;
  const owner = stored.project ? `in project ${stored.project}, ` : "";
  const action = (path: string[], text: string) => h("a", { class: "button", href: href(...path) }, text);

  return headOf(
    kind.name,
    nameOf(kind, stored),
    h("span", { class: "muted" }, `${owner}changed ${ago(stored.updatedAt!)}, version ${stored.version}`),
    ["route", "service"].includes(kind.name) && action(["overview", "1h", filter], "Traffic"),
    ["route", "service", "consumer"].includes(kind.name) && action(["live", filter], "Requests"),
    kind.name === "collection" && action(["document", ...key], "Documents"),
    action(["history", kind.name, ...key], "History"),
    mayWriteKind(kind.name, key[0]) && actionButton("Delete", () => remove(kind, stored, deleted)),
  );
}
