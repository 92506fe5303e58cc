import { mayWrite } from "../shared/access.ts";
import { api, exactData } from "../shared/api.ts";
import { type Card, card, note } from "../shared/card.ts";
import { h, link } from "../shared/dom.ts";
import type { Resource } from "../shared/registry.ts";

const maxShown = 5;

/** Shows the first documents of a collection. */
export function documentsCard(namespace: string, collection: string): Card {
  const path = ["document", namespace, collection];
  const row = ({ id, data }: Resource) =>
    h("li", {}, link([...path, String(id)], String(id)), h("code", {}, JSON.stringify(data ?? null).slice(0, 300)));

  return card({
    title: "Documents",
    action: mayWrite(namespace) && link(["document", "+", namespace, collection], "New document"),
    // One more than is shown reveals whether there are others.
    load: () => exactData<Resource[]>(`${api(...path)}?limit=${maxShown + 1}`),
    render: (documents) => [
      documents.length
        ? h("ul", { class: "documents" }, ...documents.slice(0, maxShown).map(row))
        : note("There are none yet. Modules read and write them with ", h("code", {}, "dgate/state"), "."),
      documents.length > maxShown && note(link(path, "Show all documents")),
    ],
  });
}
