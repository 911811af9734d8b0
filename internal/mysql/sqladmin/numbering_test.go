package sqladmin

import (
	"context"
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

func TestTableHoldEndsItsSession(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	i, err := s.NewInspector()
	must(err)
	defer i.Close()
	hold := func() *TableHold {
		h, err := i.Hold(ctx, table.Name{Schema: "d", Name: "t"})
		must(err)
		return h
	}
	await := func(h *TableHold, condition string, sessions int) {
		t.Helper()
		must(retry.Until(ctx, LockPoll, func() bool {
			ids, err := s.Sessions.Where(ctx, fmt.Sprintf("id = %d AND %s", h.connection, condition))
			return err == nil && len(ids) == sessions
		}))
	}

	idle := hold()
	idle.Close()
	await(idle, "TRUE", 0)
	var name, kills string
	must(i.QueryRow(ctx, "count KILL statements", "SHOW GLOBAL STATUS LIKE 'Com_kill'", &name, &kills))
	if kills != "0" {
		t.Errorf("an idle session was ended with %s KILL statements, which can break another client's login", kills)
	}

	running := hold()
	canceled, cancel := context.WithCancel(ctx)
	defer cancel()
	returned := make(chan error)
	go func() { returned <- table.Exec(canceled, running.conn, "DO BENCHMARK(1e15, SHA2('a', 256))") }()
	await(running, "info LIKE 'DO BENCHMARK%'", 1)
	cancel()
	<-returned
	running.Close()
	await(running, "TRUE", 0)

	locker, err := db.Conn(ctx)
	must(err)
	defer locker.Close()
	must(table.Exec(ctx, locker, "LOCK TABLES d.t WRITE"))
	waiting := hold()
	if waiting.Granted() {
		t.Error("the lock on a locked table was granted")
	}
	waiting.Close()
	await(waiting, "TRUE", 0)
}
