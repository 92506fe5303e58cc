// A key's label is stored in its tags. A tag has up to 128 bytes of ASCII without spaces, so the label is
// URL-encoded, and spread over several: label=…, label2=… and so on.

export const maxLabelLength = 40;

/** An encoded character has up to 12 bytes. */
const charactersPerTag = 10;

const tagName = (index: number) => (index === 0 ? "label" : `label${index + 1}`);

export function tagsOf(label: string): string[] {
  const characters = [...label];
  const tags: string[] = [];
  while (characters.length > 0) {
    const part = characters.splice(0, charactersPerTag).join("");
    tags.push(new URLSearchParams([[tagName(tags.length), part]]).toString());
  }
  return tags;
}

/** Returns "" for a key without a label, such as one that an operator has created. */
export function labelOf(tags: string[] = []): string {
  const parts = new URLSearchParams(tags.join("&"));
  return tags.map((_, index) => parts.get(tagName(index)) ?? "").join("");
}
