import { readdirSync } from "node:fs";
import { join } from "node:path";
import { defineConfig } from "vitepress";
import { checkLinks } from "./links";
import { markdown } from "./markdown";
import { address, repository, rewrite, root, sidebars } from "./pages";
import { checkSearch, miniSearch } from "./search";

const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">
<path d="M3 2h5a6 6 0 0 1 0 12H3zm3 3v6h2a3 3 0 0 0 0-6z" fill="#12807a"/></svg>`;

export default defineConfig({
  title: "DGate",
  description: "A distributed API gateway for Caddy that you program in TypeScript",
  head: [["link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(icon)}` }]],
  base: process.env.SITE_BASE ?? "/",
  srcDir: root,
  srcExclude: readdirSync(root).filter((name) => name !== "README.md" && name !== "docs"),
  outDir: join(root, "bin/site"),
  cacheDir: "node_modules/.cache",
  rewrites: rewrite,
  markdown,
  ignoreDeadLinks: "localhostLinks", // the reader's own gateway
  async buildEnd(site) {
    checkLinks();
    await checkSearch(site);
  },
  vite: {
    // Pages import Vue, but are outside the folder that has node_modules.
    resolve: { alias: { vue: join(root, "tools/site/node_modules/vue") } },
    build: { chunkSizeWarningLimit: 2000 }, // the search index, which loads on demand
  },
  themeConfig: {
    nav: [
      { text: "Guides", link: address("docs/tutorial.md"), activeMatch: "^/docs/(?!reference/)" },
      { text: "Reference", link: address("docs/reference/README.md"), activeMatch: "^/docs/reference/" },
      { text: "Examples", link: address("examples/README.md") },
      { text: "GitHub", link: repository },
    ],
    sidebar: sidebars(),
    outline: [2, 3],
    externalLinkIcon: true,
    editLink: { pattern: `${repository}/edit/main/:path` },
    search: {
      provider: "local",
      options: { detailedView: true, miniSearch },
    },
  },
});
