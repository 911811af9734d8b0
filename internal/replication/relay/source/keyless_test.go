package source

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// keylessRig is a master and a follower, with a session on each.
type keylessRig struct {
	*rig
	follower *server
	from, to *sql.Conn
}

// newKeylessRig starts both servers with the given options. It creates a table named n, which holds
// the numbers up to keylessRows.
func newKeylessRig(t *testing.T, args ...string) *keylessRig {
	k := &keylessRig{rig: newRig(t, args...), follower: newServer(t, 102, append(args, "--binlog-row-metadata=FULL")...)}
	addr, _ := k.serve(nil)
	k.follower.replicate(addr)
	for conn, s := range map[**sql.Conn]*server{&k.from: k.master, &k.to: k.follower} {
		var err error
		if *conn, err = s.conns(1).Conn(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = (*conn).Close() })
	}
	k.run(t, "CREATE DATABASE t", "USE t", "SET cte_max_recursion_depth = 1000000",
		"CREATE TABLE n (i INT PRIMARY KEY)",
		fmt.Sprintf("INSERT INTO n WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < %d) TABLE s", keylessRows))
	return k
}

// With InnoDB's native foreign keys, as before MySQL 9.6, cascades are not logged, so the follower
// must perform them itself.
func TestUnloggedCascadesReplicateOnKeylessTables(t *testing.T) {
	k := newKeylessRig(t, "--loose-innodb-native-foreign-keys=ON")
	k.foreignKeys(t)
	k.shiftedParentKeys(t)
}

func TestTablesWithoutAKeyReplicateCorrectly(t *testing.T) {
	testenv.OnlyFull(t)
	k := newKeylessRig(t)
	t.Run("RowsRead", k.rowsRead)
	t.Run("ForeignKeys", k.foreignKeys)
	t.Run("SmallStatementsKeepTheOrder", k.smallStatementsKeepTheOrder)
	t.Run("SimilarRows", k.similarRows)
	t.Run("CollidingResults", k.collidingResults)
	t.Run("ChainedJSONTypes", k.chainedJSONTypes)
	t.Run("TriggersWithCascades", k.triggersWithCascades)
	t.Run("JoinsWithCascades", k.joinsWithCascades)
	t.Run("PartialJSON", k.partialJSON)
	t.Run("DocumentID", k.documentID)
	t.Run("GeneratedStatements", k.generatedStatements)
	t.Run("GeneratedTables", func(t *testing.T) { tablegen.Run(t, 30, k.generatedTable) })
}

// run executes statements on the master, and waits until the follower has applied them.
func (k *keylessRig) run(t *testing.T, statements ...string) {
	t.Helper()
	defer k.use(k.t, k.follower)
	k.use(t, k.follower)
	tablegen.Exec(t, k.from, statements...)
	k.drain()
	wait := "SELECT WAIT_FOR_EXECUTED_GTID_SET(" + quote(k.journal.Executed().String()) + ", 0.2)"
	testenv.Eventually(t, "the follower has applied everything", func() bool {
		if e := k.follower.status("Last_IO_Error") + k.follower.status("Last_SQL_Error"); e != "" {
			t.Fatalf("%.300s: %s", strings.Join(statements, "; "), e)
		}
		return k.follower.one(wait) == "0"
	})
}

// compare checks that a table has the same rows on both servers, and that the follower's indexes
// match its rows.
func (k *keylessRig) compare(t *testing.T, name, quoted string) {
	t.Helper()
	var unused, result string
	if err := k.to.QueryRowContext(t.Context(), "CHECK TABLE "+quoted).Scan(&unused, &unused, &unused, &result); err != nil || result != "OK" {
		t.Fatalf("check %s: %s, %v", quoted, result, err)
	}
	got := tablegen.Images(t, k.to, "t", name)
	tablegen.RequireEqual(t, tablegen.Images(t, k.from, "t", name), got)
	k.run(t) // reading the row images created a transaction; wait for the follower to apply it
}

