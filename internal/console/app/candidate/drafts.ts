/** A form whose changes were submitted as a candidate. */
export interface TriedDraft {
  /** The URL hash of its page. */
  address: string;
  /** The kind and path of its resource, such as `route default/orders`. */
  name: string;
  unsaved(): boolean;
  /** Marks the changes as saved if they have been promoted. */
  settle(): Promise<unknown>;
}

/** The drafts of this tab that were submitted as candidates, by address. */
export const triedDrafts = new Map<string, TriedDraft>();

/** The tried drafts that are still unsaved. */
export function openDrafts(): TriedDraft[] {
  return [...triedDrafts.values()].filter((draft) => draft.unsaved());
}

/** The event that `settleDrafts` dispatches on the window when it is done. */
export const draftsSettled = "drafts-settled";

export async function settleDrafts() {
  await Promise.all(openDrafts().map((draft) => draft.settle()));
  dispatchEvent(new Event(draftsSettled));
}
