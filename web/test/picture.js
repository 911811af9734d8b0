// Takes the README's picture: the Failovers page of a demo cluster under load, after its master was killed.
// Run it on an idle machine, because the picture shows the measured duration of the failover.
import { setTimeout as sleep } from "node:timers/promises";
import { startBrowser, startCluster } from "./cluster.js";

/** The load runs this long before and after the kill, in milliseconds, so that it fills the charts. */
const [before, after] = [45_000, 30_000];

const cluster = await startCluster("--load");
let browser;
try {
  await sleep(before);
  const master = (await cluster.status()).members.find((m) => m.master);
  process.kill(cluster.pid(master.id), "SIGKILL");
  await sleep(after);

  browser = await startBrowser();
  const page = await browser.newPage({
    viewport: { width: 1280, height: 900 },
    deviceScaleFactor: 1.5,
    locale: "en-US",
  });
  await page.goto(cluster.link);
  await page.getByRole("status", { name: "Health" }).getByText("Healthy").waitFor();
  await page.getByRole("link", { name: "Failovers" }).first().click();
  await page.getByText(/Total [1-9]/).waitFor();
  const { y, height } = await page.getByRole("region", { name: `${master.name} →` }).boundingBox();
  await page.screenshot({ path: "../docs/console.png", clip: { x: 0, y: 0, width: 1280, height: y + height + 12 } });
} finally {
  await browser?.close();
  await cluster.stop();
}
