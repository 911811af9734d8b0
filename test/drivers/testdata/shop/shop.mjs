// The shop with Sequelize, or with mysql2's pool cluster for several hosts. See ../../shop_test.go.
import { setTimeout as sleep } from 'node:timers/promises';
import mysql from 'mysql2/promise';
import { ConnectionError, Sequelize } from 'sequelize';

const env = process.env;
const addresses = env.ADDRESSES.split(',').map((address) => address.split(':'));

// Neither pool has a setting for the maximum lifetime.
const firstUse = new WeakMap();
function expired(connection) {
  if (!firstUse.has(connection)) firstUse.set(connection, Date.now());
  return Date.now() - firstUse.get(connection) > env.LIFETIME * 1000;
}

async function runStatements(execute, id) {
  for (const statement of env.STATEMENTS.split(';')) {
    await execute(statement, [id]);
    console.log(`stage ${id} transaction`);
    await sleep(Number(env.PAUSE));
  }
}

function withSequelize([host, port]) {
  const db = new Sequelize('shop', env.DB_USER, env.DB_PASSWORD, {
    dialect: 'mysql', host, port, logging: false,
    hooks: {
      afterConnect(connection) {
        expired(connection);
        connection.stream.setTimeout(30000, () => connection.stream.destroy(new Error('read timeout')));
      },
    },
    pool: { validate: (connection) => db.connectionManager.validate(connection) && !expired(connection) },
  });
  return async (id) => {
    console.log(`stage ${id} begin`);
    try {
      await db.transaction((transaction) => runStatements((sql, replacements) => db.query(sql, { replacements, transaction }), id));
    } catch (error) {
      if (error instanceof ConnectionError) console.log(`stage ${id} connect`);
      throw error;
    }
  };
}

function withPoolCluster() {
  const cluster = mysql.createPoolCluster({ removeNodeErrorCount: 1, restoreNodeTimeout: 5000 });
  for (const [host, port] of addresses) {
    cluster.add(host, { host, port, user: env.DB_USER, password: env.DB_PASSWORD, database: 'shop', connectTimeout: 3000 });
  }
  return async (id) => {
    console.log(`stage ${id} connect`);
    let db = await cluster.getConnection();
    while (expired(db.connection)) {
      db.destroy();
      db = await cluster.getConnection();
    }
    console.log(`stage ${id} begin`);
    try {
      await db.beginTransaction();
      await runStatements((sql, values) => db.query({ sql, values, timeout: 30000 }), id);
      await db.commit();
      db.release();
    } catch (error) {
      db.destroy();
      throw error;
    }
  };
}

const request = addresses.length === 1 ? withSequelize(addresses[0]) : withPoolCluster();
let last = 0;
async function work() {
  for (;;) {
    const id = ++last;
    try {
      await request(id);
      console.log(`done ${id}`);
    } catch (error) {
      console.log(`failed ${id} 0 ${error.message.replaceAll('\n', ' ')}`);
    }
    await sleep(Math.random() * env.THINK);
  }
}
await Promise.all(Array.from({ length: Number(env.WORKERS) }, work));
