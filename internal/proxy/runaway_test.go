package proxy

import (
	"testing"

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
