// Holds sessions from the example's open. See ../../connecting_test.go.
import { text } from 'node:stream/consumers';
import { open } from './example.mjs';

async function check(db) {
  try {
    const [rows] = await db.query('SELECT @mine AS mine');
    return rows[0].mine === 7 ? 'kept' : 'lost';
  } catch {
    return 'failed';
  }
}

const cluster = open(process.env.DB_USER, process.env.DB_PASSWORD);
const sessions = [];
while (sessions.length < Number(process.env.SESSIONS)) {
  const db = await cluster.getConnection();
  await db.query('SET @mine = 7');
  await db.query('INSERT INTO entries (account) VALUES (CURRENT_USER()), (CURRENT_USER())');
  sessions.push(db);
}
console.log('open');
await text(process.stdin);
for (const db of sessions) {
  console.log(await check(db));
}
process.exit(0);
