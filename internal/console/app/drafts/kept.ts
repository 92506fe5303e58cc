import { asChosen, redacted, same, written } from "../forms/values.ts";
import { parse } from "../shared/json.ts";
import { type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { withoutCredentials } from "./credentials.ts";

/** The unsaved edits of a form, as the tab's storage keeps them over a reload. */
export interface Kept {
  /** The URL hash of the form's page. */
  address: string;
  /** The version that was edited. A new resource has none. */
  version?: number;
  /** The edited fields, with their values in that version and in the form. */
  fields: { name: string; base?: unknown; typed?: unknown }[];
  /** The labels of the fields that were not kept whole. */
  incomplete: string[];
  /** The labels of the edited fields that someone else has changed, too. */
  conflicts: string[];
  /** Whether the edits were submitted as a candidate. */
  tried: boolean;
}

const prefix = "dgate-drafts/";

/** Stores a user's drafts in place of the earlier ones. */
export function storeDrafts(author: string, drafts: Kept[]) {
  // If the storage is full, the older drafts must not come back.
  sessionStorage.removeItem(prefix + author);
  try {
    if (drafts.length) sessionStorage.setItem(prefix + author, JSON.stringify(drafts));
  } catch {
    // The browser has asked before it left the page, and nothing more can be shown.
  }
}

export function storedDrafts(author: string): Kept[] {
  return parse(sessionStorage.getItem(prefix + author) ?? "[]") as Kept[];
}

/** Removes the drafts of all users from this tab. */
export function forgetDrafts() {
  for (const key of Object.keys(sessionStorage)) {
    if (key.startsWith(prefix)) sessionStorage.removeItem(key);
  }
}

/** Selects what may be stored of the edits to a resource. */
export function keepable(kind: Kind, stored: Resource, edits: Resource): Pick<Kept, "fields" | "incomplete"> {
  const fields: Kept["fields"] = [];
  const incomplete: string[] = [];

  for (const field of kind.fields.filter(({ name }) => name in edits)) {
    const { name } = field;
    const typed = withoutCredentials(field, edits[name]);
    const base = withoutCredentials(field, stored[name]);
    const isLeftOut = typed === redacted || base === redacted;

    if (isLeftOut || typed !== edits[name]) incomplete.push(labelOf(field));
    if (!isLeftOut) fields.push({ name, base, typed });
  }

  return { fields, incomplete };
}

/**
 * Returns the edits of a draft, and the resource to which they were made. If that is older than `latest`, the form
 * handles the conflict like any other.
 */
export function restore(kind: Kind, kept: Kept, latest: Resource): { stored: Resource; edits: Resource } {
  const edits = Object.fromEntries(kept.fields.map(({ name, typed }) => [name, typed]));
  const values = asChosen(kind, latest);
  const isSaved = "version" in latest && same(written(kind, values), written(kind, { ...values, ...edits }));
  if (isSaved || kept.version === latest.version) return { stored: latest, edits };

  const base = Object.fromEntries(kept.fields.map(({ name, base }) => [name, base]));
  return { stored: { ...latest, ...base, version: kept.version }, edits };
}
