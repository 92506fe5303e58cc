import { api, data } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { type Child, h, link } from "../shared/dom.ts";
import type { Resource } from "../shared/registry.ts";
import { percentText } from "../shared/use.ts";

/** One path of a route, with its guards: see `GET /dgate/api/v1/audit`. */
export interface Endpoint {
  access: Level;
  namespace: string;
  route: string;
  guards: { name: string; when?: string; partial?: boolean }[];
  public?: boolean;
  service?: string;
  percent?: number;
  stepOrder?: number[];
  caveat?: string;
  denial?: { all: boolean; reason: string };
  sharesServiceWith?: string;
}

const levels = {
  public: { label: "Public", tone: "warn", text: "No policy requires credentials or an allowed address." },
  unknown: { label: "Unknown", tone: "", text: "Public, unless one of these steps rejects the client:" },
  conditional: {
    label: "Conditional",
    tone: "warn",
    text: "Some requests can skip the guards:",
  },
  guarded: { label: "Guarded", tone: "good", text: "Requests must pass" },
  denied: { label: "Denied", tone: "bad", text: "All requests get 403." },
} as const;

export type Level = keyof typeof levels;

/** The endpoints of a namespace, or of all for "". */
export async function endpoints(namespace: string): Promise<Endpoint[]> {
  const audit = await data<{ endpoints: Endpoint[] }>(`${api("audit")}?${new URLSearchParams({ namespace })}`);
  return audit.endpoints;
}

export function accessBadge(access: Level): HTMLElement {
  return badge(levels[access].label, levels[access].tone);
}

/** Shows whether a route is public, as `dgate-cli audit` does. */
export function accessCard(route: Resource): Card {
  return card({
    title: "Access",
    load: async () => (await endpoints(String(route.namespace))).filter((endpoint) => endpoint.route === route.name),
    render,
  });
}

function render(paths: Endpoint[]): Child[] {
  const [first] = paths;
  if (!first) return [note("The route is not in this node's routing table.")];

  const { access, guards, namespace, sharesServiceWith, denial } = first;
  const routeLink = (name: string) => link(["route", namespace, name], name);
  const caveats = new Set(paths.flatMap((endpoint) => endpoint.caveat?.split("; ") ?? []));
  const caveat = [...caveats].join("; ");

  const guardNames = guards
    .filter((guard) => !guard.partial && access !== "denied")
    .map((guard) => guard.name + (guard.when ? ` when ${guard.when}` : ""))
    .join(", ");
  const guardIntro = access === "public" ? " These steps may still reject a request:" : "";

  return [
    h("p", {}, accessBadge(access)),
    h("p", {}, levels[access].text, guardNames && `${guardIntro} ${guardNames}.`),
    first.percent !== undefined &&
      note(
        "This is the least guarded share of the split: " +
          `${percentText(first.percent)} to ${first.service ?? "no service"}.`,
      ),
    first.public && note("The route is declared public."),
    caveat && note(`Here, ${caveat}.`),
    denial && note(`With denyByDefault, ${denial.all ? "all" : "some"} requests get 403, because ${denial.reason}.`),
    sharesServiceWith && note("The guarded route ", routeLink(sharesServiceWith), " has the same service."),
  ];
}
