import { type Child, h } from "./dom.ts";
import type { Resource } from "./registry.ts";

/** Whether a resource is in a project that the Kubernetes controller deploys. */
export function ownedByKubernetes({ project = "" }: { project?: string }): boolean {
  return /^k8s\..+\/kubernetes$/.test(project);
}

/** Tells where to change a resource of the controller, which tags each one with the objects that it comes from. */
export function kubernetesNote(resource: Resource): Child {
  if (!ownedByKubernetes(resource)) return false;

  const tags = (resource.tags ?? []) as string[];

  // The reason is URL-encoded, and split over several tags because one is too short for it.
  const reason = tags.map((tag) => /^invalid-\d+:(.*)/.exec(tag)?.[1] ?? "").join("");
  const fault =
    reason && `It responds with 500, because its source is invalid: ${new URLSearchParams(`r=${reason}`).get("r")}. `;

  const sources = tags.flatMap((tag) => /^kubernetes:(\w+)\/(.+)/.exec(tag)?.slice(1).join(" ") ?? []);
  const origin = sources.join(" or ") || "its source in Kubernetes";
  return note(`${fault}The controller undoes changes made here. Change ${origin} instead.`);
}

/** Warns that the controller will undo the promoted change of these resources. */
export function promotionNote(names: string[]): Child {
  const shown = names.slice(0, 3).join(", ") + (names.length > 3 ? " and others" : "");
  return names.length > 0 && note(`After a promotion, the controller undoes the change of ${shown}.`);
}

function note(text: string): HTMLElement {
  return h("p", { class: "evidence is-warn managed" }, h("b", {}, "Managed by Kubernetes. "), text);
}