func (k *keylessRig) followerRowsRead(t *testing.T) int {
	var name string
	var n int
	if err := k.to.QueryRowContext(t.Context(), "SHOW GLOBAL STATUS LIKE 'Innodb_rows_read'").Scan(&name, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// keylessRows is the number of rows in a test table. Updating all of them produces about 100 row
// events.
const keylessRows = 2000

// rowsRead checks that the follower does not scan a table without a key once per row event. If it
// did, it would read each row of the test table 50 times.
func (k *keylessRig) rowsRead(t *testing.T) {
	k.run(t, "CREATE TABLE history (id INT)")
	for _, c := range []struct{ name, keys, options, prepare, reset string }{
		{name: "NoIndex"},
		{name: "LowCardinality", keys: ", KEY (low), KEY (k)"},
		{name: "ChangedIndex", keys: ", KEY (k)"},
		{name: "NullableUnique", keys: ", UNIQUE (u)"},
		{name: "Invisible", keys: ", KEY (id) INVISIBLE"},
		{name: "Prefix", keys: ", KEY (c(2))"},
		{name: "Fulltext", keys: ", FULLTEXT (c)"},
		{name: "Functional", keys: ", KEY ((k + 1)), KEY ((CAST(j->'$' AS UNSIGNED ARRAY))), v INT AS (k * 2), KEY (v)"},
		{name: "Partitions", options: "PARTITION BY HASH (k) PARTITIONS 3"},
		{name: "Trigger", prepare: "CREATE TRIGGER log AFTER UPDATE ON a FOR EACH ROW INSERT INTO history VALUES (NEW.id)"},
		{name: "Compressed", prepare: "SET binlog_transaction_compression = ON", reset: "SET binlog_transaction_compression = OFF"},
		{name: "Minimal", keys: ", v INT AS (k * 2), w INT AS (low + 1), KEY (v), KEY (w)", prepare: "SET binlog_row_image = MINIMAL"},
		{name: "NoBlob", prepare: "SET binlog_row_image = NOBLOB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			k.run(t, "DROP TABLE IF EXISTS a", "CREATE TABLE a (id INT, k INT, low INT, u INT, c VARCHAR(200), b BLOB, j JSON"+c.keys+") "+c.options,
				`INSERT INTO a (id, k, low, u, c, b, j) SELECT i DIV 10, i DIV 3, i DIV 10 % 2, IF(i % 4, NULL, i),
					CONCAT('aa ', REPEAT(i DIV 10 % 10, 150)), 'b', JSON_ARRAY(i DIV 10) FROM n`)
			if c.prepare != "" {
				k.run(t, c.prepare)
			}
			if c.reset != "" {
				defer k.run(t, c.reset)
			}
			for _, q := range []string{
				"UPDATE a SET k = k + 1",
				"UPDATE a SET u = u + 400, c = CONCAT(c, ' word') ORDER BY u DESC",
				"DELETE FROM a WHERE id % 3 > 0 ORDER BY CRC32(k)",
			} {
				before := k.followerRowsRead(t)
				k.run(t, q)
				if read := k.followerRowsRead(t) - before; read > 5*keylessRows {
					t.Errorf("%s: the follower read %d rows of a table of %d", q, read, keylessRows)
				}
			}
			k.compare(t, "a", "t.a")
		})
	}
}

// foreignKeys changes tables that have no key and are the parent or child of a foreign key.
// Depending on its version, the master logs the cascades or leaves them to the follower.
func (k *keylessRig) foreignKeys(t *testing.T) {
	k.run(t, "CREATE TABLE parent (id INT UNIQUE, c VARCHAR(200))",
		"CREATE TABLE child (p INT, c VARCHAR(200), FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE)",
		"INSERT INTO parent SELECT i, REPEAT('p', 200) FROM n WHERE i <= 200",
		"INSERT INTO child SELECT 1 + i % 200, REPEAT('c', 200) FROM n WHERE i <= 500",
		"SET foreign_key_checks = OFF", "INSERT INTO child VALUES (-1, 'orphan')", "SET foreign_key_checks = ON")
	const rekey = "UPDATE t.parent SET id = id + 1000"
	k.run(t, "CREATE DATABASE other", "CREATE TABLE other.a (v INT)", "CREATE TABLE other.b (v INT)", "INSERT INTO other.b VALUES (1)",
		"CREATE TRIGGER other.rekey BEFORE UPDATE ON other.b FOR EACH ROW "+rekey)
	for _, statements := range [][]string{
		{"UPDATE parent SET c = CONCAT('x', LEFT(c, 199))", "UPDATE child SET c = CONCAT('y', LEFT(c, 199))"},
		{rekey},
		{"BEGIN", "INSERT INTO other.a VALUES (1)", rekey, "COMMIT"},
		{"LOCK TABLES other.a WRITE, t.parent WRITE", "INSERT INTO other.a VALUES (1)", rekey, "UNLOCK TABLES"},
		{"UPDATE other.b SET v = v + 1"},
		asOneStatement("INSERT INTO other.a VALUES (1)", rekey),
		asOneStatement("UPDATE child SET c = LEFT(c, 190)", rekey, "UPDATE child SET c = LEFT(c, 180)"),
		{"UPDATE parent JOIN child ON id = p SET parent.c = id, child.c = p WHERE id % 2"},
		{"DELETE FROM parent WHERE id % 3 = 0"},
		{"CREATE TRIGGER noted BEFORE UPDATE ON child FOR EACH ROW INSERT INTO other.a VALUES (OLD.p)", "UPDATE child SET c = REPEAT('z', 200)"},
		asOneStatement("INSERT INTO other.a VALUES (2)", "UPDATE child SET c = REPEAT('w', 200)"),
	} {
		t.Log(statements)
		k.run(t, statements...)
		k.compare(t, "parent", "t.parent")
		k.compare(t, "child", "t.child")
	}
}

