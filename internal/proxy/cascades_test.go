package proxy

import (
	"database/sql"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// TestDeadlockInACascadeIsReported checks that a deadlock in a foreign key cascade reaches the
// client as an error. The client's cascade waits for a child row that another transaction has
// locked. That transaction then causes the deadlock. It has changed more rows, so InnoDB rolls back
// the client's transaction.
func TestDeadlockInACascadeIsReported(t *testing.T) {
	n, s := masterNode(t, func(opt *Options) { realMysqld(t).withTracking(t, opt) })
	s.exec(t, "CREATE TABLE t.parent (k INT PRIMARY KEY)")
	s.exec(t, "CREATE TABLE t.child (id INT PRIMARY KEY, k INT, FOREIGN KEY (k) REFERENCES t.parent (k) ON UPDATE CASCADE ON DELETE CASCADE)")
	defer s.exec(t, "DROP TABLE t.child, t.parent")
	s.exec(t, "INSERT INTO t.parent VALUES (1), (2), (3)")
	s.exec(t, "INSERT INTO t.child VALUES (1, 2), (2, 2)")
	s.exec(t, "CREATE FUNCTION t.prune() RETURNS INT DETERMINISTIC BEGIN DELETE FROM t.parent WHERE k = 2; RETURN 1; END")
	defer s.exec(t, "DROP FUNCTION t.prune")
	db := openDB(t, n.rw, "sha2", func(c *mysql.Config) { c.MultiStatements = true })
	db.SetMaxIdleConns(0)
	session := func(t *testing.T, statements ...string) *sql.Conn {
		conn, err := db.Conn(t.Context())
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
			err = table.Exec(t.Context(), conn, statements...)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	afterScript := uint16(1213)
	if mysqltest.Engine(t).Version.AtLeast(9, 6) {
		afterScript = 1105
	}
	for name, c := range map[string]struct {
		before, statement string
		args              []any
		code              uint16
	}{
		"update":          {"BEGIN", "UPDATE parent SET k = 9 WHERE k = 2", nil, 1213},
		"prepared":        {"BEGIN", "DELETE FROM parent WHERE k = ?", []any{2}, 1213},
		"execute":         {"BEGIN; PREPARE s FROM 'DELETE FROM parent WHERE k = 2'", "EXECUTE s", nil, 1213},
		"function":        {"BEGIN", "SELECT prune()", nil, 1213},
		"first statement": {"SET autocommit = OFF", "DELETE FROM parent WHERE k < 3", nil, 1213},
		"script":          {"DO 1", "BEGIN; DELETE FROM parent WHERE k = 2; COMMIT", nil, afterScript},
	} {
		t.Run(name, func(t *testing.T) {
			other := session(t, "BEGIN", "INSERT INTO parent WITH RECURSIVE n AS (SELECT 10 i UNION SELECT i + 1 FROM n WHERE i < 99) TABLE n",
				"DO (SELECT k FROM child WHERE id = 2 FOR UPDATE)")
			victim, result := session(t, c.before), make(chan error, 1)
			go func() {
				_, err := victim.ExecContext(t.Context(), c.statement, c.args...)
				result <- err
			}()
			testenv.Eventually(t, "the cascade waits", func() (waits bool) {
				return s.DB.QueryRow("SELECT count > 0 FROM information_schema.innodb_metrics WHERE name = 'lock_row_lock_current_waits'").
					Scan(&waits) == nil && waits
			})
			if err := table.Exec(t.Context(), other, "DO (SELECT k FROM child WHERE id = 1 FOR UPDATE)", "ROLLBACK"); err != nil {
				t.Fatal(err)
			}
			if err := <-result; !wire.HasCode(err, c.code) {
				t.Errorf("got %v, want error %d", err, c.code)
			}
			var rows int
			if err := victim.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM parent, child").Scan(&rows); err != nil || rows != 6 {
				t.Errorf("afterward: %d rows, %v", rows, err)
			}
		})
	}

	conn := session(t, "BEGIN", "DELETE FROM parent WHERE k = 3")
	if _, err := conn.ExecContext(t.Context(), "CREATE TABLE parent (k INT)"); err == nil {
		t.Fatal("the table was created twice")
	}
	if _, err := conn.ExecContext(t.Context(), "DELETE FROM parent WHERE k = 1"); err != nil {
		t.Errorf("after a failed statement that has committed: %v", err)
	}
}
