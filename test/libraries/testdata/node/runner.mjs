// Runs the programs of the modules in libraries/ and services/. The Go package's comment describes the protocol.
import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { createInterface } from "node:readline";

const styles = ["plain", "catch-own", "catch-any"];

// Declined is the application's own exception.
class Declined extends Error {}

// Transfer is one run of a program.
class Transfer {
  user = process.env.DB_USER;
  password = process.env.DB_PASSWORD;
  charged = false;

  constructor(style, port, account) {
    this.style = style;
    this.port = port;
    this.debit = account;
    this.fee = account + 1;
    this.credit = account + 2;
  }

  // handle runs the nested block, and catches what the style catches.
  async handle(block) {
    try {
      await block();
      this.charged = true;
    } catch (error) {
      if (this.style !== "catch-any" && !(error instanceof Declined)) throw error;
    }
  }

  // finishBlock is the last action in the nested block.
  finishBlock() {
    if (this.style === "catch-own") throw new Declined();
  }
}

async function runTransfer(program, port, account) {
  const [library, style] = program.split("/");
  const transfer = new Transfer(style, port, account);
  await modules.get(library).run(transfer);
  return transfer.charged ? "charged" : "committed";
}

async function runService(program, port, tenant) {
  const [kind] = program.split("/");
  const database = kind === "service" ? "node" : `${kind}_${tenant}`;
  const key = (number) => String(tenant * 1000 + number); // the ID of a row in seed.sql
  const seen = await services.get(program)({ port, user: process.env.DB_USER, password: process.env.DB_PASSWORD, database, tenant, key });
  return `done ${JSON.stringify(seen)}`;
}

async function run(program, port, number) {
  let outcome;
  try {
    outcome = await (services.has(program) ? runService : runTransfer)(program, Number(port), Number(number));
  } catch (error) {
    outcome = `failed ${JSON.stringify(String(error))}`;
  }
  process.stdout.write(`${number} ${outcome}\n`);
}

console.log = console.error; // libraries must not write to the protocol's stream
const modules = new Map();
for (const file of readdirSync("libraries")) {
  modules.set(basename(file, ".mjs"), await import(`./libraries/${file}`));
}
const services = new Map();
for (const file of readdirSync("services")) {
  const { programs } = await import(`./services/${file}`);
  programs.forEach((program, name) => services.set(name, program));
}
const transfers = [...modules.keys()].flatMap((library) => styles.map((style) => `${library}/${style}`));
process.stdout.write(`${[...transfers, ...services.keys()].join(" ")}\n`);
for await (const line of createInterface({ input: process.stdin })) {
  run(...line.split(" "));
}
