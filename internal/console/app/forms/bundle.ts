import { decodeText } from "./values.ts";

/** A module that was deployed together with the files and packages that it imports. */
export interface Bundle {
  /** The JavaScript, without its source map. */
  script: string;
  /** The module's own file. Bundles of earlier releases lack it. */
  source?: { name: string; text: string };
  /** The names of the other files and of the packages. */
  imports: string[];
}

const mapComment = "//# sourceMappingURL=data:application/json;base64,";

/** Reads the source map in the last line of a module's code. Code without one is not a bundle. */
export function readBundle(code: string): Bundle | undefined {
  const lastLineStart = code.trimEnd().lastIndexOf("\n") + 1;
  if (!code.startsWith(mapComment, lastLineStart)) return undefined;

  try {
    const map: { sources: string[]; sourcesContent?: (string | null)[] } = JSON.parse(
      decodeText(code.slice(lastLineStart + mapComment.length)),
    );

    const embedded = map.sources.flatMap((name, i) =>
      map.sourcesContent?.[i] ? [{ name, text: map.sourcesContent[i] }] : [],
    );

    const source = embedded.length === 1 ? embedded[0] : undefined;

    // A file below node_modules is listed as its package.
    const imports = map.sources
      .filter((name) => name !== source?.name)
      .map((name) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(name)?.[1] ?? name);
    return { script: code.slice(0, lastLineStart), source, imports: [...new Set(imports)] };
  } catch {
    return undefined; // the server ignores a malformed map, too
  }
}
