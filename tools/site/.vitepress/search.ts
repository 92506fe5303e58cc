// How the search ranks pages, and a check that common queries find their guide.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import MiniSearch, { type SearchOptions } from "minisearch";
import type { SiteConfig } from "vitepress";

// VitePress sends these functions to the browser as source text, so they can use no import and no other variable.
export const miniSearch = {
  options: {
    // Drops the filler words of a question, and gives "limit", "limits" and "limiting" one stem.
    processTerm: (term: string) => {
      const word = term.toLowerCase();
      if (/^(an?|and|are|can|do|does|for|how|i|in|is|it|my|of|on|or|the|to|what|why|with|your?)$/.test(word)) return null;
      return word
        .replace(/(?<=..)ie[sd]$/, "y")
        .replace(/(?<=..[^su])s$/, "")
        .replace(/(?<=...)(ing|ed|e)$|(?<=...t)ion$/, "")
        .replace(/(?<=..)([glnpt])\1$/, "$1");
    },
  },
  searchOptions: {
    prefix: true,
    fuzzy: (term: string) => (term.length > 5 ? 0.2 : false),
    boost: { title: 6, titles: 2, text: 1 },
    boostDocument: (id: string) => (id.includes("/reference/") ? 0.5 : 1),
  } satisfies SearchOptions,
};

/** The guide that each query must find among its first three results. */
const guides = {
  "getting started": "tutorial",
  "rate limiting": "rate-limits",
  "load balancing": "load-balancing",
  "basic auth": "authentication",
  "static files": "recipes",
  "wildcard certificate": "your-caddy",
  "docker compose": "production",
  "add header": "recipes",
  "block IP address": "policies",
  "redirect www": "recipes",
  "github actions": "pipeline",
  "reverse proxy": "applications",
  "how do I rotate an API key": "keys",
  websocket: "applications",
  "bad gateway": "troubleshooting",
};

/** Throws if a query misses its guide in the index of the built site. */
export async function checkSearch({ outDir }: SiteConfig): Promise<void> {
  const chunks = join(outDir, "assets/chunks");
  const file = readdirSync(chunks).find((name) => name.startsWith("@localSearchIndex"));
  if (!file) throw new Error(`${chunks} has no search index`);
  const chunk: { default: string } = await import(`data:text/javascript;base64,${readFileSync(join(chunks, file), "base64")}`);
  const index = MiniSearch.loadJSON(chunk.default, { fields: ["title", "titles", "text"], ...miniSearch.options });
  const misses = Object.entries(guides).flatMap(([query, guide]) => {
    const found = index.search(query, miniSearch.searchOptions).slice(0, 3).map(({ id }) => String(id));
    if (found.some((id) => id.includes(`/docs/${guide}.html`))) return [];
    return `"${query}" finds ${found.join(", ")}: use these words in a heading of ${guide}.md`;
  });
  if (misses.length > 0) throw new Error(misses.join("\n"));
}
