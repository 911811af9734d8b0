// Drives the console in Chromium against a real cluster. The tests build on each other.
// If SCREENSHOTS names a directory, the tests save a screenshot of every page there.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { startBrowser, startCluster } from "./cluster.js";

const axeSource = readFileSync("node_modules/axe-core/axe.min.js", "utf8");
const hostile = `<img src=x onerror=alert(1)>'"&`;

describe("console", { timeout: 600_000 }, () => {
  let cluster;
  let browser;
  let page;
  /** Script errors, policy violations, alerts and requests to other hosts. */
  const faults = [];

  async function open(url, options = {}) {
    const context = await browser.newContext({ viewport: { width: 1360, height: 900 }, locale: "en-US", ...options });
    const opened = await context.newPage();
    opened.setDefaultTimeout(90_000);
    opened.on("pageerror", (error) => faults.push(error.message));
    opened.on("dialog", (dialog) => faults.push(dialog.message()));
    opened.on("console", (m) => /Content Security|Trusted/.test(m.text()) && faults.push(m.text()));
    opened.on("request", (r) => new URL(r.url()).origin === new URL(url).origin || faults.push(r.url()));
    await opened.goto(url);
    return opened;
  }
  const visit = (name, on = page) => on.getByRole("link", { name }).first().click();
  const health = (text, on = page) => on.getByRole("status", { name: "Health" }).getByText(text).waitFor();
  const region = (name, on = page) => on.getByRole("region", { name, exact: true });
  const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
  const asLook = () => ["--addr", cluster.adminAddress(1), "--token-file", join(cluster.parent, "look.token")];
  const master = async () => (await cluster.status()).members.find((m) => m.master);

  /** Checks a page for horizontal overflow. */
  async function checkWidth(name, on = page) {
    if (process.env.SCREENSHOTS)
      await on.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true });
    assert.ok(await on.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  }

  /** Checks the page's width and WCAG 2.1 AA rules. The slow contrast check runs on only one page per theme. */
  async function inspect(name, { contrast = false } = {}) {
    await checkWidth(name);
    if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axeSource);
    const violations = await page.evaluate(async (options) => (await axe.run(options)).violations, {
      runOnly: ["wcag2a", "wcag2aa", "wcag21aa"],
      rules: { "color-contrast": { enabled: contrast } },
      preload: false,
      resultTypes: ["violations"],
    });
    assert.deepEqual(
      violations.map((v) => `${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`),
      [],
      name,
    );
  }

  before(async () => {
    cluster = await startCluster("--load");
    browser = await startBrowser();
  });
  after(async () => {
    await Promise.all([browser?.close(), cluster?.stop()]);
  });

  it("signs in once with the demo's link", async () => {
    page = await open(cluster.link, { timezoneId: "Asia/Kolkata" });
    await health("Healthy");
    assert.ok(!page.url().includes("code"));
    await page.getByText("3 of 3 voting members are serving").waitFor();
    await page.getByText("GMT+5:30").waitFor();
    await region("Topology").getByText("Share of split reads").nth(2).waitFor();

    const other = await open(cluster.link);
    await other.getByText("this link has been used").waitFor();
    await other.close();
  });

  it("shows the members' resources", async () => {
    await region("Topology")
      .getByText(/^\d+% of [\d.]+ [MG]iB$/)
      .nth(2)
      .waitFor();
    await region("Buffer pool use")
      .getByText(/node3 [1-9]\d*%/)
      .waitFor();
    await region("CPU use")
      .getByText(/node3 \d+%/)
      .waitFor();
    assert.match(await cluster.phxsql("top"), /^node3 +\d+% of [\d.]+ +\d+% of .* [1-9]\d*% of \d+ MiB +[\d.]+$/m);
  });

  it("shows the clients' addresses, the tests of the ports and refused logins", async () => {
    const clients = region("Client access");
    const { members } = await cluster.status();
    await clients.getByText(members.map((m) => m.rw_addr).join(", ")).waitFor();
    await clients.getByText("Read-write: OK").nth(2).waitFor();
    await assert.rejects(cluster.connect(2, false, "wrong password"));
    await clients.getByRole("row", { name: /^node2 .* mysqld \d+ \/ [\d,]+ .* Access denied: 1$/ }).waitFor();
    await region("Notices").getByText("set up backups as the Recovery page describes").waitFor();
  });

  // A rehearsal takes most of a minute, so this test supplies its report.
  it("shows the report of a rehearsal", async () => {
    await visit("Rehearsal");
    await page.getByText("phxsql engine rehearse").waitFor();
    await visit("Overview");
    const sample = `SET NAMES utf8mb4;\nSELECT ${hostile};`;
    const differences = [
      { kind: "result", summary: "2 rows instead of 1", baseline: hostile, candidate: "a\u202eb", sample },
      { kind: "later_kind", summary: "a later summary" },
    ];
    const statement = {
      digest: "1",
      text: `select ${hostile}`,
      executions: 9999,
      depth: "compared",
      time_ratio: 12.34,
    };
    const report = {
      total: { statements: 2, executions: 10_000 },
      different: { statements: 1, executions: 9999 },
      statements: [{ ...statement, differences }],
      coverage: [
        { depth: "compared", statements: 1, executions: 9999 },
        { depth: "unchecked", reason: "it fails on the baseline", statements: 1, executions: 1 },
      ],
    };
    const json = { phase: "ended", verdict: "differs", host: "node2", began: new Date().toISOString(), report };
    await page.route("**/v1/rehearsal?*", (route) => route.fulfill({ json }));
    await visit("Rehearsal");
    await region("Latest rehearsal").getByText("Differences found").waitFor();
    assert.match(await region("Coverage").innerText(), />99.9%.*Not checked\s+<0.1%.*fails on the baseline/s);
    assert.match(await region("Statements").innerText(), /Other result\s+later kind\s+Results compared\s+12.3×/);
    await inspect("rehearsal");
    await press(region("Statements"), statement.text);
    const details = await page.getByRole("dialog").innerText();
    for (const text of [sample, "a\\u{202e}b", "requires the role admin"]) assert.ok(details.includes(text), text);
    await inspect("rehearsal-statement");
    await page.keyboard.press("Escape");
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await visit("Overview");
  });

  // The demo has no network for a virtual IP, and no node of a later release, so this test edits its responses.
  it("shows a virtual IP, sorts and rounds times, and falls back to English for unknown names", async () => {
    const gateway = await cluster.console("--config", cluster.dir);
    const phone = await open(gateway.link, { viewport: { width: 390, height: 800 }, locale: "zh-CN" });
    const edit = (path, change) =>
      phone.route(`**${path}?*`, async (route) => {
        const json = await (await route.fetch()).json();
        await route.fulfill({ json: { ...json, ...change(json) } });
      });
    const before = (seconds) => new Date(Date.now() - seconds * 1000).toISOString();
    await edit("/v1/status", () => ({
      virtual_ip: { address: "2001:db8::10", holder: 2 },
      problems: [
        { name: "virtual_ip_unassigned", reason: hostile, hint: "a hint" },
        { name: "constructor", reason: `later ${hostile}`, hint: "a later hint" },
      ],
    }));
    await edit("/v1/why", ({ accounts }) => ({
      accounts: [{ ...accounts[0], old: 2, cause: "silent", at: before(433) }],
      beside: [
        { id: "a", node: 1, at: before(20), kind: "crashed", reason: hostile },
        { id: "b", node: 2, at: before(10), kind: "virtual_ip_acquired", reason: "2001:db8::10", peer: 3 },
        { id: "c", node: 3, at: before(30), kind: "later_kind", reason: "a later reason" },
      ],
    }));
    await phone.getByText("由 node2 持有").waitFor();
    await phone.getByText(`[2001:db8::10]:${(await cluster.status()).members[0].rw_addr.split(":")[1]}`).waitFor();
    await phone.getByText(`later ${hostile}`).waitFor();
    const known = region("异常", phone).getByRole("listitem").filter({ hasText: "没有任何节点持有虚拟 IP" });
    await known.getByText("英文原文").click();
    await known.getByText(hostile, { exact: true }).waitFor();
    await checkWidth("phone-problems", phone);
    await phone.setViewportSize({ width: 1360, height: 900 });
    assert.ok((await known.locator(".badge").boundingBox()).height < 30, "the name of a problem wraps");

    await visit("主库切换", phone);
    await phone.getByText("7 分钟前").waitFor();
    assert.match(
      await region("其他事件", phone).innerText(),
      /接管虚拟 IP\s2001:db8::10，此前在 node3 上.*mysqld 异常退出.*later kind\sa later reason/s,
    );
    await checkWidth("events", phone);
    await phone.unrouteAll({ behavior: "ignoreErrors" });
    await Promise.all([phone.close(), gateway.stop()]);
  });

  it("changes a setting", async () => {
    await visit("Recovery");
    await page.getByText("Backups are not configured").waitFor();
    const target = join(cluster.parent, "backups");
    mkdirSync(target);
    await cluster.phxsql("config", "set", "backup.public_key", "none", "backup.verify", "0s");
    await visit("Cluster");
    await press(region("Settings").getByRole("row", { name: /^backup\.target/ }), "Change…");
    await page.getByRole("dialog").getByText("If empty, backups are disabled").waitFor();
    await page.getByLabel("New value").fill(target);
    await press(page, "Apply to all members");
    await page.getByText("backup.target was changed").waitFor();
    await page.keyboard.press("Escape");
    await region("History of settings").getByText(`backup.target = ${target}`).waitFor();
    assert.match(await cluster.phxsql("config", "history", "--all"), /member\.key\.1/);
    assert.doesNotMatch(await region("History of settings").innerText(), /member\.key|engine\.common/);
    const keep = region("Settings").getByRole("row", { name: /^backup\.keep / });
    await keep.getByRole("cell", { name: "168h", exact: true }).waitFor();
  });

  it("finds a slow query and a lock holder, and shows hostile names as text", async () => {
    const table = `app.\`${hostile}\``;
    await cluster.sql(`CREATE DATABASE app; CREATE TABLE ${table} (id INT PRIMARY KEY, \`<b>note\` TEXT);
      INSERT INTO ${table} VALUES (1, 'private <script>alert(2)</script>'), (2, 'b'), (3, 'c');
      SELECT SLEEP(0.4) FROM ${table} WHERE \`<b>note\` <> 'private'`);
    const holder = await cluster.connect();
    await holder.query(`BEGIN; UPDATE ${table} SET \`<b>note\` = 'private' WHERE id = 2`);
    const waiter = cluster.sql(
      `SET innodb_lock_wait_timeout = 600; UPDATE ${table} SET \`<b>note\` = 'mystery' WHERE id = 2`,
    );
    const session = `${(await master()).id}:${holder.threadId}`;

    await visit("Queries");
    await page.getByLabel("Sort by").selectOption("Mean time");
    await page.getByLabel("Show all").check();
    await region("Top SQL")
      .getByRole("row", { name: `SELECT SLEEP (?) FROM app.\`${hostile}\`` })
      .getByText(/^[\d.]+ s$/)
      .first()
      .waitFor();
    const first = region("Sessions").getByRole("row").nth(1);
    await first.getByText("Blocks 1").waitFor();
    assert.match(await first.innerText(), new RegExp(`^${session}\\s.*Idle, in a transaction`, "s"));
    await region("Sessions").getByText(`behind ${session}`).waitFor();
    await region("Sessions").getByText("= 'mystery' WHERE").waitFor();
    await page.getByLabel("Show all").uncheck();
    await inspect("queries", { contrast: true });
    assert.match(
      await cluster.phxsql("top", "--limit", "100"),
      new RegExp(`SLEEP[^]*${session} .*blocks 1[^]*row lock behind ${session}`),
    );

    await cluster.sql("DO SLEEP(1) AS `<b>pause`, 'confidential'");
    const logged = "DO SLEEP(?) AS `<b>pause`, ?";
    await visit("Slow queries");
    await region("Slow query log").getByRole("button", { name: logged }).click();
    await page.getByRole("dialog").getByText(logged).waitFor();
    assert.doesNotMatch(await page.content(), /confidential/);
    await page.keyboard.press("Escape");
    await page.getByLabel("Statement contains").fill("PAUSE");
    await page.keyboard.press("Enter");
    await page.getByLabel("Sort by").selectOption("slowGrouped");
    await region("Slow query log").getByRole("button", { name: logged }).click();
    await region("Slow query log").getByRole("button", { name: logged }).waitFor();
    await inspect("slow");
    await visit("Queries");

    // Here a node serves the console directly, using the certificate of its client ports.
    const token = (await cluster.phxsql("token", "create", "--role", "viewer")).trim().split("\n")[0];
    writeFileSync(join(cluster.parent, "look.token"), token);
    const look = await open(`https://${cluster.adminAddress((await master()).id)}/`, { ignoreHTTPSErrors: true });
    await look.getByLabel("Token").fill("not a token");
    await press(look, "Sign in");
    await look.getByRole("alert").waitFor();
    await look.getByLabel("Token").fill(token);
    await look.keyboard.press("Enter");
    await visit("Queries", look);
    await region("Sessions", look).getByText("Blocks 1").waitFor();
    assert.doesNotMatch(await look.content(), /private|mystery/);
    assert.ok(await look.getByRole("button", { name: "End…" }).first().isDisabled());
    await visit("Slow queries", look);
    await region("Slow query log", look).getByText(logged).waitFor();
    assert.doesNotMatch(await look.content(), /confidential/);
    await look.getByLabel("Statement contains").fill("confidential");
    await look.keyboard.press("Enter");
    await look.getByText("No slow queries").waitFor();
    await visit("Recovery", look);
    await look.getByText("Row data requires the role admin").waitFor();
    const answers = await look.evaluate(async (token) => {
      const headers = { Authorization: `Bearer ${token}` };
      const status = async (...request) => (await fetch(...request)).status;
      const leaks = (await (await fetch("/v1/sessions/active", { headers })).text()).includes("mystery");
      return [
        await status("/v1/log/find", { headers }),
        await status("/v1/sessions/end", { method: "POST", headers }),
        await status("/v1/status"),
        leaks,
      ];
    }, token);
    assert.deepEqual(answers, [403, 403, 401, false]);
    await look.close();

    // With three waiters, the holder becomes a problem, and the overview names it.
    const more = [1, 2].map(() =>
      cluster.sql(`SET innodb_lock_wait_timeout = 600; SELECT id FROM ${table} WHERE id = 2 FOR UPDATE`),
    );
    for (let i = 0; i < 5; i++) await assert.rejects(cluster.sql("SELECT * FROM app.missing"));
    await region("Still running").getByText("FOR UPDATE").waitFor();
    await visit("Overview");
    await page.getByText("Error 1146: 5").waitFor();
    await region("Problems").getByText(`phxsql session end ${session}`).waitFor();
    await region("Blocking sessions").getByText("Blocks 3").waitFor();
    await inspect("blocked");
    assert.match(await cluster.phxsql("session", "list"), new RegExp(`^${session} .*in a transaction .*blocks 3`, "m"));
    await visit("Queries");

    await press(first, "End…");
    await press(page, "End session");
    await Promise.all([waiter, ...more]);
    await press(page, "Close");
    assert.match(readFileSync(join(cluster.dir, "node1", "actions.log"), "utf8"), /"\/v1\/sessions\/end"/);
  });

  it("explains a statement, and hides its values from a viewer", async () => {
    await cluster.sql(`CREATE TABLE app.orders (id INT PRIMARY KEY, buyer VARCHAR(20));
      INSERT INTO app.orders WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 900)
        SELECT i, CONCAT('private', i) FROM r`);
    await cluster.sql(
      `USE app; ${"SELECT * FROM orders a JOIN orders b USING (id) WHERE a.buyer = 'private7';".repeat(40)}`,
    );
    await page.getByLabel("Show all").check();
    await region("Top SQL").getByRole("link", { name: "SELECT * FROM orders a JOIN" }).click();
    await page.getByText("= 'private7'").waitFor();
    await region("Sample and plan").getByRole("row", { name: "b eq_ref PRIMARY" }).waitFor();
    await page.getByRole("definition").getByText("901", { exact: true }).waitFor();
    await inspect("statement");

    const digest = new URLSearchParams(page.url().split("?")[1]).get("digest");
    assert.match(await cluster.phxsql("top", "--limit", "100"), new RegExp(`^${digest.slice(0, 8)} .*orders`, "m"));
    assert.match(await cluster.phxsql("top", digest.slice(0, 8)), /901.0 examined per row.*private7.*eq_ref/s);
    const gateway = await cluster.console(...asLook());
    const look = await open(gateway.link, { viewport: { width: 390, height: 800 }, locale: "zh-CN" });
    await look.getByRole("link", { name: "SQL 分析" }).waitFor();
    await look.evaluate((hash) => location.assign(hash), new URL(page.url()).hash);
    await look.getByText("eq_ref").waitFor();
    await look.getByText("样本包含数据值").waitFor();
    assert.doesNotMatch(await look.content(), /private/);
    assert.ok(await look.getByRole("button", { name: "限流…" }).isDisabled());
    await checkWidth("phone-statement", look);
    await Promise.all([look.close(), gateway.stop()]);

    await visit("All statements");
    await page.getByLabel("Show all").check();
    await region("Top SQL").getByRole("link", { name: "SELECT SLEEP" }).click();
    await page.getByText("Not explained: it calls SLEEP()").waitFor();
  });

  it("limits a statement, first by counting", async () => {
    const session = await cluster.connect();
    await session.query("USE app");
    const query = () => session.query("SELECT * FROM orders a JOIN orders b USING (id) WHERE a.buyer = 'other'");
    await press(region("Statement"), "Limit…");
    await press(page, "Add rule");
    await page.getByText(/The rule limit-\w{8} is enforced/).waitFor();
    await press(page, "Close");
    await visit("All statements");
    await region("Rules")
      .getByRole("row", { name: /Enforced select sleep.* 2 at a time/ })
      .waitFor();

    await page.getByLabel("Show all").check();
    await press(region("Top SQL").getByRole("row", { name: "SELECT * FROM orders a JOIN" }), "Limit…");
    await page.getByRole("dialog").getByRole("combobox").selectOption("Refuse");
    await page.getByLabel("Name of the rule").fill("no orders");
    await page.getByLabel("Only count what").check();
    await press(page, "Add rule");
    await page.getByText("is not a rule name").waitFor();
    await page.getByLabel("Name of the rule").fill("no-orders");
    await inspect("limit");
    await press(page, "Add rule");
    await page.getByText("The rule no-orders only counts").waitFor();
    await press(page, "Close");
    await page.getByLabel("Show all").uncheck();
    await query();
    const rule = region("Rules").getByRole("row", { name: "no-orders" });
    await region("Rules")
      .getByRole("row", { name: /Counting Database app.* Refuse 1 0 1 0/ })
      .waitFor();
    await inspect("rules");

    await press(rule, "Enforce…");
    await press(page, "Enforce rule");
    await press(page, "Close");
    await assert.rejects(query(), /no-orders/);
    await press(rule, "Remove…");
    await press(page, "Remove rule");
    await press(page, "Close");
    await rule.waitFor({ state: "detached" });
    await query();
  });

  it("lists each statement of the application once, and none of the cluster's own", async () => {
    await cluster.phxsql("check-consistency");
    const { statements } = JSON.parse(await cluster.phxsql("top", "--limit", "100", "-o", "json")).top;
    const listed = (pattern) => statements.filter((s) => pattern.test(s.text));
    assert.deepEqual(listed(/SHA2|SAVEPOINT|SNAPSHOT|EXPLAIN|MAX_EXECUTION_TIME|@@|RECOVER/), []);
    assert.deepEqual(
      new Set(listed(/^(BEGIN|CREATE TABLE)/).flatMap((s) => s.members)),
      new Set([(await master()).id]),
    );
  });

  it("lists the tables that need attention", async () => {
    const name = `${hostile}\u202e\n\x1b[2J.`;
    await cluster.sql(`CREATE DATABASE shop; CREATE TABLE shop.\`${name}\` (a INT, b TEXT, KEY short (a), KEY \`<b>long\` (a, b(9)));
      CREATE TABLE shop.orders (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 18000000000000000001;
      CREATE TABLE shop.kinds (id TINYINT AUTO_INCREMENT PRIMARY KEY); BEGIN; INSERT INTO shop.kinds VALUES (99); ROLLBACK`);
    await visit("Tables");
    await region("Tables without a key").getByText(`shop.${hostile}\\u{202e}\\u{a}\\u{1b}[2J.`).waitFor();
    await region("Redundant indexes").getByRole("row", { name: "short (a) <b>long (a, b(9))" }).waitFor();
    await page.getByRole("row", { name: "18,000,000,000,000,000,001 18,446,744,073,709,551,615 97%" }).waitFor();
    await inspect("tables");
    await page.getByLabel("Database").fill("nothing");
    await press(page, "Inspect");
    await page.getByText('there is no client database "nothing"').waitFor();

    // Only the master knows the value that the rolled-back insert has used up.
    const follower = (await cluster.status()).members.find((m) => !m.master);
    const text = await cluster.phxsql("tables", "--addr", cluster.adminAddress(follower.id));
    assert.match(text, /^78% +100 +127 +tinyint +shop\.kinds +id$/m);
    assert.ok(text.includes(`shop.${hostile}\\u202e\\u000a\\u001b[2J.`), text);
  });

  it("gives the command for a point in time", async () => {
    await visit("Recovery");
    const command = page.getByText(`phxsql restore --from ${join(cluster.parent, "backups")}`);
    assert.doesNotMatch(await command.innerText(), /--key/); // these backups are not encrypted
    await page.getByLabel("Restore to").fill("2020-01-01T00:00");
    await page.getByText("This point cannot be restored").waitFor();
    // Retry, because the restorable range may not contain a whole second yet.
    while (!(await command.isVisible())) await page.getByRole("slider").press("End");
    const utc = /--at '([\d :-]+ UTC)'/.exec(await command.innerText())[1];
    assert.equal(Date.parse(utc), Date.parse(`${await page.getByLabel("Restore to").inputValue()}+05:30`));
  });

  it("shows what differs in a wide row with a composite key", async () => {
    await cluster.sql(`CREATE TABLE app.wide (a BIGINT UNSIGNED, b INT, same INT, body TEXT, PRIMARY KEY (a, b));
      INSERT INTO app.wide VALUES (~0, 1, 0, REPEAT('x', 900)), (~0, 2, 0, '');
      UPDATE app.wide SET body = CONCAT(body, '\u202etail')`);
    await page.getByLabel("Table").fill("app.wide");
    await page.getByLabel("Key").fill("a=18446744073709551615 AND b=1");
    await page.keyboard.press("Enter");
    const after = page.getByRole("article").filter({ hasText: "UPDATE" }).getByRole("row", { name: "After" });
    assert.match(await after.innerText(), /^After\t18446744073709551615\t…x{20}\\u\{202e\}tail\t1\t0$/);
  });

  it("undoes a DELETE, and asks about a conflict", async () => {
    const table = `app.\`${hostile}\``;
    const rows = async () =>
      String(await cluster.sql(`SELECT CONCAT(id, LEFT(\`<b>note\`, 1)) FROM ${table} ORDER BY id`));
    await cluster.sql(`DELETE FROM ${table}; INSERT INTO ${table} VALUES (3, 'new')`);
    await page.getByLabel("Table").fill(`app.${hostile}`);
    await page.getByLabel("Key").fill("1");
    await page.keyboard.press("Enter");
    const deleted = page.getByRole("article").filter({ hasText: "DELETE" });
    await deleted.getByText("private <script>alert(2)</script>").waitFor();
    await inspect("recovery");
    await press(deleted, "Preview undo…");
    await page.getByText("changed again since: 1").waitFor();
    assert.ok(await page.getByRole("button", { name: "Undo", exact: true }).isDisabled());
    await page.getByLabel("Skip those rows").check();
    await page.getByText("Row changes to revert: 2").waitFor();
    await inspect("undo");
    assert.equal(await rows(), "3n");
    await press(page, "Undo");
    await page.getByText("Row changes reverted: 2").waitFor();
    assert.equal(await rows(), "1p,2m,3n");
    await press(page, "Close");
  });

  it("follows the death of the master that it talks to", async () => {
    await visit("Overview");
    const old = await master();
    const saved = join(cluster.dir, `node${old.id}`, "activity");
    const hasSleep = (name) => /^sql-60s/.test(name) && gunzipSync(readFileSync(join(saved, name))).includes("SLEEP");
    while (!existsSync(saved) || !readdirSync(saved).some(hasSleep)) await page.waitForTimeout(200);
    const shown = await page.evaluateHandle(() => {
      const texts = new Set();
      const record = () => texts.add(document.querySelector("main").textContent);
      new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true });
      return texts;
    });
    process.kill(cluster.pid(old.id), "SIGKILL");
    const others = new RegExp(`node[^${old.id}]`);
    await page.getByRole("article", { name: others }).getByText("Master", { exact: true }).waitFor();
    const wrong = new RegExp(`${old.name} (is being promoted|was elected)`);
    assert.doesNotMatch(await shown.evaluate((texts) => [...texts].join("\n")), wrong);
    await visit("Failovers");
    const entry = page.getByRole("region", { name: `${old.name} →` });
    await entry.getByText("Failure detection").waitFor();
    await region("Queries/s")
      .getByText(/Total [1-9]/)
      .waitFor();
    await entry.getByText(/[1-9]\d* migrated/).waitFor();
    await health("Healthy");
    const { top } = JSON.parse(await cluster.phxsql("top", "--last", "1h", "--limit", "100", "-o", "json"));
    assert.equal(top.statements.find((s) => s.text.includes("SLEEP")).executions, 1);
  });

  it("switches over after asking", async () => {
    const next = (await cluster.status()).members.find((m) => !m.master);
    await visit("Cluster");
    await press(region("Members").getByRole("row", { name: next.name }), "Make master…");
    await page.getByText("Writes pause while").waitFor();
    await page.getByRole("dialog").locator(".live").waitFor();
    assert.notEqual((await master()).id, next.id);
    await press(page, "Switch over");
    await page.getByText(`${next.name} is the master`).waitFor();
    await press(page, "Close");
    assert.equal((await master()).id, next.id);
    await page.getByLabel("Filter settings").fill("backup");
    await inspect("cluster");
    await visit("Failovers");
    await page.getByText("Requested by an operator").waitFor();
    await inspect("failovers");
    await visit("Overview");
    await region("Queries/s")
      .getByText(/node\d [1-9]/)
      .first()
      .waitFor();
    await press(page, "Dark");
    await inspect("overview", { contrast: true });
  });

  it("follows and stops a colleague's restart", async () => {
    const member = (await cluster.status()).members.find((m) => !m.master && m.id !== 1);
    await cluster.connect(member.id); // the drain waits for this session
    const refusal = assert.rejects(
      cluster.phxsql("member", "restart", member.name, "--drain-wait", "1h"),
      /has canceled/,
    );
    await visit("Cluster");
    const row = region("Planned operations").getByRole("row", { name: `Restart ${member.name}` });
    await row.getByText(`keeps ${member.name} out of service`).waitFor();
    await inspect("operations");
    await press(row, "Stop");
    await page.getByText(`has asked that ${member.name} has restarted`).waitFor();
    await press(page.getByRole("dialog"), "Stop");
    await page.getByText("is canceled.").waitFor();
    await press(page, "Close");
    await refusal;
    await row.getByText("Canceled", { exact: true }).waitFor();
    await visit("Overview");
  });

  it("works in Chinese, in the dark and on a phone, and marks stale data", async () => {
    const gateway = await cluster.console(...asLook());
    const phone = await open(gateway.link, {
      viewport: { width: 390, height: 800 },
      locale: "zh-CN",
      colorScheme: "dark",
    });
    for (const [name, text] of [
      ["概览", "磁盘剩余空间"],
      ["主库切换", "故障检测"],
      ["SQL 分析", "限流…"],
      ["表分析", "下一个值"],
      ["备份恢复", "备份目标"],
      ["集群管理", "两次全量备份之间的间隔"],
    ]) {
      await visit(name, phone);
      await phone.getByText(text).last().waitFor();
      await checkWidth(`phone-${new URL(phone.url()).hash.slice(1)}`, phone);
      const scrolls = (tables) =>
        tables.some((table) => table.parentElement.scrollWidth > table.parentElement.clientWidth);
      for (const panel of ["客户端接入", "Top SQL", "成员", "参数"]) {
        assert.ok(!(await region(panel, phone).getByRole("table").evaluateAll(scrolls)), `${panel} scrolls sideways`);
      }
    }
    for (const code of await phone
      .getByRole("row", { name: /^audit\.max_rate/ })
      .locator("code")
      .all()) {
      assert.ok((await code.boundingBox()).height < 30, "a narrow column wraps its letters");
    }
    await gateway.stop();
    await phone.getByText("数据已过期").first().waitFor();
    await phone.close();
  });

  it("keeps working without a quorum", async () => {
    for (const id of [1, 2]) process.kill(cluster.pid(id), "SIGSTOP");
    try {
      await health("No quorum");
      await page.getByText("as seen by node3").waitFor();
      await region("Problems").getByText("Remedy:").first().waitFor();
      await page.getByText("This node reaches 1 of 3 voting members; a quorum needs 2").waitFor();
      assert.doesNotMatch(await page.getByRole("main").innerText(), /--addr|are serving/);
      await checkWidth("no-quorum");
    } finally {
      for (const id of [1, 2]) process.kill(cluster.pid(id), "SIGCONT");
    }
  });

  it("has had no script error, alert or foreign request", () => assert.deepEqual(faults, []));
});
