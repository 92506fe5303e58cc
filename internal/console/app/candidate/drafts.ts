/** A form whose changes were submitted as a candidate. */
export interface TriedDraft {
  /** The hash of its page, and the kind and path of its resource, such as `route default/orders`. */
  address: string;
  name: string;
  unsaved(): boolean;
  /** Marks the changes as saved if they have been promoted. */
  settle(): Promise<unknown>;
}

/** The tried drafts of this tab, by address. */
export const triedDrafts = new Map<string, TriedDraft>();

/** The tried drafts that are still unsaved. */
export function openDrafts(): TriedDraft[] {
  return [...triedDrafts.values()].filter((draft) => draft.unsaved());
}

/** The event of the window that follows `settleDrafts`. */
export const draftsSettled = "drafts-settled";

export async function settleDrafts() {
  await Promise.all(openDrafts().map((draft) => draft.settle()));
  dispatchEvent(new Event(draftsSettled));
}
