// Opens a built site in Chromium. If SCREENSHOTS names a directory, 'capture' saves screenshots there.
import { join } from "node:path";
import { chromium } from "playwright-core";
import { serve } from "../serve.js";

export const phone = { width: 375, height: 740 };
export const desktop = { width: 1440, height: 900 };

export async function openSite(directory) {
  const server = await serve(directory);
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
  });
  /** Script errors, errors in the browser's console, and requests to other hosts. */
  const faults = [];

  async function newPage(viewport, colorScheme = "light") {
    const page = await browser.newPage({ baseURL: server.url, viewport, colorScheme });
    const report = (fault) => faults.push(`${page.url()}: ${fault}`);
    page.setDefaultTimeout(90_000);
    page.on("pageerror", (error) => report(error.message));
    page.on("console", (message) => message.type() === "error" && report(message.text()));
    page.on("request", (request) => request.url().startsWith(`${server.url}/`) || report(request.url()));
    return page;
  }
  return { newPage, takeFaults: () => faults.splice(0), stop: () => browser.close().then(server.stop) };
}

/** Loads a page, and waits until its scripts have started. */
export async function visit(page, path) {
  await page.goto(path);
  await page.waitForFunction(() => document.querySelector("#app").__vue_app__);
}

export async function capture(page, name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`) });
}
