package source

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// scene is one activity of an application.
type scene struct {
	name string
	// tables holds the name and the definition of each table.
	tables [][2]string
	// fill runs after the tables are created, and may use b.numbers. It is not timed.
	fill []string
	// first runs before the transactions, and is timed with them.
	first []string
	// transaction returns the statements of the scene's nth transaction.
	transaction func(rng *rand.Rand, n int) []string
}

// keys is the number of rows with which a scene begins, and through which its jobs cycle.
const keys = 300

// allKeys is a derived table with the numbers from 0 to keys-1, in the column n.
const allKeys = "(SELECT x.id - 1 + 100 * (y.id - 1) n FROM b.numbers x, b.numbers y WHERE y.id <= 3 ORDER BY n) k"

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// statements formats each statement with all the arguments.
func statements(arguments []any, formats ...string) (list []string) {
	for _, format := range formats {
		if strings.Contains(format, "%[") {
			format = fmt.Sprintf(format, arguments...)
		}
		list = append(list, format)
	}
	return list
}

// scenes generate the activities of which a workload consists. Their table names differ.
var scenes = []func(*rand.Rand) scene{
	settingsScene, reloadScene, addressScene, rankScene, queueScene, counterScene, upsertScene, orderScene, articleScene, tagScene, migrationScene,
}

// settingsScene rewrites each user's rows in key order.
func settingsScene(rng *rand.Rand) scene {
	extra := pick(rng, "", "", ", note TEXT, FULLTEXT (note)", ", twice INT AS (value * 2), KEY (twice)")
	return scene{
		name:   "settings" + strings.TrimPrefix(extra, ","),
		tables: [][2]string{{"settings", "id BIGINT AUTO_INCREMENT PRIMARY KEY, user INT NOT NULL, name INT NOT NULL, value INT, UNIQUE (user, name)" + extra}},
		fill:   []string{"INSERT INTO settings (user, name) SELECT n, id FROM " + allKeys + ", b.numbers WHERE id <= 3"},
		transaction: func(_ *rand.Rand, n int) []string {
			return statements([]any{n % keys, n}, "DELETE FROM settings WHERE user = %[1]d",
				"INSERT INTO settings (user, name, value) VALUES (%[1]d, 1, %[2]d), (%[1]d, 2, %[2]d), (%[1]d, 3, %[2]d)")
		},
	}
}

// reloadScene empties a table, and inserts the same unique values again, one at a time.
func reloadScene(*rand.Rand) scene {
	return scene{
		name:   "reload",
		tables: [][2]string{{"products", "id INT AUTO_INCREMENT PRIMARY KEY, sku CHAR(8) NOT NULL UNIQUE, price INT"}},
		fill:   []string{"INSERT INTO products (sku) SELECT LPAD(n, 8, 0) FROM " + allKeys},
		first:  []string{"DELETE FROM products"},
		transaction: func(_ *rand.Rand, n int) []string {
			return statements([]any{n}, "INSERT INTO products (sku, price) VALUES (LPAD(%[1]d, 8, 0), %[1]d)")
		},
	}
}

// addressScene stores unique texts again in another spelling that the collation considers equal.
func addressScene(rng *rand.Rand) scene {
	return respellingScene(pick(rng, "email", "email(12)", "(LOWER(email))"), pick(rng, "user", "USER", "üser"))
}

func respellingScene(key, spelling string) scene {
	return scene{
		name:   "addresses " + key + " " + spelling,
		tables: [][2]string{{"addresses", "id INT AUTO_INCREMENT PRIMARY KEY, email VARCHAR(60) NOT NULL, UNIQUE (" + key + ")"}},
		fill:   []string{"INSERT INTO addresses (email) SELECT CONCAT('User', LPAD(n, 4, 0), '@example.com') FROM " + allKeys},
		transaction: func(_ *rand.Rand, n int) []string {
			return statements([]any{spelling, n % keys}, "REPLACE INTO addresses (email) VALUES ('%[1]s%04[2]d@example.com')")
		},
	}
}

