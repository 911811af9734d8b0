// Derives the sidebars from the index pages, so that the manual has only one list of its pages.
import type Token from "markdown-it/lib/token.mjs";
import type { DefaultTheme } from "vitepress";
import { type Manual, type Prefix, pageOf, urlOf } from "./manual";
import { type Page, targetOf, textOf } from "./page";

type Item = DefaultTheme.SidebarItem;

export function sidebars(manual: Manual, prefix: Prefix): DefaultTheme.SidebarMulti {
  const index = (file: string) => {
    const topic = manual.byFile.get(file);
    if (!topic) throw new Error(`the index ${file} is missing`);
    return pageOf(topic, prefix);
  };
  const tasks = index("docs/README.md");
  const internals = index("docs/internals/README.md");
  return {
    // In the manual's index, each row is a task with its pages.
    [`/${prefix}`]: rowsOf(tasks).map(({ cells: [task, pages] }) => ({
      text: textOf(task?.children),
      collapsed: true,
      items: itemsOf(manual, prefix, tasks, pages),
    })),
    // In the index of the internals, each row is a page, and the headings group the rows.
    [`/${prefix}internals/`]: [...new Set(rowsOf(internals).map(({ heading }) => heading))].map((text) => ({
      text,
      collapsed: false,
      items: rowsOf(internals)
        .filter(({ heading }) => heading === text)
        .flatMap(({ cells }) => itemsOf(manual, prefix, internals, cells[0])),
    })),
  };
}

/** Returns the rows of a page's tables without the header rows, each with the heading above it. */
function rowsOf({ tokens }: Page) {
  const rows: { heading: string; cells: Token[] }[] = [];
  let heading = "";
  for (const [i, token] of tokens.entries()) {
    const previous = tokens[i - 1]?.type;
    if (previous === "heading_open") heading = textOf(token.children);
    else if (previous === "tr_open" && token.type === "td_open") rows.push({ heading, cells: [] });
    else if (previous === "td_open") rows.at(-1)?.cells.push(token);
  }
  return rows;
}

/** Returns an item for each link to a page in a table cell. */
function itemsOf(manual: Manual, prefix: Prefix, index: Page, cell?: Token): Item[] {
  const tokens = cell?.children ?? [];
  return tokens.flatMap((token, start) => {
    const target = token.type === "link_open" && targetOf(token, index);
    const topic = target && manual.byFile.get(target.file);
    if (!topic) return [];
    const end = tokens.findIndex(({ type }, i) => i > start && type === "link_close");
    return { text: textOf(tokens.slice(start, end)), link: urlOf(topic, prefix) };
  });
}
