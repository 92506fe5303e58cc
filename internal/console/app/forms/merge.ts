import { isObject, orderedObject } from "../shared/json.ts";
import { same } from "./values.ts";

export interface Merged {
  value: unknown;
  /** Both sides have changed the same part, and the value has the user's version of it. */
  conflict: boolean;
}

/** Applies the user's edits, which have turned `base` into `mine`, to another version of the value. */
export function merge(base: unknown, mine: unknown, theirs: unknown): Merged {
  if (same(mine, base)) return { value: theirs, conflict: false };
  if (same(theirs, base) || same(theirs, mine)) return { value: mine, conflict: false };
  if (isObject(mine) && isObject(theirs)) return mergeMembers(isObject(base) ? base : {}, mine, theirs);

  const areLists = Array.isArray(base) && Array.isArray(mine) && Array.isArray(theirs);
  const items = areLists ? mergeItems(base, mine, theirs) : undefined;
  return { value: items ?? mine, conflict: !items };
}

type Members = Record<string, unknown>;

/** Merges objects member by member. Those of `theirs` keep their order, and new ones follow. */
function mergeMembers(base: Members, mine: Members, theirs: Members): Merged {
  const members: [string, unknown][] = [];
  let conflict = false;

  for (const name of new Set([...Object.keys(theirs), ...Object.keys(mine), ...Object.keys(base)])) {
    const own = (object: Members) => (Object.hasOwn(object, name) ? object[name] : undefined);
    const merged = merge(own(base), own(mine), own(theirs));
    if (merged.value !== undefined) members.push([name, merged.value]);
    conflict ||= merged.conflict;
  }

  return { value: orderedObject(members), conflict };
}

/**
 * Merges lists in which the two sides have changed different items. It returns undefined otherwise. It never mixes two
 * versions of an item, because after a move they may be different steps.
 */
function mergeItems(base: unknown[], mine: unknown[], theirs: unknown[]): unknown[] | undefined {
  if (mine.length === base.length && theirs.length === base.length) {
    const isEdited = (list: unknown[], i: number) => !same(list[i], base[i]);
    if (base.some((_, i) => isEdited(mine, i) && isEdited(theirs, i))) return undefined;
    return base.map((_, i) => (isEdited(mine, i) ? mine[i] : theirs[i]));
  }

  const splices = [spliceOf(base, mine), spliceOf(base, theirs)];
  const [first, second] = splices.sort((a, b) => a.start - b.start) as [Splice, Splice];
  if (first.end > second.start || first.start === second.start) return undefined;

  return base
    .toSpliced(second.start, second.end - second.start, ...second.items)
    .toSpliced(first.start, first.end - first.start, ...first.items);
}

/** The items that replace those of a list from `start` up to `end`. */
interface Splice {
  start: number;
  end: number;
  items: unknown[];
}

/** The smallest single splice that turns one list into another. */
function spliceOf(before: unknown[], after: unknown[]): Splice {
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && same(before[start], after[start])) start++;

  let equalAtEnd = 0;
  while (start + equalAtEnd < shorter && same(before.at(-1 - equalAtEnd), after.at(-1 - equalAtEnd))) equalAtEnd++;
  return { start, end: before.length - equalAtEnd, items: after.slice(start, after.length - equalAtEnd) };
}

/**
 * Makes the reader of a control change only what the user has edited. A control cannot show all details of a stored
 * value, such as an explicit false, an empty list, or the order of members.
 */
export function editsOnto<T>(stored: T, read: () => T): () => T {
  const unedited = read();
  return () => merge(unedited, read(), stored).value as T;
}
