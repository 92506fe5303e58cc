import type { Resource } from "./registry.ts";

/** A step of a list `use`: one member names the policy and has its options. */
export type Step = { [policy: string]: unknown; when?: string; module?: string; options?: unknown };

export function stepsOf(resource: Resource | undefined): Step[] {
  return (resource?.use ?? []) as Step[];
}

/** The policy that a step runs, or "module". */
export function policyOf(step: Step): string {
  return "module" in step ? "module" : (Object.keys(step).find((key) => key !== "when") ?? "");
}
