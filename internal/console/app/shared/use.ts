import type { Resource } from "./registry.ts";

/** A step in a `use` list. One member has the name of the policy, and holds its options. */
export type Step = {
  [policy: string]: unknown;
  when?: string;
  guard?: boolean | "never";
  public?: boolean;
  origin?: boolean;
  servesRefused?: boolean;
  module?: string;
  options?: unknown;
};

export function stepsOf(resource: Resource | undefined): Step[] {
  return (resource?.use ?? []) as Step[];
}

/** A share of a route's requests: the service that gets it, and the steps that run only for it. */
export interface Share {
  service?: string;
  steps: Step[];
  /** Such as "10%". It is empty unless the route has a split. */
  percent: string;
}

/** The entries of a route's split, or else one share with all its requests. */
export function sharesOf(route: Resource | undefined): Share[] {
  const split = route?.split as { service?: string; weight: number; use?: Step[] }[] | undefined;
  if (!split) return [{ service: route?.service as string | undefined, steps: [], percent: "" }];

  const total = split.reduce((sum, entry) => sum + entry.weight, 0);
  return split.map(({ service, weight, use }) => ({
    service,
    steps: use ?? [],
    percent: percentText((100 * weight) / total),
  }));
}

export function percentText(percent: number): string {
  return `${Number(percent.toPrecision(4))}%`;
}

export function servicesOf(route: Resource | undefined): string[] {
  return [...new Set(sharesOf(route).flatMap((share) => share.service ?? []))];
}

/** The modules that the steps of a resource run, including those of a split. */
export function stepModules(resource: Resource): string[] {
  return [...stepsOf(resource), ...sharesOf(resource).flatMap((share) => share.steps)].flatMap(modulesOf);
}

/** The policy that a step runs, or "module". */
export function policyOf(step: Step): string {
  if ("module" in step) return "module";
  const keys = Object.keys(step).filter((key) => key !== "when");
  return keys.find((key) => key !== "guard" && key !== "public") ?? keys[0] ?? "";
}

/** The modules that a step runs: its own, or that of `websocket`, or those of `authenticate`, also as a method of `auth`. */
export function modulesOf(step: Step): string[] {
  const name = step.module ?? ((step.authenticate ?? step.websocket) as Step | undefined)?.module;
  const methods = (step.auth as { any?: Step[] } | undefined)?.any ?? [];
  return name ? [name] : methods.flatMap(modulesOf);
}
