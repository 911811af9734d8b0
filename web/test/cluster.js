// Runs 'phxsql demo' and Chromium for the tests and the benchmark.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { createConnection } from "mysql2/promise";
import { chromium } from "playwright-core";

const program = resolve(process.env.PHXSQL ?? "../bin/phxsql");
const basePort = Number(process.env.CONSOLE_BASE_PORT ?? 5900);
const run = promisify(execFile);

/** Starts phxsql, and waits for the link that it prints. */
async function start(...args) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const link = await new Promise((found, failed) => {
    createInterface(child.stdout).on("line", (line) => line.includes("#code=") && found(line.trim()));
    exited.then(([code]) => failed(new Error(`phxsql ${args[0]} exited with ${code}`)));
  });
  return { link, pid: child.pid, stop: () => child.kill() && exited };
}

export const readPid = (path) => Number(readFileSync(path, "utf8"));

export async function startCluster(...flags) {
  const parent = mkdtempSync(join(tmpdir(), "console-"));
  const dir = join(parent, "demo");
  const demo = await start("demo", "--dir", dir, "--base-port", String(basePort), ...flags);
  const started = [demo];
  const demoPassword = /password *= *(\S+)/.exec(readFileSync(join(dir, "client.cnf"), "utf8"))[1];
  const phxsql = async (...args) => (await run(program, [...args, "--config", dir])).stdout;

  /** Opens a session that stays connected, on a node's read-write or read-only port. */
  async function connect(id = 1, readOnly = false, password = demoPassword) {
    const port = basePort + 10 * id + (readOnly ? 7 : 6);
    const options = {
      multipleStatements: true,
      rowsAsArray: true,
      charset: "utf8mb4",
      connectTimeout: 60_000,
      maxPreparedStatements: 1,
    };
    const session = await createConnection({ host: "127.0.0.1", port, user: "demo", password, ...options });
    session.on("error", () => {}); // the tests kill sessions on purpose
    started.push({ stop: () => session.destroy() });
    return session;
  }
  return {
    parent,
    dir,
    link: demo.link,
    phxsql,
    connect,
    status: async () => JSON.parse(await phxsql("status", "-o", "json")),
    adminAddress: (id) => `127.0.0.1:${basePort + 10 * id + 9}`,
    pid: (id) => readPid(join(dir, `node${id}.pid`)),
    /** Runs statements in a new session, and returns the rows. */
    sql: async (text) => (await (await connect()).query(text))[0],
    async console(...args) {
      started.push(await start("console", ...args));
      return started.at(-1);
    },
    async stop() {
      await Promise.all(started.map((process) => process.stop()));
      rmSync(parent, { recursive: true });
    },
  };
}

/** Starts Chromium with name resolution disabled, so that it can reach only the loopback address. */
export const startBrowser = () =>
  chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
  });
