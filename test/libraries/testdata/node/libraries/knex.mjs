// Knex with nested transactions, on mysql2.
import knex from "knex";

const add = (trx, id, amount) => trx("accounts").where({ id }).increment("balance", amount);

export async function run(transfer) {
  const { port, user, password } = transfer;
  const db = knex({ client: "mysql2", connection: { host: "127.0.0.1", port, user, password, database: "bank" } });
  try {
    await db.transaction(async (trx) => {
      await add(trx, transfer.debit, -10);
      await trx("rates").select("rate");
      await transfer.handle(() =>
        trx.transaction(async (nested) => {
          await nested("rates").select("rate");
          await add(nested, transfer.fee, 1);
          transfer.finishBlock();
        }),
      );
      await add(trx, transfer.credit, 10);
    });
  } finally {
    await db.destroy();
  }
}
