package source

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// statementStateCases have results that depend on state which MySQL resets only at the end of a row
// event or of a statement. The changes are passed to repeatChanges.
var statementStateCases = []struct {
	name     string
	setUp    []string
	before   []string // statements that precede the changes in the same backlog
	changes  []string
	query    string
	separate bool // the changes must not be batched
}{{
	name:     "a deletion after an update that leaves the FULLTEXT index unchanged",
	setUp:    []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT, FULLTEXT (s))", "INSERT INTO t SELECT id, 0, 'apple' FROM numbers"},
	changes:  []string{"UPDATE t SET n = # WHERE id = 100", "DELETE FROM t WHERE id = #"},
	query:    "SELECT COUNT(*) FROM b.t WHERE MATCH (s) AGAINST ('apple')",
	separate: true,
}, {
	name:     "the same, with an index that is added after the table has been changed in batches",
	setUp:    []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT)", "INSERT INTO t SELECT id, 0, 'apple' FROM numbers"},
	before:   append(slices.Repeat([]string{"UPDATE t SET n = n - 1 WHERE id = 100"}, 40), "CREATE FULLTEXT INDEX s ON t (s)"),
	changes:  []string{"UPDATE t SET n = # WHERE id = 100", "DELETE FROM t WHERE id = #"},
	query:    "SELECT COUNT(*) FROM b.t WHERE MATCH (s) AGAINST ('apple')",
	separate: true,
}, {
	name:    "a system table that cannot be locked together with other tables",
	setUp:   []string{"CREATE TABLE t (id INT PRIMARY KEY)"},
	changes: []string{"INSERT INTO t VALUES (#)", "INSERT INTO mysql.help_keyword VALUES (90000 + #, 'keyword #')"},
	query:   "SELECT COUNT(*) FROM mysql.help_keyword WHERE help_keyword_id > 90000",
}, {
	name: "minimal images of a parent table, whose foreign keys the follower must check",
	setUp: []string{"CREATE TABLE t (id INT PRIMARY KEY, p INT, n INT, FOREIGN KEY (p) REFERENCES t (id))", "INSERT INTO t SELECT id, NULL, 0 FROM numbers",
		"SET binlog_row_image = MINIMAL"},
	changes:  []string{"UPDATE t SET p = 100 WHERE id = #"},
	query:    "SELECT SUM(p) FROM b.t",
	separate: true,
}, {
	name:    "events without row data",
	setUp:   []string{"CREATE TABLE t (v INT DEFAULT 100)", "SET binlog_row_image = MINIMAL"},
	changes: []string{"INSERT INTO t VALUES () /* # */"},
	query:   "SELECT SUM(v) FROM b.t",
}, {
	name: "a stored column that minimal images omit",
	setUp: []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT, ts TIMESTAMP, d DATE AS (DATE(ts)) STORED)", "SET time_zone = '+09:00'",
		"INSERT INTO t (id, n, ts) SELECT id, 0, '2024-01-02 01:00' FROM numbers", "SET time_zone = '+00:00', binlog_row_image = MINIMAL"},
	changes: []string{"UPDATE t SET n = 1 WHERE id = #"},
	query:   "SELECT SUM(DAY(d)) FROM b.t",
}, {
	name: "a reinserted row whose multi-valued key differs only at its end",
	setUp: []string{"CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), KEY ((CAST(JSON_ARRAY(" + longValues(20) + ", s) AS CHAR(200) ARRAY))))",
		"INSERT INTO t SELECT id, 'zzz0' FROM numbers"},
	changes: []string{"DELETE FROM t WHERE id = #", "INSERT INTO t VALUES (#, 'zzz1')"},
	query:   "SELECT COUNT(*) FROM b.t WHERE 'zzz1' MEMBER OF (JSON_ARRAY(" + longValues(20) + ", s))",
}, {
	name:    "a reinserted row with a new AUTO_INCREMENT value",
	setUp:   []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT AUTO_INCREMENT, KEY (n))"},
	changes: []string{"INSERT INTO t (id) VALUES (1) /* # */", "DELETE FROM t"},
	query:   "SELECT auto_increment FROM information_schema.tables WHERE table_schema = 'b' AND table_name = 't'",
}}

// longValues returns a list of n different string literals of 200 characters.
func longValues(n int) string {
	values := make([]string, n)
	for i := range values {
		values[i] = fmt.Sprintf("'%0200d'", i)
	}
	return strings.Join(values, ", ")
}