// rankScene swaps neighboring values of a unique column.
func rankScene(*rand.Rand) scene {
	return scene{
		name:   "ranks",
		tables: [][2]string{{"ranks", "id INT PRIMARY KEY, place INT UNIQUE"}},
		fill:   []string{"INSERT INTO ranks SELECT n, n FROM " + allKeys},
		transaction: func(_ *rand.Rand, n int) []string {
			return statements([]any{n * 2 % keys}, "UPDATE ranks SET place = -1 - place WHERE place = %[1]d",
				"UPDATE ranks SET place = place - 1 WHERE place = %[1]d + 1", "UPDATE ranks SET place = -place WHERE place = -1 - %[1]d")
		},
	}
}

func queueScene(rng *rand.Rand) scene {
	unique := pick(rng, "", " UNIQUE")
	return scene{
		name:   "queue" + unique,
		tables: [][2]string{{"jobs", "id BIGINT AUTO_INCREMENT PRIMARY KEY, task INT" + unique + ", state INT DEFAULT 0, payload JSON, KEY (state, id)"}},
		transaction: func(_ *rand.Rand, n int) []string {
			return statements([]any{n / 3 % 20}, []string{
				"INSERT IGNORE INTO jobs (task, payload) VALUES (%[1]d, JSON_OBJECT('task', %[1]d))",
				"UPDATE jobs SET state = 1 WHERE state = 0 ORDER BY id LIMIT 1", "DELETE FROM jobs WHERE state = 1 ORDER BY id LIMIT 1",
			}[n%3])
		},
	}
}

func counterScene(rng *rand.Rand) scene {
	hot := pick(rng, 1, 3, 30)
	return scene{
		name:   fmt.Sprint("counters ", hot),
		tables: [][2]string{{"counters", "id INT PRIMARY KEY, hits INT, KEY (hits)"}, {"visits", "id INT AUTO_INCREMENT PRIMARY KEY, counter INT"}},
		fill:   []string{"INSERT INTO counters SELECT n, 0 FROM " + allKeys},
		transaction: func(rng *rand.Rand, _ int) []string {
			return statements([]any{rng.IntN(hot)}, "INSERT INTO visits (counter) VALUES (%[1]d)", "UPDATE counters SET hits = hits + 1 WHERE id = %[1]d")
		},
	}
}

func upsertScene(rng *rand.Rand) scene {
	form := pick(rng, "REPLACE INTO devices (serial, token) VALUES (%[1]d, %[2]d)",
		"INSERT INTO devices (serial, token) VALUES (%[1]d, %[2]d) ON DUPLICATE KEY UPDATE token = %[2]d, seen = seen + 1")
	return scene{
		name:   "upserts " + form[:7],
		tables: [][2]string{{"devices", "id INT AUTO_INCREMENT PRIMARY KEY, serial INT UNIQUE, token INT UNIQUE, seen INT DEFAULT 0"}},
		fill:   []string{"INSERT INTO devices (serial, token) SELECT n, n * 2 FROM " + allKeys},
		transaction: func(rng *rand.Rand, n int) []string {
			return statements([]any{n % keys, (n*2 + rng.IntN(4)) % (2 * keys)}, form)
		},
	}
}

// orderScene changes a chain of three tables with foreign keys.
func orderScene(rng *rand.Rand) scene {
	action, extra := pick(rng, "CASCADE", "CASCADE", "SET NULL", "RESTRICT"), pick(rng, "", "", ", note TEXT, FULLTEXT (note)")
	actions := " ON UPDATE CASCADE ON DELETE " + action
	return scene{
		name: "orders " + action + extra,
		tables: [][2]string{
			{"customers", "id INT PRIMARY KEY, balance INT DEFAULT 0"},
			{"orders", "id INT AUTO_INCREMENT PRIMARY KEY, customer INT, code INT UNIQUE, FOREIGN KEY (customer) REFERENCES customers (id)" + actions},
			{"items", "id INT AUTO_INCREMENT PRIMARY KEY, o INT, FOREIGN KEY (o) REFERENCES orders (id)" + actions + extra},
		},
		fill: []string{"INSERT INTO customers (id) SELECT n FROM " + allKeys, "INSERT INTO orders (customer, code) SELECT id, id FROM customers",
			"INSERT INTO items (o) SELECT id FROM orders WHERE id MOD 2"},
		transaction: func(rng *rand.Rand, n int) []string {
			order := []string{"INSERT IGNORE INTO customers (id) VALUES (%[1]d)", "INSERT INTO orders (customer, code) VALUES (%[1]d, %[1]d)",
				"INSERT INTO items (o) VALUES (LAST_INSERT_ID())"}
			return statements([]any{n / 2 % keys, n}, pick(rng, order, order, []string{"DELETE FROM customers WHERE id = %[1]d"},
				[]string{"DELETE FROM orders WHERE code = %[1]d"}, []string{"UPDATE customers SET balance = balance + 1 WHERE id = %[1]d"},
				[]string{"UPDATE customers SET id = 1000 + %[2]d WHERE id = %[1]d"})...)
		},
	}
}

