// Builds small manuals, to test what the real one does not contain.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { promisify } from "node:util";
import { desktop, openSite, visit } from "./browser.js";

const directory = ".build/test";
const skeleton = {
  "README.md": "# Home",
  "README.zh-CN.md": "# 首页",
  "docs/README.md": "# Manual",
  "docs/internals/README.md": "# Internals",
};

function build(files) {
  rmSync(directory, { recursive: true, force: true });
  for (const [name, text] of Object.entries({ ...skeleton, ...files })) {
    const file = join(directory, "source", name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
  const env = { ...process.env, SITE_SOURCE: join(directory, "source"), SITE_BUILD: directory };
  return promisify(execFile)("npm", ["run", "build"], { env });
}

describe("build", { timeout: 600_000 }, () => {
  after(() => rmSync(directory, { recursive: true, force: true }));

  it("fails, and names each dead link", async () => {
    const page = "# A\n\n[a](gone.md) [b](README.md#gone) [c](../gone.go) ![d](gone.png) [e](#absent) [f](#a)";
    const { stderr } = await build({ "docs/a.md": page }).then(assert.fail, (error) => error);
    assert.deepEqual(
      [...new Set(stderr.match(/^docs\/a\.md: .*/gm))],
      [
        "docs/a.md: no file docs/gone.md",
        "docs/a.md: no heading docs/README.md#gone",
        "docs/a.md: no file gone.go",
        "docs/a.md: no file docs/gone.png",
        "docs/a.md: no heading docs/a.md#absent",
      ],
    );
  });

  it("keeps text as text, generates GitHub's anchors, and serves linked source files", async (t) => {
    const text = "<name> and <b>{{ 1 + 1 }}</b> at a:smile:b {.wide}";
    const headings = ["1. `proxy.drain_wait` & more", "备份、恢复（PITR）", "Again", "Again"];
    const blocks = [text, `\`${text}\``, `\`\`\`text\n${text}\n\`\`\``, "第一行，\n第二行", "[source](../main.go)"];
    const markdown = ["# A", "<!-- hidden -->", ...blocks, ...headings.map((heading) => `## ${heading}`)];
    await build({ "docs/a.md": markdown.join("\n\n"), "main.go": "package main // 中文" });
    const site = await openSite(join(directory, "html"));
    t.after(site.stop);
    const page = await site.newPage(desktop);
    await visit(page, "/a.html");
    const shown = await page.locator("main p, main pre").allTextContents();
    assert.deepEqual(shown, [text, text, text, "第一行，第二行", "source"]);
    const anchors = await page.locator("main h2").evaluateAll((all) => all.map(({ id }) => id));
    assert.deepEqual(anchors, ["1-proxydrain_wait--more", "备份恢复pitr", "again", "again-1"]);
    await page.getByRole("link", { name: "source" }).click();
    await page.getByText("package main // 中文").waitFor();
  });
});
