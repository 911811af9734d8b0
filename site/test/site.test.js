// Drives the built site in Chromium.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { capture, desktop, openSite, phone, visit } from "./browser.js";

const html = ".build/html";
const filesBelow = (directory, extension) =>
  readdirSync(directory, { recursive: true }).filter((name) => name.endsWith(extension));
const pages = filesBelow(html, ".html").filter((name) => name !== "404.html");
const sources = filesBelow("../docs", ".md").map((name) => readFileSync(join("../docs", name), "utf8"));

/** Searches, and returns the text of the first result's section. */
async function search(page, path, query) {
  await visit(page, path);
  await page.locator("#local-search button").click();
  await page.getByRole("searchbox").fill(query);
  const first = page.locator(".VPLocalSearchBox .result").first();
  await first.waitFor();
  await capture(page, `search-${query}-${page.viewportSize().width}`);
  const text = await first.textContent();
  const url = await first.getAttribute("href");
  await page.getByRole("searchbox").clear();
  return { text, url };
}

describe("site", { timeout: 1_800_000 }, () => {
  let site;
  before(async () => {
    site = await openSite(html);
  });
  after(() => site?.stop());
  afterEach(() => assert.deepEqual(site.takeFaults(), []));

  it("has a file and an anchor for each link", () => {
    const texts = new Map(pages.map((name) => [`/${name}`, readFileSync(join(html, name), "utf8")]));
    const dead = [];
    for (const [name, text] of texts) {
      for (const [, link] of text.matchAll(/<(?:a|img) [^>]*?(?:href|src)="([/#.][^"]*)"/g)) {
        const { pathname, hash } = new URL(link, `http://site${name}`);
        const file = pathname.replace(/\/$/, "/index.html");
        const anchor = `id="${decodeURIComponent(hash.slice(1))}"`;
        const found = hash ? texts.get(file)?.includes(anchor) : existsSync(join(html, file));
        if (!found) dead.push(`${name}: ${link}`);
      }
    }
    assert.deepEqual(dead, []);
  });

  it("shows each page on a phone without errors or horizontal scrolling, and draws its diagrams", async () => {
    const page = await site.newPage(phone);
    const faults = [];
    let diagrams = 0;
    for (const name of pages) {
      await visit(page, `/${name}`);
      await page.waitForFunction(() => !document.querySelector("pre.diagram"));
      const shown = await page.evaluate(() => ({
        width: document.documentElement.scrollWidth,
        text: document.querySelector("main").textContent,
        diagrams: document.querySelectorAll(".diagram svg").length,
      }));
      if (shown.width > phone.width) faults.push(`${name} is ${shown.width} px wide`);
      if (/English \| 简体中文|<!-- (begin|end) /.test(shown.text)) faults.push(`${name} shows markup for GitHub`);
      diagrams += shown.diagrams;
    }
    assert.deepEqual(faults, []);
    assert.ok(pages.length >= sources.length, `only ${pages.length} pages`);
    assert.ok(diagrams >= sources.join("").match(/^```mermaid/gm).length, `only ${diagrams} diagrams`);
    await page.close();
  });

  it("finds words and identifiers in both languages", async () => {
    const page = await site.newPage(desktop);
    for (const [path, query] of [
      ["/", "flashback"],
      ["/", "proxy.drain_wait"],
      ["/", "old_release"],
      ["/zh-CN/", "闪回"],
      ["/zh-CN/", "读写分离"],
      ["/zh-CN/", "多数派"],
      ["/zh-CN/", "proxy.drain_wait"],
      ["/zh-CN/", "old_release"],
    ]) {
      const { text, url } = await search(page, path, query);
      assert.ok(text.toLowerCase().includes(query.replace("proxy.", "")), `${query} found ${url}`);
      assert.equal(url.startsWith("/zh-CN/"), path === "/zh-CN/", `${query} found ${url}`);
    }
    await page.close();
  });

  it("switches the language, and stays at the same section", async () => {
    const page = await site.newPage(desktop);
    const switchTo = async (language) => {
      await page.locator(".VPNavBarTranslations").hover();
      await page.locator(".VPNavBarTranslations").getByRole("link", { name: language }).click();
    };
    const reaches = (heading) =>
      page.waitForFunction((id) => Math.abs(document.getElementById(id)?.getBoundingClientRect().top) < 200, heading);
    await visit(page, "/operate/security.html#tokens-and-roles");
    await switchTo("简体中文");
    await page.waitForURL("**/zh-CN/operate/security.html#*");
    await reaches("令牌与角色");
    await switchTo("English");
    await reaches("tokens-and-roles");

    await visit(page, "/internals/architecture.html");
    await switchTo("简体中文");
    await page.getByText("本页只有英文版").waitFor();
    await page.close();
  });

  for (const [name, viewport] of Object.entries({ desktop, phone })) {
    it(`navigates with the sidebar on a ${name}`, async () => {
      for (const [prefix, theme, task, title] of [
        ["/", "light", "Handle a failure", "Troubleshooting"],
        ["/zh-CN/", "dark", "处理故障", "故障排查"],
      ]) {
        const page = await site.newPage(viewport, theme);
        await visit(page, prefix);
        await capture(page, `home-${name}-${theme}`);
        if (viewport === phone) await page.locator(".VPLocalNav .menu").click();
        await page.locator(".VPSidebar").getByText(task).click();
        await page.locator(".VPSidebar").getByRole("link", { name: title }).click();
        await page.getByRole("heading", { level: 1, name: title }).waitFor();
        assert.ok(page.url().endsWith(`${prefix}operate/troubleshooting.html`), page.url());
        await capture(page, `page-${name}-${theme}`);
        await page.close();
      }
    });
  }
});
