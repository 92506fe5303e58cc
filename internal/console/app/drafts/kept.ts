import { type Draft, editsBetween } from "../forms/edits.ts";
import { placeOf } from "../forms/errors.ts";
import type { Form, InputText } from "../forms/form.ts";
import { asChosen, redacted, same, written } from "../forms/values.ts";
import { parse } from "../shared/json.ts";
import { type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { Credentials, lacksCredential, mayHoldCredential } from "./credentials.ts";

/** The unsaved edits of a form, as the tab's storage keeps them over a reload. */
export interface Kept {
  /** The URL hash of the form's page. */
  address: string;
  /** The version that was edited. A new resource has none. */
  version?: number;
  /** The edited fields, with their values in that version and in the form. */
  fields: { name: string; base?: unknown; typed?: unknown }[];
  /** The inputs with half-typed JSON. Their fields have the last value that could be read. */
  malformed: InputText[];
  /** The labels of the fields that were not kept whole. */
  incomplete: string[];
  /** The labels of the edited fields that someone else has changed, too. */
  conflicts: string[];
  /** Whether the edits were submitted as a candidate. */
  tried: boolean;
}

type Keepable = Pick<Kept, "fields" | "malformed" | "incomplete">;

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

/** Selects what may be stored of the edits in a form. `baseline` is its value without edits. */
export function keepable(kind: Kind, stored: Resource, baseline: Resource, form: Form): Keepable {
  const { value, unreadable } = form.lastReadable();
  const edits = editsBetween(kind, baseline, value);
  const kept: Keepable = { fields: [], malformed: [], incomplete: [] };

  for (const field of kind.fields.filter(({ name }) => name in edits || unreadable.has(name))) {
    const { name } = field;
    if (field.secret) {
      kept.incomplete.push(labelOf(field));
      continue;
    }

    const credentials = new Credentials(field, stored[name]);
    const typed = credentials.hide(value[name]);
    kept.fields.push({ name, base: credentials.hide(stored[name]), typed });

    const input = unreadable.get(name);
    const keepsText = input instanceof HTMLTextAreaElement && input.matches(".json") && !mayHoldCredential(input.value);
    if (keepsText) kept.malformed.push({ place: placeOf(input), text: input.value });

    const isWhole = same(credentials.reveal(typed), value[name]) && (!input || keepsText);
    if (!isWhole) kept.incomplete.push(labelOf(field));
  }

  return kept;
}

/**
 * Returns a draft, and the resource to which its edits were made. If that is older than `latest`, the form handles the
 * conflict like any other.
 */
export function restore(kind: Kind, kept: Kept, latest: Resource): { stored: Resource; draft: Draft } {
  const base: Resource = {};
  const edits: Resource = {};
  const incomplete = new Set(kept.incomplete);

  for (const field of kind.fields) {
    const { name } = field;
    const edit = kept.fields.find((other) => other.name === name);
    if (!edit) continue;

    // If someone has changed the field, the marks may stand for other credentials than those that it has now.
    const current = new Credentials(field, latest[name]);
    const credentials = same(current.hide(latest[name]), edit.base) ? current : new Credentials(field, undefined);
    base[name] = credentials.reveal(edit.base);
    edits[name] = credentials.reveal(edit.typed);
    if (credentials !== current && lacksCredential(field, edits[name])) incomplete.add(labelOf(field));
  }

  const draft = { edits, conflicts: kept.conflicts, incomplete: [...incomplete], malformed: kept.malformed };
  const values = asChosen(kind, latest);
  const hasEdits = kept.malformed.length > 0 || !same(written(kind, values), written(kind, { ...values, ...edits }));
  const isSaved = "version" in latest && !hasEdits;
  if (isSaved || kept.version === latest.version) return { stored: latest, draft };
  return { stored: { ...latest, ...base, version: kept.version }, draft };
}

/** Throws if a reload has left `redacted` in a form's value, because it would be saved in place of a credential. */
export function requireCredentials(kind: Kind, value: Resource, incomplete: string[] = []) {
  const field = kind.fields.find((f) => incomplete.includes(labelOf(f)) && lacksCredential(f, value[f.name]));
  if (field) throw new Error(`Replace each ${redacted} in ${labelOf(field)} with what you had typed there.`);
}
