// Makes VitePress render pages that are written for GitHub.
import type MarkdownIt from "markdown-it";
import type StateBlock from "markdown-it/lib/rules_block/state_block.mjs";
import type StateCore from "markdown-it/lib/rules_core/state_core.mjs";
import type Token from "markdown-it/lib/token.mjs";
import { attachmentUrl, type Manual, type Prefix, pageOf, type Topic, urlOf } from "./manual";
import { linksIn, type Target, targetOf, textOf } from "./page";

const repository = "https://github.com/phxsql/phxsql/tree/main";

export function adaptMarkdown(md: MarkdownIt, manual: Manual) {
  md.disable("emoji");
  md.block.ruler.before("table", "comment", skipComment, { alt: ["paragraph", "blockquote"] });
  md.core.ruler.push("manual", (state) => {
    const path: string = state.env.relativePath ?? "";
    const prefix = path.startsWith("zh-CN/") ? "zh-CN/" : "";
    const topic = manual.topics.find(({ route }) => `${prefix}${route}.md` === path);
    if (!topic) return;
    removeLanguageLine(state.tokens);
    joinChineseLines(state.tokens);
    rewriteLinks(state.tokens, manual, topic, prefix);
    addAnchorsOfOtherLanguage(state, topic, prefix);
    if (prefix && !topic.chinese) addUntranslatedNotice(state);
  });
  escapeBraces(md);
  renderDiagrams(md);
}

/** Skips a line that is an HTML comment. All other HTML is displayed as text. */
function skipComment(state: StateBlock, line: number, _: number, silent: boolean): boolean {
  if (!/^<!--.*-->$/.test(state.getLines(line, line + 1, 0, false).trim())) return false;
  if (!silent) state.line = line + 1;
  return true;
}

/** Removes the paragraph that links to the other language, because the site has a switch. */
function removeLanguageLine(tokens: Token[]) {
  const line = tokens.findIndex(({ children }) => textOf(children) === "English | 简体中文");
  if (line > 0) tokens.splice(line - 1, 3);
}

/** Removes line breaks within Chinese text, which browsers would display as spaces. */
function joinChineseLines(tokens: Token[]) {
  const breakInChinese = /[，。；：、？！）]\n|\p{Script=Han}\n[\p{Script=Han}（]/u;
  for (const inline of tokens) {
    const parts = inline.children ?? [];
    const around = (i: number) => `${textOf(parts.slice(0, i)).slice(-1)}\n${textOf(parts.slice(i)).slice(0, 1)}`;
    inline.children &&= parts.filter(({ type }, i) => type !== "softbreak" || !breakInChinese.test(around(i)));
  }
}

/** Points links at the site. A link to a page stays in the reader's language. */
function rewriteLinks(tokens: Token[], manual: Manual, topic: Topic, prefix: Prefix) {
  const siteUrl = ({ file, anchor }: Target) => {
    const linked = manual.byFile.get(file);
    if (linked) return urlOf(linked, prefix) + (anchor && `#${anchor}`);
    return manual.attachments.has(file) ? attachmentUrl(file) : `${repository}/${file}`;
  };
  for (const link of linksIn(tokens)) {
    const target = targetOf(link, pageOf(topic, prefix));
    // The search recognizes a heading by its link of the form "#anchor", so such links stay unchanged.
    if (!target || link.attrGet("href")?.startsWith("#")) continue;
    link.attrSet(link.type === "image" ? "src" : "href", siteUrl(target));
  }
}

/**
 * Gives each heading the anchor of its counterpart too, so that the language switch keeps the section.
 * A translation has the same headings in the same order as its original; a Go test checks that.
 */
function addAnchorsOfOtherLanguage(state: StateCore, topic: Topic, prefix: Prefix) {
  const own = pageOf(topic, prefix).anchors;
  const other = pageOf(topic, prefix ? "" : "zh-CN/").anchors;
  const headings = state.tokens.filter((_, i) => state.tokens[i - 1]?.type === "heading_open");
  for (const [i, anchor] of other.entries()) {
    if (own.includes(anchor)) continue;
    const span = new state.Token("html_inline", "", 0);
    span.content = `<span id="${anchor}" class="other-anchor"></span>`;
    headings[i]?.children?.unshift(span);
  }
}

function addUntranslatedNotice(state: StateCore) {
  const notice = new state.Token("html_block", "", 0);
  notice.content = '<p class="custom-block info">本页只有英文版。</p>';
  state.tokens.splice(state.tokens.findIndex(({ type }) => type === "heading_close") + 1, 0, notice);
}

/** Keeps Vue from evaluating text between double braces. */
function escapeBraces(md: MarkdownIt) {
  for (const type of ["text", "code_inline", "code_block"]) {
    const render = md.renderer.rules[type];
    md.renderer.rules[type] = (...args) => render?.(...args).replaceAll("{", "&#123;") ?? "";
  }
}

/** Passes each mermaid block to the theme's component, which draws it in the browser. */
function renderDiagrams(md: MarkdownIt) {
  const renderCode = md.renderer.rules.fence;
  md.renderer.rules.fence = (tokens, i, ...rest) => {
    const block = tokens[i];
    if (block?.info.trim() === "mermaid") return `<MermaidDiagram source="${encodeURIComponent(block.content)}" />\n`;
    return renderCode?.(tokens, i, ...rest) ?? "";
  };
}