func articleScene(*rand.Rand) scene {
	return scene{
		name:   "articles",
		tables: [][2]string{{"articles", "id INT PRIMARY KEY, body TEXT, FULLTEXT (body)"}},
		transaction: func(rng *rand.Rand, n int) []string {
			return statements([]any{n % 50, rng.IntN(1000)}, "REPLACE INTO articles VALUES (%[1]d, 'word%[2]d')")
		},
	}
}

// tagScene rewrites the rows of a join table without a primary key.
func tagScene(*rand.Rand) scene {
	return scene{
		name:   "tags",
		tables: [][2]string{{"posts", "id INT PRIMARY KEY, edits INT"}, {"post_tags", "tag INT, post INT, KEY (tag), KEY (post)"}},
		fill: []string{"INSERT INTO posts SELECT n, 0 FROM " + allKeys,
			"INSERT INTO post_tags SELECT (n + id) MOD 40, n FROM " + allKeys + ", b.numbers WHERE id <= 2"},
		transaction: func(rng *rand.Rand, n int) []string {
			return statements([]any{n % keys, rng.IntN(40)}, "UPDATE posts SET edits = edits + 1 WHERE id = %[1]d",
				"DELETE FROM post_tags WHERE post = %[1]d", "INSERT INTO post_tags VALUES (%[2]d, %[1]d), (%[2]d + 1, %[1]d)")
		},
	}
}

// migrationScene has DDL between small transactions.
func migrationScene(rng *rand.Rand) scene {
	every := pick(rng, 20, 60)
	return scene{
		name:   fmt.Sprint("migrations ", every),
		tables: [][2]string{{"events", "id INT AUTO_INCREMENT PRIMARY KEY, kind INT"}},
		transaction: func(rng *rand.Rand, n int) []string {
			if n%every != 0 {
				return statements([]any{n}, "REPLACE INTO events (id, kind) VALUES (%[1]d MOD 40 + 1, %[1]d)")
			}
			return statements([]any{n}, pick(rng, "ALTER TABLE events ADD c%[1]d INT", "CREATE TABLE tenant%[1]d (id INT PRIMARY KEY)",
				"ALTER TABLE events ADD g%[1]d INT AS (kind + 1)", "TRUNCATE TABLE events", "CREATE VIEW view%[1]d AS SELECT 1"))
		},
	}
}

// tenantScene changes the given number of tables in the schema "tenants" in turn.
func tenantScene(tables int) scene {
	return scene{
		name: "tenants",
		transaction: func(rng *rand.Rand, n int) []string {
			return statements([]any{rng.IntN(tables), n % 3}, "INSERT INTO tenants.t%[1]d VALUES (%[2]d, 0) ON DUPLICATE KEY UPDATE v = v + 1")
		},
	}
}

// readerStatements returns a report that locks rows or tables on a follower.
func readerStatements(rng *rand.Rand, a, b string) []string {
	pause := pick(rng, "DO 0", "DO SLEEP(0.05)", "DO SLEEP(0.7)", "DO SLEEP(60)")
	return statements([]any{a, b}, pick(rng,
		[]string{"BEGIN", "CREATE TEMPORARY TABLE r1 SELECT 1 FROM %[1]s", pause, "CREATE TEMPORARY TABLE r2 SELECT 1 FROM %[2]s", "COMMIT",
			"DROP TEMPORARY TABLE r1, r2"},
		[]string{"BEGIN", "SELECT COUNT(*) FROM %[1]s FOR SHARE", pause, "SELECT COUNT(*) FROM %[2]s FOR SHARE", "COMMIT"},
		[]string{"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN", "SELECT COUNT(*) FROM %[1]s", pause, "COMMIT"},
		[]string{"LOCK TABLES %[1]s READ", pause, "UNLOCK TABLES"},
	)...)
}
