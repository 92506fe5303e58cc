import type { Resource } from "./registry.ts";

/** A step of a list `use`: one member names the policy and has its options. */
export type Step = {
  [policy: string]: unknown;
  when?: string;
  guard?: boolean;
  public?: boolean;
  origin?: boolean;
  module?: string;
  options?: unknown;
};

export function stepsOf(resource: Resource | undefined): Step[] {
  return (resource?.use ?? []) as Step[];
}

/** The policy that a step runs, or "module". */
export function policyOf(step: Step): string {
  if ("module" in step) return "module";
  const keys = Object.keys(step).filter((key) => key !== "when");
  return keys.find((key) => key !== "guard" && key !== "public") ?? keys[0] ?? "";
}

/** The modules that a step runs: its own, or those of `authenticate`, also as a method of `auth`. */
export function modulesOf(step: Step): string[] {
  const name = step.module ?? (step.authenticate as Step | undefined)?.module;
  const methods = (step.auth as { any?: Step[] } | undefined)?.any ?? [];
  return name ? [name] : methods.flatMap(modulesOf);
}
