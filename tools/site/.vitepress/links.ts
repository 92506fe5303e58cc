// Links are written for the repository. This turns them into addresses, and checks them: VitePress itself checks
// neither headings nor links that leave the site.
import { existsSync } from "node:fs";
import { join, posix } from "node:path";
import type { MarkdownEnv, MarkdownRenderer } from "vitepress";
import { address, pages, rewrite, root } from "./pages";

const headings = new Set<string>();
const links: { page: string; href: string; file: string; hash: string }[] = [];

export function resolveLinks(md: MarkdownRenderer): void {
  md.core.ruler.push("repository_links", (state) => {
    const { relativePath } = state.env as MarkdownEnv;
    const page = pages.find((page) => page === relativePath || rewrite(page) === relativePath);
    if (!page) throw new Error(`${relativePath} is not a page of the manual: add it to srcExclude`);
    for (const token of state.tokens.flatMap((block) => block.children ?? block)) {
      if (token.type === "heading_open") headings.add(`${page}#${token.attrGet("id")}`);
      const href = token.attrGet("href");
      if (!href || URL.canParse(href)) continue;
      const [path, anchor] = decodeURI(href).split("#");
      const file = path ? posix.join(posix.dirname(page), path) : page;
      const hash = anchor ? `#${anchor}` : "";
      links.push({ page, href, file, hash });
      if (path) token.attrSet("href", address(file) + hash);
    }
  });
}

/** Throws if a link leads to no file or heading. All pages must have been rendered. */
export function checkLinks(): void {
  const dead = links
    .filter(({ file, hash }) => !(hash && pages.includes(file) ? headings.has(file + hash) : existsSync(join(root, file))))
    .map(({ page, href }) => `${page}: dead link ${href}`);
  if (dead.length > 0) throw new Error([...new Set(dead)].join("\n"));
}
