// The pages of the manual, and the navigation that the tables of the two READMEs define.
import { readdirSync, readFileSync } from "node:fs";
import { join, posix, sep } from "node:path";
import { fileURLToPath } from "node:url";
import type { DefaultTheme } from "vitepress";

export const root = fileURLToPath(new URL("../../..", import.meta.url));
export const repository = "https://github.com/dgate-io/caddy-dgate";

const home = "README.md";
const reference = "docs/reference/README.md";

/** Paths from the root of the repository. */
export const pages = [
  home,
  ...readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md"))
    .map((name) => posix.join("docs", ...name.split(sep))),
];

/** Makes a README the index of its folder, as on GitHub. */
export const rewrite = (page: string) => page.replace(/\bREADME\.md$/, "index.md");

/** Returns the address of a file: on the site if it is a page, and otherwise in the repository. */
export function address(file: string): string {
  return pages.includes(file) ? "/" + file.replace(/(\bREADME)?\.md$/, "") : `${repository}/blob/main/${file}`;
}

const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** Returns a group for each row of a page's table of contents. */
function groups(page: string) {
  const rows = /^\| topic \| pages \|\r?\n.*((?:\r?\n\|.*)+)/m.exec(readFileSync(join(root, page), "utf8"))?.[1];
  if (!rows) throw new Error(`${page} needs a table with the columns "topic" and "pages"`);
  return [...rows.matchAll(/^\| (.+?) \|(.*)/gm)].map(([, topic = "", links = ""]) => ({
    text: capitalize(topic),
    collapsed: false,
    items: [...links.matchAll(/\[(.+?)\]\(([^)#]+)(.*?)\)/g)].map(([, text = "", file = "", hash = ""]) => ({
      text: text.replace(/^the /, capitalize),
      link: address(posix.join(posix.dirname(page), file)) + hash,
    })),
  }));
}

/** Returns the sidebars of the guides and the reference. It throws if a page is in neither. */
export function sidebars(): DefaultTheme.SidebarMulti {
  const all = { [address(home)]: groups(home), [address(reference)]: groups(reference) };
  const listed = Object.values(all).flatMap((sidebar) => sidebar.flatMap((group) => group.items));
  const required = pages.filter((page) => page !== home);
  const unlisted = required.filter((page) => !listed.some(({ link }) => link === address(page)));
  if (unlisted.length > 0) throw new Error(`add ${unlisted.join(", ")} to the table in ${home} or ${reference}`);
  return all;
}
