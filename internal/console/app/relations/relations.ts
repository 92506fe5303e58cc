import { busiestCard } from "../overview/busiest.ts";
import { isEverywhere, mayWriteKind } from "../shared/access.ts";
import type { Card } from "../shared/card.ts";
import { link } from "../shared/dom.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import type { Dependent } from "../shared/store.ts";
import { servicesOf, sharesOf } from "../shared/use.ts";
import { accessCard } from "./access.ts";
import { certificatesCard } from "./certificates.ts";
import { documentsCard } from "./documents.ts";
import { healthCard } from "./health.ts";
import { keyUseCard } from "./keyuse.ts";
import { keysCard } from "./keys.ts";
import { pipelineCard } from "./pipeline.ts";
import { requestsCard } from "./requests.ts";
import { runsCard } from "./runs.ts";
import { usageCard } from "./usage.ts";
import { usersCard } from "./users.ts";

/** The cards that show how a stored resource relates to others. */
export function relations(kind: Kind, resource: Resource): Card[] {
  const namespace = String(resource.namespace);
  const name = String(resource.name);
  const createLink = (other: string) =>
    mayWriteKind(other, namespace) && link([other, "+", namespace, `${kind.name}=${name}`], `New ${other}`);

  switch (kind.name) {
    case "route": {
      const upstreams = servicesOf(resource).map((service) =>
        healthCard(namespace, service, link(["service", namespace, service], `Service ${service}`)),
      );
      const pipelines = sharesOf(resource).map((share) => pipelineCard(resource, share));
      return [
        requestsCard(namespace, name),
        accessCard(resource),
        ...pipelines,
        ...upstreams,
        busiestCard({ namespace, route: name }),
      ];
    }
    case "service":
      return [
        healthCard(namespace, name),
        usersCard(kind, resource, {
          title: "Routes",
          among: ["route"],
          none: "No route proxies to this service.",
          describe: describeRequests,
          action: createLink("route"),
        }),
        busiestCard({ namespace, service: name }),
      ];
    case "module":
      return [
        ...(resource.schedule ? [runsCard(namespace, name)] : []),
        usersCard(kind, resource, {
          title: "Used by",
          among: ["namespace", "service", "route"],
          none: "No route, service or namespace lists this module.",
          describe: describeRequests,
        }),
      ];
    case "consumer":
      return [keysCard(kind, resource, createLink("key")), usageCard(namespace, name)];
    case "collection":
      return [documentsCard(namespace, name)];
    case "key":
      return [keyUseCard(namespace, name)];
    case "domain":
      return isEverywhere() ? [certificatesCard(namespace, name)] : [];
    default:
      return [];
  }
}

/** Describes the requests that are handled by a resource that uses a service or module. */
function describeRequests({ kind, resource }: Dependent): string {
  if (kind.name !== "route") return `all routes of this ${kind.name}`;

  const [methods, paths] = [resource.methods, resource.paths] as string[][];
  return `${methods![0] === "*" ? "" : methods!.join(", ")} ${paths!.join(", ")}`;
}
