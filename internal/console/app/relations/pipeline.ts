import { api, exactData } from "../shared/api.ts";
import { type Card, card, note } from "../shared/card.ts";
import { type Child, h, link } from "../shared/dom.ts";
import type { Resource } from "../shared/registry.ts";
import { modulesOf, percentText, policyOf, type Share, stepsOf, type Step } from "../shared/use.ts";
import { endpoints } from "./access.ts";

/**
 * Lists the steps that a route's requests pass, in order: those of its namespace, its own and its service's, unless its
 * own wait for a login. Its module comes last.
 */
export function pipelineCard(route: Resource, share: Share): Card {
  const namespace = String(route.namespace);
  const moduleLink = (name: string) => link(["module", namespace, name], name);

  const stepItems = (list: Step[], origin: Child) =>
    list.map((step) =>
      h(
        "li",
        {},
        h(
          "span",
          {},
          step.module ? moduleLink(step.module) : policyOf(step),
          ...(step.module ? [] : modulesOf(step)).flatMap((name) => [" ", moduleLink(name)]),
          step.guard === true && " (guard)",
          step.public === true && " (public)",
          step.when && h("code", {}, ` when ${step.when}`),
        ),
        // A node can be in only one place, so each item gets a copy of the link.
        h("span", { class: "muted" }, origin instanceof Node ? origin.cloneNode(true) : origin),
      ),
    );

  return card({
    title: share.percent ? `Policies for ${share.percent} to ${share.service ?? "no service"}` : "Policies in effect",
    load: () =>
      Promise.all([
        exactData<Resource>(api("namespace", namespace)),
        share.service ? exactData<Resource>(api("service", namespace, share.service)) : undefined,
        stepOrderOf(route, share),
      ]),
    render([namespaceResource, service, order]) {
      const listed = [
        ...stepItems(stepsOf(namespaceResource), link(["namespace", namespace], "namespace")),
        ...stepItems(stepsOf(route).filter((step) => !step.origin), "this route"),
        ...stepItems(share.steps, "this share"),
        ...stepItems(stepsOf(service), link(["service", namespace, String(share.service)], "service")),
      ];
      const all = [
        // The lengths differ if a resource has changed between the requests.
        ...(order?.length === listed.length ? order.map((index) => listed[index]!) : listed),
        ...stepItems(stepsOf(route).filter((step) => step.origin), "this route, in front of the service"),
      ];

      const [entryModule] = (route.modules ?? []) as string[];
      return [
        all.length
          ? h("ol", { class: "pipeline" }, ...all)
          : note("None on the route, its service or its namespace."),
        entryModule &&
          note(
            "The hooks of module ",
            moduleLink(entryModule),
            all.length ? " run after these." : " run for each request.",
          ),
      ];
    },
  });
}

/** Asks the server for the order of a share's steps. The result is undefined if they run as they are listed. */
async function stepOrderOf(route: Resource, share: Share): Promise<number[] | undefined> {
  const all = await endpoints(String(route.namespace));
  return all.find(
    ({ route: name, service, percent }) =>
      name === route.name &&
      service === share.service &&
      (percent === undefined || percentText(percent) === share.percent),
  )?.stepOrder;
}
