// TypeORM on mysql2, with its defaults.
import { DataSource, EntitySchema, Table, TableColumn, TableIndex } from "typeorm";

const row = { id: { type: "bigint", primary: true, generated: true }, tenant: { type: "int" }, name: { type: "varchar" } };

const Customer = new EntitySchema({
  name: "Customer",
  tableName: "customers",
  columns: { ...row, version: { type: "int", version: true }, balance: { type: "int", default: 0 } },
  relations: { orders: { type: "one-to-many", target: "Order", inverseSide: "customer", cascade: true } },
});

const Order = new EntitySchema({
  name: "Order",
  tableName: "orders",
  columns: {
    ...row,
    status: { type: "varchar", default: "new" },
    created: { name: "created_at", type: "datetime", createDate: true },
    updated: { name: "updated_at", type: "datetime", updateDate: true },
  },
  relations: { customer: { type: "many-to-one", target: "Customer", inverseSide: "orders", joinColumn: { name: "customer_id" } } },
});

const Product = new EntitySchema({ name: "Product", tableName: "products", columns: { ...row, stock: { type: "int" } } });

class CreateTeams1700000000001 {
  async up(runner) {
    const id = { name: "id", type: "bigint", isPrimary: true, isGenerated: true, generationStrategy: "increment" };
    await runner.createTable(new Table({ name: "teams", columns: [id, { name: "name", type: "varchar", length: "40", isUnique: true }] }));
  }
}

class AddSlugs1700000000002 {
  async up(runner) {
    await runner.addColumn("teams", new TableColumn({ name: "slug", type: "varchar", length: "40", isNullable: true }));
    await runner.createIndex("teams", new TableIndex({ name: "teams_slug", columnNames: ["slug"] }));
    await runner.query("INSERT INTO teams (name, slug) VALUES (?, ?)", ["Red", "red"]);
  }
}

// programs maps names to functions that take a run, and return all that the application has seen.
export const programs = new Map();

function program(kind, name, body) {
  programs.set(`${kind}/typeorm/mysql2/${name}`, async (run) => {
    const { port, user: username, password, database } = run;
    const parts = kind === "migration" ? { migrations: [CreateTeams1700000000001, AddSlugs1700000000002] } : { entities: [Customer, Order, Product] };
    const db = await new DataSource({ type: "mysql", host: "127.0.0.1", port, username, password, database, ...parts }).initialize();
    try {
      return await body(run, db);
    } finally {
      await db.destroy();
    }
  });
}

const id = (table, entity) => `id(${table}, ${entity.id})`;
const describe = (customer) => [id("customers", customer), customer.balance, customer.orders.map((o) => [id("orders", o), o.name, o.status])];

program("service", "save-with-new-child", async ({ tenant, key }, db) => {
  const [customer] = await db.manager.find(Customer, { where: { id: key(10) }, relations: { orders: true }, order: { orders: { name: "ASC" } } });
  customer.balance -= 20;
  customer.orders[0].status = "paid";
  customer.orders.push({ tenant, name: "added" });
  return describe(await db.manager.save(Customer, customer));
});

program("service", "create-with-children", async ({ tenant }, db) => {
  const orders = ["one", "two"].map((name) => ({ tenant, name }));
  return describe(await db.manager.save(Customer, { tenant, name: "Eve", orders }));
});

// TypeORM's DELETE has no LIMIT.
program("service", "limit-by-key", ({ tenant, key }, db) =>
  db.transaction(async (manager) => {
    const update = (entity, where, values) => manager.createQueryBuilder().update(entity).set(values).where(where).limit(1).execute();
    const results = [
      await update(Order, { id: key(10) }, { status: "paid" }),
      await update(Product, { tenant, name: "lamp" }, { stock: () => "stock - 1" }),
      await manager.delete(Order, key(20)),
    ];
    return results.map((result) => result.affected);
  }),
);

// The second update is stale, and finds no row.
program("service", "optimistic-lock", ({ key }, db) =>
  db.transaction(async (manager) => {
    const { version } = await manager.findOne(Customer, { where: { id: key(10) }, lock: { mode: "optimistic", version: 1 } });
    const update = async (balance) => (await manager.update(Customer, { id: key(10), version }, { balance })).affected;
    return [await update(70), await update(40)];
  }),
);

program("service", "pessimistic-lock", ({ tenant, key }, db) =>
  db.transaction(async (manager) => {
    const customer = await manager.findOne(Customer, { where: { id: key(20) }, lock: { mode: "pessimistic_write" } });
    customer.balance -= 30;
    await manager.save(Customer, customer);
    const order = await manager.save(Order, { tenant, name: "locked", customer });
    return [id("orders", order), customer.balance, customer.version];
  }),
);

// Both statements find some products by their unique key, and add others.
program("exclusive", "bulk-upsert", ({ tenant }, db) =>
  db.transaction(async (manager) => {
    const products = (stock, ...names) => names.map((name) => ({ tenant, name, stock }));
    await manager.upsert(Product, products(7, "desk", "easel", "lamp", "mirror"), ["tenant", "name"]);
    await manager.createQueryBuilder().insert().into(Product).values(products(3, "rug", "shelf")).orIgnore().execute();
    const stored = await manager.find(Product, { where: { tenant }, order: { name: "ASC" } });
    return stored.map((product) => [id("products", product), product.name, product.stock]);
  }),
);

program("exclusive", "nested", ({ tenant }, db) =>
  db.transaction(async (manager) => {
    const declined = new Error("declined");
    const customer = await manager.save(Customer, { tenant, name: "Eve" });
    try {
      await manager.transaction(async (inner) => {
        await inner.save(Order, { tenant, name: "declined", customer });
        throw declined;
      });
    } catch (error) {
      if (error !== declined) throw error;
    }
    const kept = await manager.transaction((inner) => inner.save(Order, { tenant, name: "kept", customer }));
    return [id("customers", customer), id("orders", kept)];
  }),
);

program("migration", "run", async (_, db) => (await db.runMigrations()).map((migration) => migration.name));
