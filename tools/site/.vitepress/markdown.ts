// The pages are GitHub's Markdown, not Vue templates.
import { slug } from "github-slugger";
import type { MarkdownOptions, MarkdownRenderer } from "vitepress";
import { resolveLinks } from "./links";

/** Shows the file name of a fence such as "```yaml resources.yaml". */
function captionFences(md: MarkdownRenderer): void {
  const fence = md.renderer.rules.fence!;
  md.renderer.rules.fence = (tokens, index, ...rest) => {
    const token = tokens[index]!;
    const [language = "", file] = token.info.trim().split(/\s+/);
    token.info = language;
    const code = fence(tokens, index, ...rest);
    return file ? `<figure class="file"><figcaption>${md.utils.escapeHtml(file)}</figcaption>${code}</figure>` : code;
  };
}

/** Marks table cells with sentences, which a phone would otherwise show with one word on each line. */
function markLongCells(md: MarkdownRenderer): void {
  md.core.ruler.push("long_cells", ({ tokens }) => {
    for (const [index, token] of tokens.entries()) {
      if (token.type === "td_open" && tokens[index + 1]!.content.split(" ").length > 12) token.attrSet("class", "long");
    }
  });
}

/** Keeps Vue from evaluating {{ … }}. */
function escapeBraces(md: MarkdownRenderer): void {
  const render = md.renderer.render.bind(md.renderer);
  md.renderer.render = (...args) => render(...args).replace(/\{(?=\{)/g, "&#123;");
}

/** Hides a comment below a page's title, as GitHub does. With HTML turned off, it would be shown as text. */
function hideLeadingComment(md: MarkdownRenderer): void {
  md.core.ruler.after("normalize", "leading_comment", (state) => {
    state.src = state.src.replace(/^(# .+\n\n)?<!--.*-->\n/, "$1");
  });
}

/** The README begins with commands, for those who have a clone. A visitor of the site first asks what DGate offers. */
function leadWithFeatures(md: MarkdownRenderer): void {
  md.core.ruler.after("normalize", "features_first", (state) => {
    if (!state.src.startsWith("# DGate for Caddy\n")) return;
    const parts = /^(# .+?\n\n.+?\n\n)(.+?)(## What sets DGate apart\n.+?\n)(?=## )/s;
    if (!parts.test(state.src)) throw new Error('README.md needs the section "What sets DGate apart"');
    state.src = state.src.replace(parts, "$1$3## Try it\n\n$2");
  });
}

export const markdown: MarkdownOptions = {
  html: false, // <name> is text
  attrs: { disable: true }, // and so is {name}
  anchor: { slugify: (heading) => slug(heading) },
  theme: { light: "github-light-default", dark: "github-dark-default" },
  languages: [
    {
      name: "caddyfile", // Shiki has no grammar for it
      scopeName: "source.caddyfile",
      repository: {},
      patterns: [
        { name: "comment", match: "(?<!\\S)#.*" },
        { name: "string", match: '"[^"]*"' },
        { name: "entity.name.tag", match: "^\\s*[^\\s{}#]+" },
      ],
    },
  ],
  config: (md) =>
    md
      .use(hideLeadingComment)
      .use(leadWithFeatures)
      .use(resolveLinks)
      .use(captionFences)
      .use(markLongCells)
      .use(escapeBraces),
};
