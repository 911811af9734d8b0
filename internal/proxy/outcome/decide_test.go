package outcome

import (
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

func TestVerdictAndResponseForInterruptedCommand(t *testing.T) {
	rows := func(d Done) Done {
		d.Transactions = 1
		d.Rows = true
		d.Schema = "s"
		d.Table = "k"
		return d
	}
	one := Done{Transactions: 1}
	row := rows(Done{Inserted: 1, Column: "id", First: 9})
	keyed := rows(Done{Updated: 1, Column: "ID", KeyedByAutoIncrement: true})
	open, found := Statement{InTransaction: true}, Statement{FoundRows: true}
	const update = "UPDATE k SET a = 1 WHERE "
	for _, c := range []struct {
		session Statement
		done    Done
		want    string
		texts   []string
	}{
		{open, Done{}, "not executed", []string{"COMMIT", "CALL p()"}},
		{open, one, "0 0", []string{"COMMIT /*app*/", "-- pool\ncommit work ;", "XA PREPARE 'x'"}},
		{open, Done{Transactions: 2}, "partial", []string{"COMMIT"}},
		{Statement{InTransaction: true, Chains: true}, one, "partial", []string{"COMMIT"}},
		{open, one, "partial", []string{"COMMIT AND CHAIN", "COMMIT WORK RELEASE", "COMMIT; DO 1", "CREATE TABLE x (a INT)"}},
		{found, one, "partial", []string{"", "-- x\nCALL p()", "EXECUTE p"}},
		{found, one, "0 0", []string{"REVOKE SELECT ON `a%`.* FROM u@'%'", "REVOKE SELECT ON *.* FROM u", "REVOKE ALL ON `a%`.t FROM u", "REVOKE `r%` FROM u"}},
		{found, one, "0 0", []string{"CREATE TABLE x (a INT)", "DROP TABLE k"}},
		{found, one, "executed", []string{
			"CREATE TABLE x SELECT * FROM k", "ALTER TABLE k ADD x INT", "DELETE FROM k", "SELECT f()", "CREATE DATABASE d",
			"CREATE USER u IDENTIFIED BY RANDOM PASSWORD",
		}},
		{found, row, "1 9", []string{"INSERT INTO k VALUES (NULL, 'duplicate')", "insert `s`.k set a = 1"}},
		{found, row, "executed", []string{
			"INSERT INTO k VALUES (1) ON DUPLICATE KEY UPDATE a = 2", "INSERT INTO kk VALUES (1)", "INSERT INTO o.k VALUES (1)",
			"INSERT INTO k VALUES (LAST_INSERT_ID(5))", "REPLACE INTO k VALUES (1)", "INSERT IGNORE k VALUES (1)",
		}},
		{found, rows(Done{Inserted: 3}), "3 0", []string{"INSERT INTO k VALUES (1), (2), (3)"}},
		{found, rows(Done{Inserted: 2, Column: "id"}), "executed", []string{"INSERT INTO k VALUES (NULL), (2)"}},
		{found, rows(Done{Deleted: 4}), "4 0", []string{"DELETE FROM k", "DELETE FROM k x WHERE a"}},
		{Statement{}, rows(Done{Updated: 2}), "2 0", []string{"UPDATE k SET a = 1"}},
		{found, rows(Done{Updated: 1, Column: "id"}), "executed", []string{update + "id = ?"}},
		{found, keyed, "1 0", []string{update + "id = ?", "UPDATE s.k AS x SET x.a = 1 WHERE x.`Id` = '5' AND gone IS NOT NULL ORDER BY a LIMIT 1"}},
		{found, keyed, "executed", []string{
			update + "b = ?", update + "id = 5 OR a = 2", update + "id = 5 AND b = 1 || 1", update + "id = 5 = 0", update + "id = 5b", update + "NOT id = 5",
			update + "a BETWEEN 1 AND id = 5", update + "@id = 5", update + "id > 5", "UPDATE k, u SET k.a = 1 WHERE k.id = 5",
			"UPDATE k JOIN u SET k.a = 1 WHERE k.id = 5",
		}},
	} {
		for _, text := range c.texts {
			s := c.session
			s.Text = text
			s.Schema = "s"
			s.Analysis = new(statement.Analysis)
			s.Analysis.Analyze(text, s.Mode, true)
			v, r := Decide(s, c.done)
			if got := [...]string{"not executed", fmt.Sprint(r.AffectedRows, r.InsertID), "executed", "partial"}[v]; got != c.want {
				t.Errorf("%q with %+v: %s, want %s", text, c.done, got, c.want)
			}
		}
	}
}
