import type { Operation } from "../forms/change.ts";
import { ApiError, data, type Finding, request, withWarnings } from "../shared/api.ts";
import type { Report } from "./report.ts";

/**
 * Starts a candidate, in place of the rehearsal that this tab has started for the same resource. `name` identifies
 * the resource. It returns the warnings.
 */
export async function startCandidate(name: string, operation: Operation, query: string): Promise<Finding[]> {
  const storageKey = `dgate-candidate/${name}`;
  const start = () => withWarnings<Report>(`candidate?${query}`, { method: "PUT", body: { operations: [operation] } });

  // The server looks for a running candidate last, so a request that it rejects otherwise ends no rehearsal.
  const { id, warnings } = await start().catch(async (error) => {
    const isBlocked = error instanceof ApiError && error.cause === "candidate_active";
    if (!isBlocked || !(await endRehearsal(sessionStorage.getItem(storageKey)))) throw error;
    return start();
  });

  sessionStorage.setItem(storageKey, id);
  return warnings;
}

/** Ends the candidate with an ID if it is a running rehearsal, and reports whether it was. */
async function endRehearsal(id: string | null): Promise<boolean> {
  const own = (await data<Report[]>("candidates")).find((report) => report.id === id);
  if (own?.mode !== "rehearsal" || own.state !== "running") return false;
  await request(`candidate?id=${id}`, { method: "DELETE" });
  return true;
}