func (k *keylessRig) smallStatementsKeepTheOrder(t *testing.T) {
	if !mysqltest.Engine(t).Version.AtLeast(9, 7) {
		t.Skip("this version's followers delete and insert all updated rows")
	}
	k.run(t, "CREATE TABLE small (id INT, v INT)", "INSERT INTO small SELECT i, 0 FROM n WHERE i <= 50", "UPDATE small SET v = v + 1 WHERE id % 2",
		"UPDATE small SET v = 1 - v WHERE id BETWEEN 10 AND 15", "INSERT INTO small VALUES (7, 1), (99, 0)", "UPDATE small SET v = 5 WHERE id = 7")
	const order = "SELECT GROUP_CONCAT(id) FROM t.small"
	if got, want := k.follower.one(order), k.master.one(order); got != want {
		t.Errorf("the follower has the order %s, the master %s", got, want)
	}
}

// partialJSON runs one statement that logs two kinds of events: ordinary row events and partial
// JSON updates. The Source can rewrite only the ordinary row events for the follower.
func (k *keylessRig) partialJSON(t *testing.T) {
	k.run(t, "CREATE TABLE documents (id INT, j JSON)", "INSERT INTO documents SELECT i, JSON_ARRAY(0, REPEAT('j', 200)) FROM n WHERE i <= 200",
		"SET binlog_row_value_options = PARTIAL_JSON")
	defer k.run(t, "SET binlog_row_value_options = ''")
	k.run(t, asOneStatement("DELETE FROM documents WHERE id % 2", "UPDATE documents SET id = id + 1000",
		"UPDATE documents SET j = JSON_SET(j, '$[0]', id)", "DELETE FROM documents WHERE id % 4")...)
	k.compare(t, "documents", "t.documents")
}

// documentID tests a table with an explicit FTS_DOC_ID column. InnoDB refuses to insert a row again
// with its former FTS_DOC_ID.
func (k *keylessRig) documentID(t *testing.T) {
	k.run(t, "CREATE TABLE texts (FTS_DOC_ID BIGINT UNSIGNED NOT NULL, a INT, b TEXT, FULLTEXT (b))",
		"INSERT INTO texts SELECT i, 0, REPEAT('word ', 20) FROM n WHERE i <= 300 ORDER BY i", "UPDATE texts SET a = a + 1")
	const sum = "SELECT SUM(a) FROM t.texts"
	if got := k.follower.one(sum); got != "300" {
		t.Errorf("%s is %s on the follower", sum, got)
	}
}

