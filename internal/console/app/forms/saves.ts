import type { ApiError, Finding } from "../shared/api.ts";
import type { Kind, Resource } from "../shared/registry.ts";
import { apply, type Operation } from "./change.ts";
import { same } from "./values.ts";

/** A save: the form's value, the resource that was sent for it, and what is known of the outcome. */
export interface Attempt {
  typed: Resource;
  put: Resource;
  outcome: "unknown" | "failed" | "saved";
  /** Why it has failed, if no later validation would say so. */
  error?: string;
  warnings?: Finding[];
}

/** Saves sends the saves of a form, and finds out what became of one whose response was lost. */
export class Saves {
  last: Attempt | undefined;
  private readonly kind: Kind;
  private readonly saved: (attempt: Attempt) => void;

  /** `saved` is called once for each save that has arrived. */
  constructor(kind: Kind, saved: (attempt: Attempt) => void) {
    this.kind = kind;
    this.saved = saved;
  }

  /** Sends the operation for a value of the form. */
  async send(typed: Resource, operation: Operation & { put: Resource }): Promise<Attempt> {
    // An earlier attempt may still arrive, so a new key must keep its generated value.
    const put = this.last && same(this.last.typed, typed) ? this.last.put : operation.put;
    const attempt: Attempt = { typed, put, outcome: "unknown" };
    this.last = attempt;

    const { warnings } = await apply([{ ...operation, put }]).catch((error: ApiError) => {
      if (!error.inconclusive) attempt.outcome = "failed";
      if (error.temporary) attempt.error = error.message;
      throw error;
    });

    attempt.warnings = warnings;
    return this.markSaved(attempt);
  }

  /** Records that the server still has the version that was opened, so no save has arrived. */
  noneArrived() {
    if (this.last?.outcome === "unknown") this.last.outcome = "failed";
  }

  /** Returns the last save if the server has it, although no response may have said so. */
  async confirmLast(): Promise<Attempt | undefined> {
    const attempt = this.last;
    if (!attempt) return undefined;
    if (await isStored(this.kind, attempt.put)) return this.markSaved(attempt);

    this.last = undefined;
    return undefined;
  }

  private markSaved(attempt: Attempt): Attempt {
    if (attempt.outcome !== "saved") {
      attempt.outcome = "saved";
      this.saved(attempt);
    }
    return attempt;
  }
}

/** Whether the server has exactly this resource. It throws if the server cannot tell now. */
export async function isStored(kind: Kind, put: Resource): Promise<boolean> {
  const plan = await apply([{ kind: kind.name, put }], true).catch((error: ApiError) =>
    error.temporary ? Promise.reject(error) : undefined,
  );
  return plan?.results[0]?.action === "unchanged";
}
