package relay

import (
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"
)

func replicate(r *rig, follower *server, statements ...string) {
	for _, q := range statements {
		r.master.exec(q)
	}
	r.drain()
	follower.waitFor(r.journal.Executed())
}

// replacedParents replaces parent rows of foreign keys, and checks that the follower keeps the same
// child rows as the master. The last two transactions are too large to be buffered in memory.
func replacedParents(t *testing.T, r *rig, follower *server) {
	replicate(r, follower, "USE t",
		"CREATE TABLE owner (id INT PRIMARY KEY, v LONGBLOB)",
		"CREATE TABLE owned (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES owner (id) ON DELETE CASCADE)",
		"CREATE TABLE lent (id INT, FOREIGN KEY (id) REFERENCES owner (id) ON DELETE SET NULL)",
		"INSERT INTO owner (id) VALUES (1), (2), (3), (4), (5), (6)", "INSERT INTO owned SELECT id FROM owner", "INSERT INTO lent SELECT id FROM owner",
		"REPLACE INTO owner VALUES (1, 'a'), (2, 'b')",
		"SET binlog_transaction_compression = 1", "REPLACE INTO owner VALUES (3, 'c')", "SET binlog_transaction_compression = 0",
		"REPLACE INTO owner VALUES (4, REPEAT('d', 9000000)), (4, 'd'), (5, 'e')",
		"SET binlog_transaction_compression = 1", "REPLACE INTO owner VALUES (6, REPEAT('f', 9000000)), (6, 'f')", "SET binlog_transaction_compression = 0")
	replicate(r, follower, "CREATE TABLE tree (id INT PRIMARY KEY, p INT, u INT UNIQUE, FOREIGN KEY (p) REFERENCES tree (id))",
		"INSERT INTO tree VALUES (3, NULL, 3), (4, NULL, 4)")
	_, err := r.master.DB.Exec("REPLACE INTO t.tree VALUES (3, 4, 4)") // the row deletes its own parent row, which MySQL 9.7 allows
	if refused, ok := errors.AsType[*mysql.MySQLError](err); err != nil && (!ok || refused.Number != 1452) {
		t.Fatal(err)
	}
	replicate(r, follower)
	sameTables(t, r.master, follower, "t.tree", "t.owner", "t.owned", "t.lent")
}

// referenceCycles deletes rows whose foreign keys refer to each other, both within one table and
// across two tables.
func referenceCycles(t *testing.T, r *rig, follower *server) {
	replicate(r, follower, "USE t", "SET foreign_key_checks = 0",
		"CREATE TABLE ring (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES ring (id) ON DELETE CASCADE)",
		"CREATE TABLE hen (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES egg (id) ON DELETE CASCADE)",
		"CREATE TABLE egg (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES hen (id) ON DELETE CASCADE)",
		"INSERT INTO ring VALUES (0, NULL), (1, 2), (2, 3), (3, 1), (4, 1), (5, 5)", "INSERT INTO hen TABLE ring", "INSERT INTO egg TABLE ring",
		"SET foreign_key_checks = 1", "DELETE FROM ring WHERE id <= 1", "DELETE FROM hen WHERE id = 5", "DELETE FROM hen WHERE id = 1")
	sameTables(t, r.master, follower, "t.ring", "t.hen", "t.egg")
}