// generatedStatements runs random statements that use only a few distinct values. This produces the
// difficult cases: duplicate rows, a row that gets another row's old values, and a row that changes
// several times in one statement.
func (k *keylessRig) generatedStatements(t *testing.T) {
	rounds := 12
	if testenv.Long() {
		rounds = 300
	}
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	for range rounds {
		size := pick("5", "40", "400")
		value := func() string { return fmt.Sprintf("CRC32(i + %d) %% %s", r.IntN(1000), pick("3", size)) }
		rows := func() string {
			return fmt.Sprintf("INTO g (a, u, c) SELECT %s, NULLIF(%s, 0), REPEAT('word ', %s) FROM n WHERE i <= %s", value(), value(), pick("1", "30"), size)
		}
		change := func() string {
			where := fmt.Sprintf(" WHERE a %% %d = 0", 1+r.IntN(3))
			return pick("UPDATE g SET a = a + 1"+where, "UPDATE g SET a = a - 1"+where, "UPDATE g SET a = 3 - a",
				"UPDATE g SET u = u + "+pick("1", "100")+" ORDER BY u DESC", "UPDATE IGNORE g SET u = u - 1 ORDER BY u",
				"UPDATE g SET c = CONCAT(LEFT(c, 150), a)"+where, "DELETE FROM g"+where+" ORDER BY u LIMIT "+strconv.Itoa(r.IntN(200)),
				"INSERT IGNORE "+rows(), "REPLACE "+rows(), "INSERT "+rows()+" ON DUPLICATE KEY UPDATE a = a + 1")
		}
		create := "CREATE TABLE g (a INT, u INT, c VARCHAR(200)" +
			pick("", ", KEY (a)", ", UNIQUE (u)", ", KEY (a), UNIQUE (u)", ", UNIQUE (u), FULLTEXT (c)") + ")"
		statements := []string{"DROP TABLE IF EXISTS g", create, "INSERT IGNORE " + rows()}
		for range 4 {
			statements = append(statements, change())
			statements = append(statements, asOneStatement(change(), change(), change())...)
		}
		t.Run("", func(t *testing.T) {
			for _, q := range statements {
				k.run(t, q)
			}
			k.compare(t, "g", "t.g")
		})
		if t.Failed() {
			t.Fatal(strings.Join(statements, ";\n"))
		}
	}
}

// asOneStatement executes statements in a stored function, whose changes are logged as one statement.
func asOneStatement(statements ...string) []string {
	return []string{
		"DROP FUNCTION IF EXISTS f",
		"CREATE FUNCTION f() RETURNS INT DETERMINISTIC BEGIN " + strings.Join(statements, "; ") + "; RETURN 0; END",
		"DO f()",
	}
}

// generatedTable changes the rows of a randomly generated table, to cover all data types. All
// events of a statement must log the same row with the same row image.
func (k *keylessRig) generatedTable(t *testing.T, g *tablegen.Table) {
	if k.follower.status("Last_SQL_Error") != "" {
		t.Skip("the follower has stopped")
	}
	g.Create(t, k.from, "t")
	defer g.Drop(t, k.from, "t")
	// Drop the keys, including the SPATIAL index. The replica cannot find rows through a SPATIAL
	// index, and the Source in this test is not configured to make the index invisible.
	for _, key := range []string{"PRIMARY KEY", "KEY place"} {
		_, _ = k.from.ExecContext(t.Context(), "ALTER TABLE "+g.Quoted("t")+" DROP "+key) // ignore errors: the key may be absent, or may be required
	}
	inserts, changes := g.Inserts("t"), g.Changes("t")
	k.run(t, inserts...)
	// Omit the statements that produce rows that differ only in the type or scale of a JSON value,
	// such as 1.5 and 1.5e0. A MySQL replica cannot tell such rows apart.
	changes = slices.DeleteFunc(changes, regexp.MustCompile(`1\.5e0|19\.90|CAST\(1 AS UNSIGNED\)|DATE'2026-01-02'`).MatchString)
	for i := range changes {
		changes[i] = strings.Replace(changes[i], " LIMIT 1", " LIMIT "+strconv.Itoa(2+i%5), 1)
	}
	// Omit the statements with names or characters that the server rejects in the body of a
	// function.
	accepted := slices.DeleteFunc(slices.Concat(changes, inserts, []string{"DO 0"}), func(q string) bool {
		return strings.Contains(q, "``") || strings.ContainsFunc(q, func(r rune) bool { return r > 0xffff })
	})
	for _, image := range []string{"FULL", "MINIMAL"} {
		k.run(t, "SET binlog_row_image = "+image)
		k.run(t, asOneStatement(accepted...)...)
		k.run(t, changes...)
		k.compare(t, g.Name, g.Quoted("t"))
	}
}
