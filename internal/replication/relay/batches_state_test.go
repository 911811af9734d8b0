package relay

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// statementStateCases have results that depend on state which MySQL resets only at the end of a row
// event or of a statement. The changes are repeated with the numbers from 1 in place of "#".
var statementStateCases = []struct {
	name    string
	setUp   []string
	before  []string // statements that precede the changes in the same backlog
	changes []string
	query   string
}{{
	name:    "a deletion after an update that leaves the FULLTEXT index unchanged",
	setUp:   []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT, FULLTEXT (s))", "INSERT INTO t SELECT id, 0, 'apple' FROM numbers"},
	changes: []string{"UPDATE t SET n = # WHERE id = 100", "DELETE FROM t WHERE id = #"},
	query:   "SELECT COUNT(*) FROM b.t WHERE MATCH (s) AGAINST ('apple')",
}, {
	name:    "the same, with an index that is added after the table has been changed in batches",
	setUp:   []string{"CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT)", "INSERT INTO t SELECT id, 0, 'apple' FROM numbers"},
	before:  append(slices.Repeat([]string{"UPDATE t SET n = n - 1 WHERE id = 100"}, 40), "CREATE FULLTEXT INDEX s ON t (s)"),
	changes: []string{"UPDATE t SET n = # WHERE id = 100", "DELETE FROM t WHERE id = #"},
	query:   "SELECT COUNT(*) FROM b.t WHERE MATCH (s) AGAINST ('apple')",
}, {
	name:    "a system table that cannot be locked together with other tables",
	setUp:   []string{"CREATE TABLE t (id INT PRIMARY KEY)"},
	changes: []string{"INSERT INTO t VALUES (#)", "INSERT INTO mysql.help_keyword VALUES (90000 + #, 'keyword #')"},
	query:   "SELECT COUNT(*) FROM mysql.help_keyword WHERE help_keyword_id > 90000",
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

// checkStatementState runs each case as a backlog, so that its changes are applied in batches.
func (b *batchRig) checkStatementState() {
	b.cached.Store(true)
	defer b.cached.Store(false)
	backlog := func(statements ...string) {
		must(b.t, b.follower.Replica.Stop(b.ctx, true))
		for _, statement := range statements {
			b.master.exec(statement)
		}
		b.drain()
		b.restartReplication()
		b.catchUp()
	}
	backlog("CREATE TABLE numbers (id INT PRIMARY KEY AUTO_INCREMENT)", "INSERT INTO numbers VALUES ()"+strings.Repeat(", ()", 99))
	for _, c := range statementStateCases {
		var changes []string
		for n := range 60 {
			for _, change := range c.changes {
				changes = append(changes, strings.ReplaceAll(change, "#", fmt.Sprint(n+1)))
			}
		}
		backlog(c.setUp...)
		before := b.source.Stats()
		backlog(slices.Concat(c.before, changes)...)
		if now := b.source.Stats(); now.Batched-before.Batched < uint64(len(changes))/2 || now.Dumps != before.Dumps+1 {
			b.t.Errorf("%s: %d transactions were batched, in %d attempts", c.name, now.Batched-before.Batched, now.Dumps-before.Dumps)
		}
		if got, want := b.one(c.query), b.master.one(c.query); got != want {
			b.t.Errorf("%s: the follower has %s, the master %s", c.name, got, want)
		}
		b.master.exec("SET binlog_row_image = DEFAULT, time_zone = DEFAULT")
		b.master.exec("DROP TABLE t")
	}
}

func (b *batchRig) checkPlainTables() {
	b.master.exec("CREATE TABLE b.shapes (id INT PRIMARY KEY, g POINT NOT NULL SRID 0, SPATIAL (g))")
	b.master.exec("CREATE TABLE b.`Größe` (id INT PRIMARY KEY, s TEXT, j JSON, n INT DEFAULT (id + 1), KEY (s(9)))")
	b.catchUp()
	ask := func(executed, name string) [2]bool {
		plain, known, err := b.follower.Batches.IsPlain(b.ctx, executed, table.Name{Schema: "b", Name: name})
		must(b.t, err)
		return [2]bool{known, known && plain}
	}
	for want, names := range map[[2]bool][]string{
		{true, true}:   {"plain", "uniq", "child", "keyless", "Größe"},
		{true, false}:  {"parts", "words", "zoned", "tagged", "shapes"},
		{false, false}: {"missing", "PLAIN"},
	} {
		for _, name := range names {
			if got := ask(b.journal.Executed().String(), name); got != want {
				b.t.Errorf("table %s: known and plain are %v, want %v", name, got, want)
			}
		}
	}
	if got := ask(gtid.UUID{1}.String()+":1", "plain"); got[0] {
		b.t.Error("a definition counts as known, although the follower lacks a transaction")
	}
}