// On a server that does not log cascades, such as MySQL 8.4, ON DELETE SET NULL removes a row from
// the FULLTEXT index of the changed column. A second removal in the same transaction crashes the
// server. In a later transaction, it keeps other rows from being indexed.
func TestBatchesWithUnloggedCascades(t *testing.T) {
	testenv.OnlyFull(t)
	b := newBatchRig(t, "loose_innodb_native_foreign_keys")
	b.applyAsBacklog("CREATE TABLE p (k VARCHAR(9) PRIMARY KEY)",
		"CREATE TABLE c (id INT PRIMARY KEY, k VARCHAR(9), s TEXT, FULLTEXT (k, s), FOREIGN KEY (k) REFERENCES p (k) ON DELETE SET NULL)",
		"INSERT INTO p SELECT id FROM numbers", "INSERT INTO c SELECT id, id, 'apple' FROM numbers", "DELETE FROM p WHERE k = '100'")
	const query = "SELECT COUNT(*) FROM b.c WHERE MATCH (k, s) AGAINST ('pear')"
	for _, changes := range [][]string{
		slices.Insert(repeatChanges("INSERT INTO c VALUES (1000 + #, NULL, 'pear')"), 1, "DELETE FROM c WHERE id = 100"),
		repeatChanges("DELETE FROM p WHERE k = '#'", "DELETE FROM c WHERE id = #"),
	} {
		b.applyAsBacklog(changes...)
		if b.one(query) != b.master.one(query) {
			b.t.Errorf("the follower finds %s rows, the master %s", b.one(query), b.master.one(query))
		}
	}
	b.checkUnloggedCascadesAreBatched()
}

// repeatChanges repeats statements with the numbers from 1 to 60 in place of "#".
func repeatChanges(statements ...string) (changes []string) {
	for n := range 60 {
		for _, statement := range statements {
			changes = append(changes, strings.ReplaceAll(statement, "#", fmt.Sprint(n+1)))
		}
	}
	return changes
}

func (b *batchRig) applyAsBacklog(statements ...string) {
	b.cached.Store(true)
	defer b.cached.Store(false)
	must(b.t, b.follower.Replica.Stop(b.ctx, true))
	for _, statement := range statements {
		b.master.exec(statement)
	}
	b.drain()
	b.restartReplication()
	b.catchUp()
}

// checkStatementState runs each case as a backlog, so that its changes are applied in batches.
func (b *batchRig) checkStatementState() {
	for _, c := range statementStateCases {
		changes := repeatChanges(c.changes...)
		b.applyAsBacklog(c.setUp...)
		before := b.source.Stats()
		b.applyAsBacklog(slices.Concat(c.before, changes)...)
		now := b.source.Stats()
		if batched := int(now.Batched - before.Batched); (batched < len(changes)/2) != c.separate || now.Dumps != before.Dumps+1 {
			b.t.Errorf("%s: %d transactions were batched, in %d attempts", c.name, batched, now.Dumps-before.Dumps)
		}
		if got, want := b.one(c.query), b.master.one(c.query); got != want {
			b.t.Errorf("%s: the follower has %s, the master %s", c.name, got, want)
		}
		b.master.exec("SET binlog_row_image = DEFAULT, time_zone = DEFAULT")
		b.master.exec("DROP TABLE t")
	}
}

func (b *batchRig) checkTableKinds() {
	b.master.exec("CREATE TABLE b.shapes (id INT PRIMARY KEY, g POINT NOT NULL SRID 0, SPATIAL (g))")
	b.master.exec("CREATE TABLE b.`Größe` (id INT PRIMARY KEY, s TEXT, j JSON, n INT DEFAULT (id + 1), KEY (s(9)))")
	b.catchUp()
	for want, names := range map[tabledef.Kind][]string{
		tabledef.Plain:       {"plain", "uniq", "child", "keyless", "Größe"},
		tabledef.Unmergeable: {"parts", "zoned", "tagged", "shapes"},
		tabledef.Unbatchable: {"words"},
	} {
		for _, name := range names {
			name := table.Name{Schema: "b", Name: name}
			text, err := b.follower.Replica.ShowCreate(b.ctx, name)
			must(b.t, err)
			if got := tabledef.Parse(name, text).Kind; got != want {
				b.t.Errorf("table %s has the kind %v, want %v", name, got, want)
			}
		}
	}
	if _, err := b.follower.Replica.ShowCreate(b.ctx, table.Name{Schema: "b", Name: "PLAIN"}); !errors.Is(err, schema.ErrNotFound) {
		b.t.Errorf("a missing table: %v", err)
	}
}
