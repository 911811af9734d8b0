// The blog of django_blog.py with a pool of mysql2 and prepared statements. It serves two requests at a time for
// the given number of seconds, and prints their number.
import { createRequire } from 'node:module';

const { DB_HOST, DB_PORT, DB_USER, DB_PASSWORD, DB_NAME, PACKAGES } = process.env;
const mysql = createRequire(PACKAGES + '/')('mysql2/promise');
const pool = mysql.createPool({ host: DB_HOST, port: +DB_PORT, user: DB_USER, password: DB_PASSWORD, database: DB_NAME });
const rows = async (sql, ...values) => (await pool.execute(sql, values))[0];

async function pageOf(condition, ...values) {
  await rows(`SELECT COUNT(*) FROM post p WHERE ${condition}`, ...values);
  const posts = await rows(`SELECT p.*, a.name FROM post p JOIN author a ON a.id = p.author_id WHERE ${condition} ORDER BY p.id DESC LIMIT 10`, ...values);
  await rows(`SELECT * FROM comment WHERE post_id IN (${posts.map(() => '?')})`, ...posts.map((p) => p.id));
}

const index = () => pageOf('TRUE');
const search = (n) => pageOf('p.title LIKE ?', `%Title ${(n % 50) + 1} %`);

async function show(n) {
  const [post] = await rows('SELECT * FROM post WHERE id = ?', n);
  await rows('SELECT * FROM author WHERE id = ?', post.author_id);
  await rows('SELECT * FROM comment WHERE post_id = ?', n);
}

async function comment(n) {
  const [post] = await rows('SELECT * FROM post WHERE id = ?', n);
  await rows('INSERT INTO comment (post_id, body) VALUES (?, ?)', post.id, 'Another comment.');
}

const mix = [...Array(5).fill([index, show, show]).flat(), search, show, search, show, comment];
const end = Date.now() + 1000 * process.argv[2];
let requests = 0;

async function serve() {
  while (Date.now() < end) {
    const i = requests++;
    await mix[i % mix.length](((i * 37) % 2500) + 1);
  }
}

await Promise.all([serve(), serve()]);
await pool.end();
console.log(requests);
