package undo

import (
	"cmp"
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

const (
	withoutKey   = "CREATE TABLE t (id INT, a INT, b INT); INSERT t VALUES (1, 10, 0), (2, 20, 0)"
	withKey      = withoutKey + "; ALTER TABLE t ADD PRIMARY KEY (id)"
	allRows      = "SELECT GROUP_CONCAT(CONCAT_WS(':', id, a, b) ORDER BY id SEPARATOR ' ') FROM t"
	original     = "1:10:0 2:20:0"
	increment    = "UPDATE t SET a = a + 1"
	thereAndBack = "UPDATE t SET a = -a WHERE id = 2; UPDATE t SET a = -a WHERE id = 2"
	deleteAll    = "DELETE FROM t"
)

// scenario is a test case for an undo. The test executes the SQL of three fields in order: "setup"
// (withKey by default), "mistake" and "later". It then undoes the transactions of the "mistake"
// field.
type scenario struct {
	name, setup, mistake, later         string
	overwrite, partial, withoutCascades bool
	merge                               bool
	// cascades is true if the scenario needs a server that logs foreign key cascades. On other
	// servers, the undo must be refused.
	cascades bool
	// After the undo, the SQL in the "query" field (allRows by default) must return the text in the
	// "want" field. If the "failure" field is set, the undo must instead fail with an error that
	// contains that field's text.
	query, want, failure string
	hint                 string // a part of the refusal's hint
	omitted              string // the tables that the result must report as omitted
	recomputed           string // the tables that the result must report as recomputed
}

func (s scenario) run(f *fixture) {
	f.exec(cmp.Or(s.setup, withKey))
	gtids := f.exec(s.mistake)
	f.exec(cmp.Or(s.later, "DO 0"))
	if s.cascades && !f.logsCascades() {
		s.failure = "did not log cascades"
	}
	for _, commit := range []bool{false, true} {
		res, _, err := f.undo(api.UndoRequest{GTIDs: gtids, Commit: commit, Merge: s.merge,
			Overwrite: s.overwrite, Partial: s.partial, WithoutCascades: s.withoutCascades})
		failure := summarize(res.Steps)
		if refused, ok := errors.AsType[*refusal](err); ok {
			failure = refused.Error()
			if refused.remedy == "" || !strings.Contains(refused.remedy, s.hint) {
				f.Fatalf("hint %q, want %q", refused.remedy, s.hint)
			}
		} else if err != nil {
			f.Fatal(err)
		}
		if res.Committed != (commit && s.failure == "") || !strings.Contains(failure, s.failure) {
			f.Fatalf("committed: %v, failure %q, want %q", res.Committed, failure, s.failure)
		}
		if got := strings.Join(res.Omitted, " "); got != s.omitted {
			f.Fatalf("omitted: %q, want %q", got, s.omitted)
		}
		if got := strings.Join(res.Recomputed, " "); got != s.recomputed {
			f.Fatalf("recomputed: %q, want %q", got, s.recomputed)
		}
	}
	if s.failure == "" {
		f.expect(cmp.Or(s.query, allRows), s.want)
	}
}

const (
	withUnique    = withKey + ", ADD UNIQUE (a)"
	withTimestamp = withKey + ", ADD at TIMESTAMP NULL ON UPDATE NOW(); SET timestamp = 1000"
	timestamps    = "SELECT GROUP_CONCAT(CONCAT_WS(':', a, UNIX_TIMESTAMP(at)) ORDER BY id) FROM t"
	withJSON      = withKey + `, ADD j JSON; UPDATE t SET j = JSON_OBJECT('x', 1, 'y', REPEAT('y', 99))`
)

var conflictScenarios = []scenario{
	{name: "same value again", mistake: increment, later: thereAndBack, failure: "id=2 (the row was changed later, in column a)"},
	{name: "same value again, merged", mistake: increment, later: thereAndBack, merge: true, partial: true, want: "1:10:0 2:21:0"},
	{name: "same value again, keyless", setup: withoutKey, mistake: increment, later: thereAndBack, partial: true, want: "1:10:0 2:21:0"},
	{name: "same value again, key widened", mistake: increment, later: "ALTER TABLE t MODIFY id BIGINT AFTER b; " + thereAndBack, failure: "id=2"},
	{name: "deleted again", mistake: deleteAll, later: "INSERT t VALUES (2, 0, 0); " + deleteAll, partial: true, want: "1:10:0"},
	{name: "keyless inserted again", setup: withoutKey, mistake: deleteAll, later: "INSERT t VALUES (2, 20, 0)", partial: true, want: original},
	{name: "other column", mistake: increment, later: "UPDATE t SET b = id", failure: "later, in column b"},
	{name: "other column merged", merge: true, mistake: increment, later: "UPDATE t SET b = id", want: "1:10:1 2:20:2"},
	{name: "same column", mistake: increment, later: increment + " WHERE id = 2", failure: "test.t id=2 (the row was changed later, in column a)"},
	{name: "old value by coincidence", mistake: increment, later: "UPDATE t SET a = 20 WHERE id = 2", failure: "id=2"},
	{name: "deleted since", mistake: increment, later: deleteAll, failure: "was deleted"},
	{name: "key reused", mistake: deleteAll, later: "INSERT t VALUES (1, 0, 0)", failure: "another row"},
	{name: "partial skips all changes of a row", mistake: increment + "; UPDATE t SET b = 1",
		later: increment + " WHERE id = 2", partial: true, want: "1:10:0 2:22:1"},
	{name: "partial follows a changed key", mistake: increment + "; UPDATE t SET id = id + 2",
		later: increment + " WHERE id = 4", partial: true, want: "1:10:0 4:22:0"},
	{name: "overwrite", mistake: increment + "; INSERT t VALUES (3, 0, 0), (4, 0, 0)",
		later: increment + "; DELETE FROM t WHERE id IN (2, 4)", overwrite: true, want: original},
	{name: "overwrite reused key", mistake: deleteAll, later: "INSERT t VALUES (1, 0, 5)", overwrite: true, want: original},
	{name: "unique swap", setup: withUnique, mistake: "UPDATE t SET a = -a; UPDATE t SET a = 30 + a", want: original},
	{name: "unique value taken", setup: withUnique, mistake: increment, later: "INSERT t VALUES (3, 10, 0)",
		overwrite: true, failure: "id=1 (Duplicate entry '10'"},
	{name: "unique value taken partial", setup: withUnique, mistake: increment,
		later: "INSERT t VALUES (3, 10, 0)", partial: true, want: "1:11:0 2:20:0 3:10:0"},
	{name: "ON UPDATE", merge: true, setup: withTimestamp, mistake: increment,
		later: "SET timestamp = 2000; UPDATE t SET b = 1 WHERE id = 2", query: timestamps, want: "10,20:2000"},
	{name: "ON UPDATE assigned", merge: true, setup: withTimestamp, mistake: "UPDATE t SET at = NOW()", later: "SET timestamp = 2000; " + increment,
		failure: "later, in column at"},
	{name: "stored column", merge: true, setup: withKey + ", ADD s INT AS (a * b) STORED", mistake: increment,
		later: "UPDATE t SET b = 2", query: "SELECT SUM(s) FROM t", want: "60"},
	{name: "virtual column", merge: true, setup: withKey + ", ADD v INT AS (a * b), ADD KEY (v)", mistake: increment,
		later: "UPDATE t SET b = 2", query: "SELECT SUM(v) FROM t FORCE INDEX (v) WHERE v > 0", want: "60"},
	{
		name: "default time zone", merge: true, setup: withTimestamp + "; ALTER TABLE t ADD s INT AS (HOUR(at) + a) STORED",
		mistake: increment, later: "SET timestamp = 2000; UPDATE t SET b = 1", query: "SELECT SUM(s) FROM t", want: "46",
	},
	{name: "division precision", setup: "SET div_precision_increment = 12; " + withKey + ", ADD s DOUBLE AS (a / 7) STORED",
		mistake: deleteAll, failure: "div_precision_increment"},
	{name: "division precision overwritten", setup: "SET div_precision_increment = 12; " + withKey + ", ADD s DOUBLE AS (a / 7) STORED",
		mistake: deleteAll, overwrite: true, query: "SELECT COUNT(*) FROM t", want: "2", recomputed: "test.t"},
	{name: "JSON type", merge: true, setup: withJSON, mistake: "UPDATE t SET j = JSON_ARRAY(1.5)",
		later: "UPDATE t SET j = JSON_ARRAY(1.5e0), b = 1", failure: "later, in column j"},
	{name: "generated primary key", setup: "SET sql_generate_invisible_primary_key = ON; " + withoutKey, mistake: increment + "; " + deleteAll, want: original},
	{name: "keyless", setup: withoutKey, mistake: increment, later: increment + " WHERE id = 2", overwrite: true, failure: "test.t id=2 a=21 b=0"},
	{name: "keyless partial", setup: withoutKey, mistake: increment + "; " + increment,
		later: increment + " WHERE id = 2", partial: true, want: "1:10:0 2:23:0"},
	{name: "keyless nullable unique", setup: withoutKey + "; ALTER TABLE t ADD UNIQUE (id)",
		mistake: increment, later: increment, failure: "has changed since"},
	{name: "keyless spatial", setup: "CREATE TABLE t (p POINT NOT NULL SRID 0, SPATIAL KEY (p))",
		mistake: "INSERT t VALUES (POINT(1, 2))", failure: "cannot locate"},
	{name: "keyless session time zone", setup: "CREATE TABLE t (at TIMESTAMP, d DATETIME AS (at) STORED)",
		mistake: "SET time_zone = '+01:00'; INSERT t (at) VALUES (NOW())", failure: "cannot locate"},
	{name: "FLOAT key at its limits", setup: "CREATE TABLE t (f FLOAT(12,3) PRIMARY KEY)",
		mistake: "INSERT IGNORE t VALUES (1e20), (-1e20), (10), (1)", query: "SELECT COUNT(*) FROM t", want: "0"},
	{name: "unique prefix", setup: withoutKey + "; ALTER TABLE t MODIFY id CHAR(5) NOT NULL, ADD UNIQUE (id(2))",
		mistake: increment, later: increment, failure: "later, in column a"},
}

const (
	xaEnded     = "XA START 'z'; " + increment + "; XA END 'z'; "
	partialJSON = "SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET j = JSON_SET(j, '$.x', 2)"
)

var logScenarios = []scenario{
	{name: "XA", mistake: xaEnded + "XA PREPARE 'z'; XA COMMIT 'z'", want: original},
	{name: "XA one phase", mistake: xaEnded + "XA COMMIT 'z' ONE PHASE", want: original},
	{name: "XA prepare selected", mistake: xaEnded + "XA PREPARE 'z'", later: "XA COMMIT 'z'", want: original},
	{name: "XA commit selected", setup: withKey + "; " + xaEnded + "XA PREPARE 'z'", mistake: "XA COMMIT 'z'", failure: "only the XA COMMIT"},
	{name: "XA rolled back", mistake: xaEnded + "XA PREPARE 'z'", later: "XA ROLLBACK 'z'; " + increment, want: "1:11:0 2:21:0"},
	{name: "compressed", mistake: "SET binlog_transaction_compression = ON; " + increment, later: thereAndBack, partial: true, want: "1:10:0 2:21:0"},
	{name: "later XA rolled back", mistake: increment, later: xaEnded + "XA PREPARE 'z'; XA ROLLBACK 'z'", want: original},
	{name: "later minimal image", mistake: increment, later: "SET binlog_row_image = MINIMAL; " + thereAndBack, partial: true, want: "1:10:0 2:21:0"},
	{name: "later statement", mistake: increment, later: "SET binlog_format = STATEMENT; " + thereAndBack, failure: "cannot tell", hint: "--overwrite"},
	{name: "later rows without names", mistake: increment, failure: "cannot tell",
		later: "SET GLOBAL binlog_row_metadata = MINIMAL; " + thereAndBack + "; SET GLOBAL binlog_row_metadata = FULL"},
	{name: "minimal image", mistake: "SET binlog_row_image = MINIMAL; " + increment, failure: "binlog_row_image"},
	{name: "statement format", mistake: "SET binlog_format = STATEMENT; " + increment, failure: "more than row changes"},
	{name: "partial JSON", setup: withJSON, mistake: partialJSON, failure: "partial JSON"},
	{name: "partial JSON overwrite", setup: withJSON, mistake: partialJSON, overwrite: true, query: "SELECT SUM(j->'$.x') FROM t", want: "2"},
	{name: "trigger", setup: withKey + "; CREATE TABLE l (n INT); CREATE TRIGGER u AFTER UPDATE ON t FOR EACH ROW INSERT l VALUES (1)",
		mistake: increment, query: "SELECT COUNT(*) FROM l", want: "0"},
}

const withParent = "CREATE TABLE p (id INT PRIMARY KEY); INSERT p VALUES (10), (20); " + withKey + ", ADD FOREIGN KEY (a) REFERENCES p (id)"

const withLoops = withKey + "; UPDATE t SET b = 1; ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES t (id) ON DELETE SET NULL"

// testCycle reverts the deletion of two rows that refer to each other with ON DELETE CASCADE. MySQL
// logs the deletion of one of these rows twice, which stops an ordinary MySQL replica.
func testCycle(f *fixture) {
	if !f.logsCascades() {
		f.Skip("the server does not log cascades")
	}
	f.exec(withKey, "UPDATE t SET b = 3 - id", "ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES t (id) ON DELETE CASCADE")
	want, first := f.value(allRows), f.exec(deleteAll)
	f.revert(first)
	if f.value(allRows) != want {
		f.Fatalf("got %q, want %q", f.value(allRows), want)
	}
	selected := f.exec(increment)
	f.exec(increment)
	res, _, err := f.undo(api.UndoRequest{GTIDs: selected + "," + f.exec(deleteAll), Commit: true})
	if err != nil || res.Committed {
		f.Errorf("a change between two selected transactions must conflict; committed: %v, error: %v", res.Committed, err)
	}
}

var foreignKeyScenarios = []scenario{
	{name: "parent and child", setup: withParent, mistake: deleteAll + "; DELETE FROM p", want: original},
	{name: "parent deleted", setup: withParent, mistake: deleteAll, later: "DELETE FROM p WHERE id = 20", failure: "parent row in test.p was deleted"},
	{name: "parent deleted, overwrite", setup: withParent, mistake: deleteAll, later: "DELETE FROM p WHERE id = 20", overwrite: true,
		failure: "does not exist: `id`=20"},
	{name: "parent deleted, partial", setup: withParent, mistake: deleteAll, later: "DELETE FROM p WHERE id = 20", partial: true, want: "1:10:0"},
	{name: "parent of a keyless row deleted", setup: withParent + "; ALTER TABLE t DROP PRIMARY KEY", mistake: deleteAll,
		later: "DELETE FROM p WHERE id = 20", overwrite: true, partial: true, want: "1:10:0"},
	{name: "later cascades", setup: withParent + " ON UPDATE CASCADE", mistake: "UPDATE t SET b = 1",
		later: "UPDATE p SET id = 5 WHERE id = 20; UPDATE p SET id = 20 WHERE id = 5", partial: true, want: "1:10:0 2:20:1"},
	{name: "swapped parents of a skipped row", setup: withParent + " ON UPDATE CASCADE; ALTER TABLE p ADD n INT; UPDATE p SET n = id",
		mistake: "UPDATE p SET id = -id; UPDATE p SET id = 30 + id", later: "UPDATE t SET b = 1 WHERE id = 1", cascades: true, partial: true,
		query: "SELECT GROUP_CONCAT(n ORDER BY t.id) FROM t JOIN p ON p.id = a", want: "10,20"},
	{
		name: "parent replaced in another case",
		setup: "CREATE TABLE p (id CHAR(1) PRIMARY KEY); INSERT p VALUES ('a'), ('b'); " +
			"CREATE TABLE t (id INT PRIMARY KEY, a CHAR(1), b INT, FOREIGN KEY (a) REFERENCES p (id)); INSERT t VALUES (1, 'A', 0), (2, 'B', 0)",
		mistake: deleteAll + "; DELETE FROM p", later: "INSERT p VALUES ('á')", partial: true, want: "2:B:0",
	},
	{name: "child added", setup: withParent, mistake: "INSERT p VALUES (30), (40)", later: "UPDATE t SET a = 30", failure: "does not exist: `id`=30"},
	{name: "parent replaced", setup: withParent, mistake: deleteAll + "; DELETE FROM p", later: "INSERT p VALUES (10)", partial: true, want: "2:20:0"},
	{name: "delete cascade", setup: withParent + " ON DELETE CASCADE", mistake: "DELETE FROM p", cascades: true, want: original},
	{name: "update cascade", setup: withParent + " ON UPDATE CASCADE", mistake: "UPDATE p SET id = id + 1", cascades: true, want: original},
	{name: "self reference", setup: withKey + "; UPDATE t SET b = NULLIF(1, id); ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES t (id) ON DELETE SET NULL",
		mistake: deleteAll, cascades: true, want: "1:10 2:20:1"},
	{name: "row refers to itself", setup: withLoops, mistake: deleteAll, cascades: true, want: "1:10:1 2:20:1"},
	{name: "row refers to itself, key reused", setup: withLoops, mistake: deleteAll, later: "INSERT t (id) VALUES (1)", cascades: true, failure: "another row"},
	{
		name: "composite key changed in part", merge: true,
		setup: "CREATE TABLE p (a INT, b INT, PRIMARY KEY (a, b)); INSERT p VALUES (10, 0), (20, 0), (20, 1); " +
			withKey + ", ADD FOREIGN KEY (a, b) REFERENCES p (a, b)",
		mistake: "UPDATE t SET a = 20", later: "UPDATE t SET b = 1", failure: "`a`=10 AND `b`=1",
	},
}

// retyped returns a scenario in which a column's type changes after the mistake, so the undo must
// restore a value into the new type.
func retyped(from, value, to, want, failure string) scenario {
	return scenario{
		name: from + " to " + to, setup: "CREATE TABLE t (id INT PRIMARY KEY, c " + from + "); INSERT t VALUES (1, " + value + ")",
		mistake: deleteAll, later: "ALTER TABLE t MODIFY c " + to, query: "SELECT c FROM t", want: want, failure: failure,
	}
}

var schemaScenarios = []scenario{
	retyped("INT", "-5", "BIGINT", "-5", ""),
	retyped("INT", "-5", "INT UNSIGNED", "", "negative"),
	retyped("TINYINT UNSIGNED", "200", "TINYINT", "", "too small"),
	retyped("DECIMAL(14,2)", "-12345678901.5", "DECIMAL(29,11)", "-12345678901.50000000000", ""),
	retyped("DECIMAL(5,2)", "1.25", "DECIMAL(5,1)", "", "too small"),
	retyped("VARCHAR(20)", "'é'", "VARCHAR(400)", "é", ""),
	retyped("VARCHAR(20)", "'abc'", "VARCHAR(2)", "", "too small"),
	retyped("CHAR(2) CHARSET utf8mb3", "'é'", "TEXT", "é", ""),
	retyped("TEXT CHARSET latin1", "'é'", "TEXT", "", "character set"),
	{
		name:    "ENUM reordered",
		setup:   "CREATE TABLE t (c ENUM('a','👍')); INSERT t VALUES (2); SELECT HEX(CONCAT(c)) INTO @c FROM t; CREATE TABLE old AS SELECT @c AS hex",
		mistake: deleteAll, later: "ALTER TABLE t MODIFY c ENUM('👍','','a')", query: "SELECT c + 0 FROM t JOIN old ON hex = HEX(CONCAT(c))", want: "1",
	},
	retyped("ENUM('a','b')", "'b'", "ENUM('a','c')", "", `member "b"`),
	retyped("SET('a','b')", "'a,b'", "SET('c','b','a')", "b,a", ""),
	retyped("DATE", "NULL", "DATE NOT NULL", "", "NULL"),
	retyped("DATETIME", "NOW()", "TIMESTAMP", "", "data type"),
	retyped("GEOMETRY", "POINT(1, 1)", "POLYGON", "", "redefined"),
	{name: "columns added and moved", mistake: deleteAll,
		later: "ALTER TABLE t ADD c INT DEFAULT 7 FIRST, MODIFY b INT FIRST, ADD s INT AS (a + c) STORED", query: "SELECT SUM(s) FROM t", want: "44"},
	{name: "column added without default", mistake: deleteAll, later: "ALTER TABLE t ADD c DATE NOT NULL", failure: "no constant default"},
	{name: "column added to keyless table", setup: withoutKey, mistake: increment, later: "ALTER TABLE t ADD c INT", failure: "`c` was added"},
	{name: "other column dropped", mistake: increment, later: "ALTER TABLE t DROP b", query: "SELECT SUM(a) FROM t", want: "30"},
	{name: "column names swapped", mistake: deleteAll, later: "ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a",
		failure: "`a` was dropped or renamed"},
	{name: "primary key added", setup: withoutKey, mistake: increment, later: "ALTER TABLE t ADD PRIMARY KEY (id)", want: original},
	{name: "check added", mistake: increment, later: "ALTER TABLE t ADD CHECK (a > 10)", failure: "id=1 (Check constraint"},
	{name: "no partition", mistake: deleteAll, later: "ALTER TABLE t PARTITION BY LIST (id) (PARTITION p VALUES IN (1))",
		failure: "id=2 (Table has no partition"},
	{name: "table dropped", mistake: deleteAll, later: "DROP TABLE t", failure: "DROP TABLE", hint: "--table test.t --into test.t --host"},
	{name: "TRUNCATE", mistake: "TRUNCATE t", failure: "more than row changes", hint: "--table test.t --into test.t_before_"},
	{name: "DROP DATABASE", mistake: "DROP DATABASE test", failure: "more than row changes", hint: "--database test --into test --host"},
	{name: "table recreated", mistake: deleteAll, later: "RENAME TABLE t TO u; CREATE TABLE t LIKE u", failure: "RENAME TABLE"},
	{name: "table truncated overwrite", mistake: deleteAll, later: "TRUNCATE t", overwrite: true, want: original},
}

// testRepeated checks that repeating an undo changes nothing. It uses a table without a key, where
// a second undo would cause no key conflict and would simply insert the rows again.
func testRepeated(f *fixture) {
	f.exec(withoutKey)
	first, second := f.exec(deleteAll+" LIMIT 1"), f.exec(deleteAll)
	undone := f.revert(first)
	if res, committed, err := f.undo(api.UndoRequest{GTIDs: first, Commit: true, Overwrite: true}); err != nil ||
		committed != "" || res.AlreadyReverted != first {
		f.Fatalf("repeated undo: %+v, committed %q, %v", res, committed, err)
	}
	f.revert(first + "," + second)
	f.expect(allRows, original)
	f.revert(undone)
	f.expect(allRows, "2:20:0")
	f.revert(first + "," + second)
	f.expect(allRows, original)

	prepared := f.exec(xaEnded + "XA PREPARE 'z'")
	defer f.exec("XA ROLLBACK 'z'")
	if _, _, err := f.undo(api.UndoRequest{GTIDs: prepared}); err == nil || !strings.Contains(err.Error(), "not committed") {
		f.Errorf("undo of a prepared transaction: %v", err)
	}
}

func testRepeatedPartial(f *fixture) {
	f.exec(withoutKey)
	mistake, later := f.exec(deleteAll+" LIMIT 1", increment), f.exec(increment)
	req := api.UndoRequest{GTIDs: mistake, Commit: true, Partial: true}
	_, partial, _ := f.undo(req)
	if _, _, err := f.undo(req); err == nil || !strings.Contains(err.Error(), "partially reverted by "+partial) {
		f.Fatalf("repeated partial undo: %v", err)
	}
	f.expect(allRows, "1:10:0 2:22:0")
	f.revert(mistake + "," + later + "," + partial)
	f.revert(mistake)
	f.expect(allRows, original)
}
