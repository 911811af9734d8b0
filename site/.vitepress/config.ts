// Renders the repository's Markdown as a static site. See docs/internals/site.md.
import { join, resolve } from "node:path";
import { slug } from "github-slugger";
import type MarkdownIt from "markdown-it";
import { type DefaultTheme, defineConfig } from "vitepress";
import { chineseSearch, chineseTheme } from "../src/chinese";
import { type Prefix, readManual } from "../src/manual";
import { adaptMarkdown } from "../src/markdown";
import { search } from "../src/search";
import { sidebars } from "../src/sidebar";
import { stage } from "../src/stage";

// The tests set these variables to build a small manual of their own.
const manual = readManual(resolve(process.env.SITE_SOURCE ?? ".."));
const build = resolve(process.env.SITE_BUILD ?? ".build");
stage(manual, "../web/src/icon.svg", join(build, "pages"));

const menu = [
  { route: "quickstart", english: "Quick start", chinese: "快速上手" },
  { route: "manual", english: "Manual", chinese: "手册" },
  { route: "faq", english: "FAQ", chinese: "常见问题" },
  { route: "release-notes", english: "Release notes", chinese: "版本说明" },
];

const navigation = (prefix: Prefix): DefaultTheme.Config => ({
  nav: menu.map(({ route, english, chinese }) => ({ text: prefix ? chinese : english, link: `/${prefix}${route}` })),
  sidebar: sidebars(manual, prefix),
});

export default defineConfig({
  title: "PhxSQL",
  srcDir: join(build, "pages"),
  cacheDir: join(build, "cache"),
  outDir: join(build, "html"),
  head: [["link", { rel: "icon", href: "/icon.svg" }]],
  metaChunk: true, // one file has the sidebars, instead of each page
  ignoreDeadLinks: "localhostLinks",
  locales: {
    root: {
      label: "English",
      lang: "en",
      description: "A highly available cluster of unmodified MySQL servers",
      themeConfig: navigation(""),
    },
    "zh-CN": {
      label: "简体中文",
      lang: "zh-CN",
      description: "基于未经修改的 MySQL 的高可用集群",
      themeConfig: { ...chineseTheme, ...navigation("zh-CN/") },
    },
  },
  themeConfig: {
    logo: "/icon.svg",
    outline: { level: [2, 3] },
    notFound: { quote: "Use the search, or return to the home page." },
    search: { provider: "local", options: { ...search, locales: { "zh-CN": { translations: chineseSearch } } } },
  },
  markdown: {
    html: false,
    attrs: { disable: true },
    anchor: { slugify: slug },
    languageAlias: { haproxy: "ini", promql: "ini" },
    // VitePress has its own copy of markdown-it's types.
    config: (md) => adaptMarkdown(md as unknown as MarkdownIt, manual),
  },
  vite: { build: { chunkSizeWarningLimit: 4000 } }, // the search indexes are large, and are loaded on demand
});
