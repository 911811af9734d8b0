// Configures the search, which runs in the browser. VitePress sends the functions of this file to the browser as
// source text, so they must not refer to anything outside their own bodies.
import type { DefaultTheme } from "vitepress";

/**
 * Splits a field of a page, or a query if there is no field, into terms. Chinese has no spaces between words, so its
 * terms are all pairs of adjacent characters. An identifier such as drain_wait is one term, and the index also has
 * its parts.
 */
function tokenize(text: string, field?: string): string[] {
  const words = text.replace(/&#?\w+;/g, " ").match(/\p{Script=Han}+|\d+(?:\.\d+)+|\w+/gu) ?? [];
  return words.flatMap((word) => {
    if (/^\w/.test(word)) return field && word.includes("_") ? [word, ...word.split("_")] : [word];
    const characters = [...word];
    const pairs = characters.map((character, i) => character + (characters[i + 1] ?? ""));
    return field || pairs.length === 1 ? pairs : pairs.slice(0, -1);
  });
}

/** Ranks the pages for users above those for contributors. */
function boostDocument(url: string): number {
  return /\/(internals|project)\//.test(url) ? 0.3 : 1;
}

export const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: { options: { tokenize }, searchOptions: { combineWith: "AND", fuzzy: false, boostDocument } },
};
