// Writes with the example's open and query. See ../connecting_test.go.
// EXAMPLE
const cluster = open(process.env.DB_USER, process.env.DB_PASSWORD);
for (let id = 1; ; id++) {
  try {
    await query(cluster, 'INSERT INTO entries (client, id) VALUES (?, ?)', [process.env.CLIENT, id]);
    console.log(`done ${id}`);
  } catch (err) {
    console.log(`failed ${id} ${err.errno ?? 0} ${err.message}`);
  }
  await new Promise((resolve) => setTimeout(resolve, 100));
}
