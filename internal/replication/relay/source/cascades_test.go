package source

import (
	"errors"
	"slices"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func replicate(r *rig, follower *server, statements ...string) {
	for _, q := range statements {
		r.master.exec(q)
	}
	r.drain()
	follower.waitFor(r.journal.Executed())
}

// replacedParents runs REPLACE on rows that foreign keys refer to, and checks that the follower
// keeps the same child rows as the master. The last two transactions are too large to be buffered
// in memory.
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

// compressedDeletions checks compressed transactions whose delete events must be corrected for
// external binary log readers. Such a transaction must be decompressed before it enters the log.
// The cases are a small transaction, one that is large only after decompression, one that is large
// even when compressed, and one with a tagged GTID.
func compressedDeletions(t *testing.T, r *rig, follower *server) {
	reattach := func(expands bool) {
		r.drain()
		r.stop()
		<-r.ended
		r.expands = expands
		r.attach()
	}
	reattach(true)
	defer reattach(false)
	from, err := r.journal.ReadAfter(r.journal.Executed())
	if err != nil {
		t.Fatal(err)
	}
	kinds := &payloadList{before: r.journal.Executed()}
	const noise = "WITH RECURSIVE n (i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 999) " +
		"SELECT i, CONCAT(RANDOM_BYTES(1000), RANDOM_BYTES(1000)) FROM n"
	replicate(r, follower, "USE t", "SET binlog_transaction_compression = 1", "INSERT INTO owner VALUES (7, 'g')", "INSERT INTO owner "+noise,
		"REPLACE INTO owner VALUES (1, 'h')", "REPLACE INTO owner VALUES (2, REPEAT('i', 3000000))", "REPLACE INTO owner "+noise,
		"SET gtid_next = 'AUTOMATIC:green'", "REPLACE INTO owner VALUES (3, REPEAT('j', 20000))", "SET gtid_next = 'AUTOMATIC'",
		"SET binlog_transaction_compression = 0")
	sameTables(t, r.master, follower, "t.owner", "t.owned", "t.lent")
	old := !mysqltest.Engine(t).Version.AtLeast(9, 6)
	if err := from.Read(t.Context(), kinds); err != nil || !slices.Equal(kinds.compressed, []bool{true, true, old, old, old, old}) {
		t.Errorf("compressed are %v, %v", kinds.compressed, err)
	}
}

// payloadList is a journal.Visitor that records which of the new transactions are compressed.
type payloadList struct {
	before     *gtid.Set
	events     []byte
	compressed []bool
}

func (*payloadList) File(journal.Files) error { return nil }

func (l *payloadList) Transaction(t *entry.Txn, _ journal.Position) (bool, error) {
	l.events = nil
	return !l.before.Contains(t.GTID), nil
}

func (l *payloadList) Events(b []byte) error {
	l.events = append(l.events, b...)
	return nil
}

func (l *payloadList) Committed(*entry.Txn) error {
	if l.events == nil {
		return nil
	}
	first, _, err := binlog.Cut(binlog.AfterGTID(l.events))
	l.compressed = append(l.compressed, err == nil && first.Type() == binlog.TransactionPayload)
	return err
}
