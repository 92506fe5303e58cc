import { type Child, h } from "./dom.ts";
import type { Resource } from "./registry.ts";

/** Whether a resource is in a project that the Kubernetes controller deploys. */
export function ownedByKubernetes({ project = "" }: { project?: string }): boolean {
  return /^k8s\..+\/kubernetes$/.test(project);
}

/** Tells where to change a resource of the controller, which tags each one with the objects that it comes from. */
export function kubernetesNote(resource: Resource): Child {
  if (!ownedByKubernetes(resource)) return false;
  const sources = ((resource.tags ?? []) as string[]).flatMap((tag) => /^kubernetes:(\w+)\/(.+)/.exec(tag)?.slice(1).join(" ") ?? []);
  return note(`The controller undoes changes made here. Change ${sources.join(" or ") || "its source in Kubernetes"} instead.`);
}

/** Tells that a promotion will not last. */
export function promotionNote(names: string[]): Child {
  const shown = names.slice(0, 3).join(", ") + (names.length > 3 ? " and others" : "");
  return names.length > 0 && note(`After a promotion, the controller undoes the change of ${shown}.`);
}

function note(text: string): HTMLElement {
  return h("p", { class: "evidence is-warn managed" }, h("b", {}, "Managed by Kubernetes. "), text);
}
