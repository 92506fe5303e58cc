import { type Kind, labelOf, type Resource } from "../shared/registry.ts";
import type { InputText } from "./form.ts";
import { merge } from "./merge.ts";
import { same, written } from "./values.ts";

/** Unsaved edits that are carried over to a newer version of a resource. */
export interface Draft {
  /** The edited fields. A cleared one is undefined. */
  edits: Resource;
  /** The labels of the edited fields that someone else has changed, too. */
  conflicts: string[];
  /** The labels of the fields that a reload has not kept whole. */
  incomplete?: string[];
  /** The inputs with half-typed JSON from before a reload. */
  malformed?: InputText[];
  /** Brings back the edits that Discard has just removed. */
  undo?(): void;
}

/** The fields in which `now` differs from `base`. */
export function editsBetween(kind: Kind, base: Resource, now: Resource): Resource {
  const oldValues = written(kind, base);
  const newValues = written(kind, now);
  const edited = kind.fields.filter(({ name }) => !same(oldValues[name], newValues[name]));
  return Object.fromEntries(edited.map(({ name }) => [name, now[name]]));
}

/** Combines a draft of `stored` with what others have changed since. Earlier conflicts remain until a save. */
export function mergeDraft(kind: Kind, draft: Draft, stored: Resource, latest: Resource): Draft {
  const before = written(kind, stored);
  const theirs = written(kind, latest);
  const merged: Draft = { edits: { ...draft.edits }, conflicts: [], incomplete: draft.incomplete };

  for (const field of kind.fields.filter(({ name }) => name in draft.edits)) {
    const { name } = field;
    const { value, conflict } = merge(before[name], draft.edits[name], theirs[name]);
    if (!same(before[name], theirs[name])) merged.edits[name] = value;
    if (conflict || draft.conflicts.includes(labelOf(field))) merged.conflicts.push(labelOf(field));
  }
  return merged;
}
