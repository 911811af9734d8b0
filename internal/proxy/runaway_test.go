package proxy

import (
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestRefusedTransactionCannotCommit(t *testing.T) {
	const code = wire.CodeTableFull
	master, _ := masterNode(t, func(o *Options) { realMysqld(t).withTracking(t, o) })
	db := openDB(t, master.rw, "blank", nil)
	for statement, refused := range map[string]bool{"COMMIT": true, "BEGIN": true, "ROLLBACK": false} {
		tx, err := db.Begin()
		if err != nil {
			t.Fatal(err)
		}
		var id uint32
		if err := tx.QueryRow("SELECT CONNECTION_ID()").Scan(&id); err != nil || !master.RefuseCommit(id, code, "no space") {
			t.Fatalf("connection %d was not found: %v", id, err)
		}
		if _, err := tx.Exec(statement); wire.HasCode(err, code) != refused {
			t.Errorf("%s: %v", statement, err)
		}
		if err := tx.Commit(); (err != nil) != refused {
			t.Errorf("after %s: %v", statement, err)
		}
	}
}

// A library leaves a nested transaction with these statements, and ignores their errors. They must not close the
// session, because the application would then never see why its transaction has failed.
func TestRefusedTransactionCanUnwindSavepoints(t *testing.T) {
	const code = wire.CodeTableFull
	master, _ := masterNode(t, func(o *Options) { realMysqld(t).withTracking(t, o) })
	db := openDB(t, master.rw, "blank", func(c *mysql.Config) { c.MultiStatements = true })
	for last, refused := range map[string]bool{"ROLLBACK": false, "COMMIT": true, "DO 1": true, "RELEASE SAVEPOINT a; COMMIT": true} {
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		run := func(statements ...string) {
			t.Helper()
			for _, statement := range statements {
				if _, err := conn.ExecContext(t.Context(), statement); err != nil {
					t.Fatalf("%s: %v", statement, err)
				}
			}
		}
		run("BEGIN", "SAVEPOINT a", "INSERT k (v) VALUES ('unwound')", "SAVEPOINT b")
		var id uint32
		if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil || !master.RefuseCommit(id, code, "no space") {
			t.Fatalf("connection %d was not found: %v", id, err)
		}
		run("SHOW WARNINGS", "ROLLBACK TO SAVEPOINT b", "RELEASE SAVEPOINT b", "SAVEPOINT c", "ROLLBACK WORK TO c")
		if _, err := conn.ExecContext(t.Context(), last); wire.HasCode(err, code) != refused {
			t.Errorf("%s: %v", last, err)
		}
		if !refused {
			run("DO 1")
		}
	}
	var stored int
	if err := db.QueryRow("SELECT COUNT(*) FROM k WHERE v = 'unwound'").Scan(&stored); err != nil || stored != 0 {
		t.Errorf("%d rows are stored: %v", stored, err)
	}
}
