import { mayEndCanary, type Target } from "../candidate/running.ts";
import { actionButton } from "../shared/action.ts";
import { ApiError, api, data, type Finding } from "../shared/api.ts";
import { dependents } from "../shared/dependents.ts";
import { button, type Child, fill, h, href } from "../shared/dom.ts";
import { count } from "../shared/format.ts";
import { tell, warningLines } from "../shared/notice.ts";
import { type Kind, keyOf, nameOf, type Resource, title } from "../shared/registry.ts";
import type { Dependent } from "../shared/store.ts";
import { apply, type Operation } from "../forms/change.ts";
import { deleteCommand } from "../forms/command.ts";

/** Asks whether to delete a resource, together with those that depend on it. */
export async function remove(kind: Kind, resource: Resource, deleted: () => void) {
  const body = h("div", {}, h("p", { class: "muted" }, "Looking for dependent resources …"));
  const problem = h("p", { class: "bad", role: "alert" });
  const deleteButton = actionButton("Delete", () => run(), { class: "danger", disabled: true });

  const dialog = h(
    "dialog",
    { class: "ask", "aria-label": `Delete ${kind.name}`, on: { close: () => dialog.remove() } },
    h("h2", {}, `Delete ${kind.name} ${nameOf(kind, resource)}?`),
    body,
    problem,
    h(
      "div",
      { class: "actions" },
      button("Cancel", () => dialog.close()),
      deleteButton,
    ),
  );

  document.body.append(dialog);
  dialog.showModal();
  let toDelete: Dependent[] = [];

  const run = async () => {
    const targets = toDelete.map(({ kind, resource }): Target => [kind.name, ...keyOf(kind, resource)]);

    try {
      if (!(await mayEndCanary("Delete", targets))) return;

      const warnings = await sendDeletion(kind, resource, toDelete);
      dialog.close();
      deleted();
      tell(`${title(kind.name)} ${nameOf(kind, resource)} is deleted.`, warnings);
      // Go to the list. That of documents has the namespace and the collection in its path.
      const listPathLength = kind.keys.length === 3 ? 2 : 0;
      location.hash = href(kind.name, ...keyOf(kind, resource).slice(0, listPathLength));
    } catch (error) {
      fill(problem, (error as Error).message);
    }
  };

  try {
    const { deleted: others, blocking } = await dependents(kind, resource);
    toDelete = [...others, { kind, resource }];
    fill(body, ...(blocking.length ? describeBlocking(blocking) : describeDeletion(toDelete)));

    const { warnings } = await apply(toDelete.map(deleteOperation), true);
    body.prepend(...warningLines(warnings));
    deleteButton.disabled = false;
  } catch (error) {
    fill(problem, (error as Error).message);
  }
}

/** Deletes a resource with its dependents, and returns the warnings. It is no error if the resource is gone. */
async function sendDeletion(kind: Kind, resource: Resource, toDelete: Dependent[]): Promise<Finding[]> {
  try {
    return (await apply(toDelete.map(deleteOperation))).warnings;
  } catch (error) {
    // The response may have been lost, to this attempt or to an earlier one.
    const lookupError = await data(api(kind.name, ...keyOf(kind, resource))).then(
      () => undefined,
      (cause: ApiError) => cause,
    );
    if (lookupError?.status === 404) return [];

    const isUnknown = error instanceof ApiError && error.inconclusive && lookupError;
    throw isUnknown ? new Error(`It is not known whether the ${kind.name} was deleted. ${error.message}`) : error;
  }
}

/** Describes the deletion of resources, of which the last is the one that the user has chosen. */
function describeDeletion(toDelete: Dependent[]): Child[] {
  const others = toDelete.slice(0, -1);
  const commands = toDelete.map(({ kind, resource }) => deleteCommand(kind, resource));
  return [
    others.length > 0 && h("p", {}, `${count(others.length, "dependent resource")} will also be deleted:`),
    others.length > 0 && resourceList("Dependent resources", others),
    h("p", { class: "muted" }, "Equivalent command:"),
    h("pre", { class: "commands", tabindex: 0 }, commands.join("\n")),
  ];
}

function describeBlocking(blocking: Dependent[]): Child[] {
  return [
    h("p", {}, "These resources depend on it, but also serve others. Edit or delete them first:"),
    resourceList("Blocking resources", blocking),
  ];
}

function resourceList(label: string, resources: Dependent[]): HTMLElement {
  return h(
    "ul",
    { class: "dependents", tabindex: 0, "aria-label": label },
    ...resources.map(({ kind, resource }) =>
      h("li", {}, h("span", { class: "muted" }, kind.name), " ", keyOf(kind, resource).join("/")),
    ),
  );
}

function deleteOperation({ kind, resource }: Dependent): Operation {
  return {
    kind: kind.name,
    delete: Object.fromEntries(kind.keys.map((key) => [key, String(resource[key])])),
    ifVersion: resource.version!,
  };
}
