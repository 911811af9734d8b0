// Collects the pages of the site, checks their links, and gives each page its place.
import { existsSync, readdirSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { linksIn, type Page, readPage, type Target, targetOf } from "./page";

/** The path of a language's pages on the site. */
export type Prefix = "" | "zh-CN/";

/** A page with its translation. */
export interface Topic {
  /** The path on the site, without the language's prefix and the extension. */
  route: string;
  english: Page;
  chinese?: Page;
}

export interface Manual {
  root: string;
  topics: Topic[];
  /** The topics by the file of either language. */
  byFile: Map<string, Topic>;
  /** The linked files that are not pages, such as pictures and sample configurations. */
  attachments: Set<string>;
}

const chineseDocs = "docs/zh-CN";

/** Reads the README, the pages below docs, and all pages that they link to. It throws an error if a link is dead. */
export function readManual(root: string): Manual {
  const docs = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" }).sort();
  const files = new Set(["README.md", "README.zh-CN.md", ...docs.filter(isPage).map((name) => `docs/${name}`)]);
  const pages = new Map<string, Page>();
  const attachments = new Set<string>();
  // The loop also visits the files that it adds to the set.
  for (const file of files) {
    const page = readPage(root, file);
    pages.set(file, page);
    for (const target of targetsOf(page).filter((target) => exists(root, target.file))) {
      if (isPage(target.file)) files.add(target.file);
      else if (statSync(join(root, target.file)).isFile()) attachments.add(target.file);
    }
  }
  checkLinks(root, pages);
  return { root, attachments, ...pairTranslations(pages) };
}

const isPage = (file: string) => file.endsWith(".md");
const isChinese = (file: string) => file === "README.zh-CN.md" || posix.dirname(file) === chineseDocs;
const exists = (root: string, file: string) => !file.startsWith("..") && existsSync(join(root, file));
const targetsOf = (page: Page) => linksIn(page.tokens).flatMap((link) => targetOf(link, page) ?? []);

function checkLinks(root: string, pages: Map<string, Page>) {
  const faultOf = ({ file, anchor }: Target) => {
    if (!exists(root, file)) return `no file ${file}`;
    if (anchor && !pages.get(file)?.anchors.includes(anchor)) return `no heading ${file}#${anchor}`;
    return [];
  };
  const faults = [...pages.values()].flatMap((page) =>
    targetsOf(page)
      .flatMap(faultOf)
      .map((fault) => `${page.file}: ${fault}`),
  );
  if (faults.length) throw new Error(`dead links:\n${faults.join("\n")}`);
}

function pairTranslations(pages: Map<string, Page>): Pick<Manual, "topics" | "byFile"> {
  const topics: Topic[] = [];
  const byFile = new Map<string, Topic>();
  for (const english of [...pages.values()].filter(({ file }) => !isChinese(file))) {
    const topic = { route: routeOf(english.file), english, chinese: pages.get(translationOf(english.file)) };
    topics.push(topic);
    byFile.set(english.file, topic);
    if (topic.chinese) byFile.set(topic.chinese.file, topic);
  }
  const orphans = [...pages.keys()].filter((file) => !byFile.has(file));
  if (orphans.length) throw new Error(`translations without an English page: ${orphans.join(", ")}`);
  return { topics, byFile };
}

/** Returns the file that the translation of an English page would have. The Chinese directory is flat. */
function translationOf(file: string): string {
  if (file === "README.md") return "README.zh-CN.md";
  const forUsers = file.startsWith("docs/") && !file.startsWith("docs/internals/");
  return forUsers ? `${chineseDocs}/${posix.basename(file)}` : "";
}

function routeOf(file: string): string {
  if (file === "README.md") return "index";
  if (file === "docs/README.md") return "manual";
  const path = file.startsWith("docs/") ? file.slice("docs/".length) : `project/${file.toLowerCase()}`;
  return path.replace(/\breadme\.md$/i, "index.md").replace(/\.md$/, "");
}

/** Returns the page that a language shows for a topic. The Chinese site shows untranslated pages in English. */
export const pageOf = (topic: Topic, prefix: Prefix) => (prefix && topic.chinese) || topic.english;

export const urlOf = (topic: Topic, prefix: Prefix) => `/${prefix}${topic.route}.html`.replace(/\/index\.html$/, "/");

/** Returns the URL of an attachment. Source files get the extension .txt, so that browsers display them. */
export const attachmentUrl = (file: string) => `/files/${file}${/\.(png|svg|json|txt)$/.test(file) ? "" : ".txt"}`;
