// Reads a Markdown file of the repository: its headings, and the targets of its links.
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";
import GithubSlugger from "github-slugger";
import MarkdownIt from "markdown-it";
import type Token from "markdown-it/lib/token.mjs";

export interface Page {
  /** The file's path in the repository. */
  file: string;
  text: string;
  tokens: Token[];
  /** The anchors of the headings, in order, as GitHub generates them. */
  anchors: string[];
}

/** The target of a link within the repository. The anchor is empty if the link has none. */
export interface Target {
  file: string;
  anchor: string;
}

const parser = new MarkdownIt();

export function readPage(root: string, file: string): Page {
  const text = readFileSync(join(root, file), "utf8");
  const tokens = parser.parse(text, {});
  const slugger = new GithubSlugger();
  const headings = tokens.filter((_, i) => tokens[i - 1]?.type === "heading_open");
  return { file, text, tokens, anchors: headings.map((heading) => slugger.slug(textOf(heading.children))) };
}

/** Returns the text of inline tokens, without markup. */
export function textOf(tokens: Token[] | null | undefined): string {
  const words = tokens?.filter(({ type }) => ["text", "text_special", "code_inline"].includes(type));
  return words?.map(({ content }) => content).join("") ?? "";
}

/** Returns the links and images among a page's tokens. */
export const linksIn = (tokens: Token[]) =>
  tokens.flatMap(({ children }) => children ?? []).filter(({ type }) => type === "link_open" || type === "image");

/** Returns the target of a link or an image on a page, or undefined if the target is outside the repository. */
export function targetOf(link: Token, page: Page): Target | undefined {
  const url = link.attrGet("href") ?? link.attrGet("src") ?? "";
  if (/^[a-z][a-z0-9+.-]*:/i.test(url)) return undefined;
  const [path = "", anchor = ""] = url.split("#").map(decodeURIComponent);
  return { file: path ? posix.join(posix.dirname(page.file), path) : page.file, anchor };
}
