package outcome

import (
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// changed returns a transaction with a row change for each letter: an insert, update or delete in the table s.k, or
// an insert elsewhere.
func changed(traits diagnostics.Traits, id, letters string) Done {
	row := rowevent.Row{{Column: "Id", Text: id}}
	changes := map[rune]*rowevent.Change{
		'i': {Schema: "s", Table: "k", After: row},
		'u': {Schema: "s", Table: "k", Before: row, After: row},
		'd': {Schema: "s", Table: "k", Before: row},
		'e': {Schema: "o", Table: "k", After: row},
	}
	rows := &Rows{Table: traits}
	for _, letter := range letters {
		rows.add(table.Name{Schema: "s", Name: "k"}, changes[letter])
	}
	return Done{Transactions: 1, Rows: rows}
}

func TestVerdictAndResponseForInterruptedCommand(t *testing.T) {
	keyless := diagnostics.Traits{}
	numbered := diagnostics.Traits{AutoIncrement: "id", Keys: []map[string]string{{"id": "bigint"}, {"name": "varchar", "part": "int"}, {"at": "timestamp"}}}
	one := Done{Transactions: 1}
	row, keyed := changed(numbered, "9", "i"), changed(numbered, "5", "u")
	large := changed(numbered, "9007199254740992", "u") // as a floating-point number, the next integer is equal
	bound := func(kind byte) Statement {
		return Statement{FoundRows: true, Parameters: []wire.Parameter{{Type: kind}}}
	}
	const program = "PROCEDURE p() BEGIN SELECT 1; SELECT 2; END"
	const upsert = " ON DUPLICATE KEY UPDATE a = 2"
	open, found := Statement{InTransaction: true}, Statement{FoundRows: true}
	const update = "UPDATE k SET a = 1 WHERE "
	for _, c := range []struct {
		session Statement
		done    Done
		want    string
		texts   []string
	}{
		{open, Done{}, "not executed", []string{"COMMIT", "CALL p()"}},
		{open, one, "0 0", []string{"COMMIT /*app*/", "-- pool\ncommit work ;", "COMMIT AND NO CHAIN", "XA PREPARE 'x'"}},
		{open, Done{Transactions: 2}, "partial", []string{"COMMIT"}},
		{Statement{InTransaction: true, Chains: true}, one, "partial", []string{"COMMIT"}},
		{open, one, "partial", []string{"COMMIT AND CHAIN", "COMMIT WORK RELEASE", "COMMIT; DO 1", "CREATE TABLE x (a INT)"}},
		{found, one, "partial", []string{"", "-- x\nCALL p()", "EXECUTE p"}},
		{found, one, "0 0", []string{"REVOKE SELECT ON `a%`.* FROM u@'%'", "REVOKE SELECT ON *.* FROM u", "REVOKE ALL ON `a%`.t FROM u", "REVOKE `r%` FROM u"}},
		{found, one, "0 0", []string{
			"CREATE TABLE x (a INT, start DATE)", "DROP TABLE IF EXISTS k", "ALTER USER random ACCOUNT LOCK", "SET PASSWORD = 'x'", "FLUSH PRIVILEGES",
			"SET DEFAULT ROLE ALL TO u", "CREATE TABLE x (a INT) PARTITION BY LIST (a) (PARTITION p VALUES IN (1))",
		}},
		{found, Done{Transactions: 1, DDL: "CREATE DEFINER=`u`@`%` " + program}, "0 0", []string{"CREATE " + program, "CREATE " + program + ";"}},
		{found, Done{Transactions: 1, DDL: "CREATE " + program}, "partial", []string{"CREATE " + program + "; DO 1", "DO 1; CREATE " + program}},
		{found, one, "1 0", []string{"CREATE DATABASE d"}},
		{found, one, "succeeded", []string{"ALTER TABLE k ADD x INT", "CREATE INDEX i ON k (a)", "DROP DATABASE d"}},
		{open, Done{Transactions: 1, OnlyRows: true}, "begun", []string{"ALTER TABLE k ADD x INT", "CREATE TABLE x SELECT 1"}},
		{open, Done{Transactions: 2, OnlyRows: true}, "partial", []string{"ALTER TABLE k ADD x INT"}},
		{open, Done{Transactions: 2, DDL: "ALTER TABLE k ADD x INT"}, "succeeded", []string{"ALTER TABLE k ADD x INT"}},
		{found, Done{Transactions: 2, DDL: "DROP TABLE b"}, "partial", []string{"DROP TABLE a, b", "CALL p()", "DROP TABLE a; DROP TABLE b; DROP TABLE c"}},
		{found, one, "not executed", []string{"ANALYZE TABLE k", "OPTIMIZE TABLE k"}},
		{open, Done{Transactions: 2, DDL: "ANALYZE TABLE k"}, "executed", []string{"ANALYZE TABLE k"}},
		{found, one, "executed", []string{
			"CREATE TABLE x SELECT * FROM k", "DELETE FROM k", "SELECT f()", "CREATE USER u IDENTIFIED BY RANDOM PASSWORD", "SET PASSWORD TO RANDOM",
		}},
		{found, row, "1 9", []string{
			"INSERT INTO k VALUES (NULL, 'duplicate')", "insert `s`.k set a = 1", "INSERT INTO k VALUES (1)" + upsert, "REPLACE INTO k VALUES (1)",
			"INSERT IGNORE k VALUES (1)",
		}},
		{found, row, "executed", []string{
			"INSERT INTO k VALUES (LAST_INSERT_ID(5))", "INSERT IGNORE k VALUES (9), (1)", "REPLACE k (a) VALUES (1), (2)",
			"INSERT k (a) VALUES (1), (2)" + upsert, "CREATE TABLE k SELECT 1",
		}},
		{found, changed(keyless, "", "e"), "executed", []string{"INSERT INTO k VALUES (1)", "DELETE FROM k"}},
		{found, changed(keyless, "", "iii"), "3 0", []string{"INSERT INTO k VALUES (1), (2), (3)", "CREATE TABLE k AS (SELECT a FROM u)"}},
		{found, changed(numbered, "9", "ii"), "executed", []string{
			"INSERT INTO k VALUES (NULL), (2)", "INSERT k (id) VALUES (9), (4 + 5)", "INSERT k (id) VALUES (?), (?)",
			"INSERT IGNORE k (id) VALUES (9), (9), (1)",
			"LOAD DATA LOCAL INFILE 'f' REPLACE INTO TABLE k",
		}},
		{found, changed(diagnostics.Traits{AutoIncrement: "id", InsertTriggers: true}, "9", "ii"), "executed", []string{"INSERT k (a) VALUES (1), (2)"}},
		{found, changed(keyless, "", "ddedd"), "4 0", []string{"DELETE FROM k", "DELETE FROM k x WHERE a"}},
		{found, changed(keyless, "", "de"), "executed", []string{"DELETE k, u FROM k, u", "DELETE FROM k, u USING k, u"}},
		{found, changed(diagnostics.Traits{Cascades: true}, "", "ded"), "executed", []string{"DELETE FROM k"}},
		{found, changed(diagnostics.Traits{SelfCascades: true}, "", "dd"), "executed", []string{"DELETE FROM k"}},
		{Statement{}, changed(keyless, "", "uu"), "2 0", []string{"UPDATE k SET a = 1"}},
		{found, changed(diagnostics.Traits{AutoIncrement: "id"}, "5", "u"), "executed", []string{update + "id = ?"}},
		{found, large, "1 0", []string{update + "id = 9007199254740992"}},
		{found, large, "executed", []string{update + "id = ?", update + "id = '9007199254740992'", update + "id = 9007199254740992e0"}},
		{bound(wire.TypeString), keyed, "1 0", []string{update + "(name = ? AND (part = 1)) AND (a OR b)", update + "b = ? LIMIT 1"}},
		{bound(wire.TypeLong), keyed, "executed", []string{update + "name = ? AND part = 1", update + "b LIMIT ?"}},
		{found, keyed, "1 0", []string{update + "id = ?", "UPDATE s.k AS x SET x.a = 1 WHERE x.`Id` = '5' AND gone IS NOT NULL ORDER BY a LIMIT 1"}},
		{found, keyed, "executed", []string{
			update + "b = ?", update + "id = 5 OR a = 2", update + "id = 5 AND b = 1 || 1", update + "id = 5 = 0", update + "id = 5b", update + "NOT id = 5",
			update + "a BETWEEN 1 AND id = 5", update + "@id = 5", update + "id > 5", "UPDATE k, u SET k.a = 1 WHERE k.id = 5",
			update + "name = 'x'", update + "id IN (5, 6)", update + "id IN (5) = 0", update + "(id = 5) = (0)", update + "at = '2020-10-25 02:30'",
			update + "CASE WHEN a AND id = 5 AND b THEN 1 ELSE 1 END", update + "(SELECT 1 FROM u WHERE a AND id = 5)", update + "id = b", update + "b LIMIT 2",
			"UPDATE k JOIN u SET k.a = 1 WHERE k.id = 5",
		}},
	} {
		for _, text := range c.texts {
			s := c.session
			s.Text = text
			s.Schema = "s"
			s.Analysis = new(statement.Analysis)
			s.Analysis.Analyze(text, s.Mode, true)
			v, r := Decide(&s, c.done)
			if got := [...]string{"not executed", fmt.Sprint(r.AffectedRows, r.InsertID), "succeeded", "executed", "partial", "begun"}[v]; got != c.want {
				t.Errorf("%q with %+v: %s, want %s", text, c.done, got, c.want)
			}
		}
	}
}
