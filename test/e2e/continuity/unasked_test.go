package continuity

import (
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Flyway lists the user variables of all sessions in each migration, and the new master has other ones. The other
// transaction begins with an error, after which only the drain has learned that it is open.
func TestTransactionsWithUnusualResponsesContinueAtSwitchover(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c, ctx := fixture.Start(t, drill.Options{}), t.Context()
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE unasked", "CREATE TABLE unasked.t (id INT PRIMARY KEY)", "INSERT INTO unasked.t VALUES (1)"))
	db, err := c.Open(fixture.SomeFollower(t, c).RW, "unasked")
	fixture.NoError(t, err)
	defer db.Close()
	connect := func(statements ...string) *sql.Conn {
		conn, err := db.Conn(ctx)
		fixture.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		for _, text := range statements {
			_, err := conn.ExecContext(ctx, text)
			fixture.NoError(t, err)
		}
		return conn
	}
	other := connect("SET @theirs = 1")
	migration := connect("SET autocommit = 0", "INSERT INTO t VALUES (2)")
	const list = "SELECT variable_name FROM performance_schema.user_variables_by_thread WHERE variable_value IS NOT NULL"
	fixture.NoError(t, migration.QueryRowContext(ctx, list).Scan(new(string)))
	_, err = other.ExecContext(ctx, "SET @theirs = NULL")
	fixture.NoError(t, err)
	duplicate := connect("SET autocommit = 0")
	if _, err := duplicate.ExecContext(ctx, "INSERT INTO t VALUES (1)"); !wire.HasCode(err, wire.CodeDuplicateEntry) {
		t.Fatalf("got %v, want a duplicate key", err)
	}

	fixture.MustRun(t, ctx, c, "switchover")
	for name, conn := range map[string]*sql.Conn{"migration": migration, "duplicate": duplicate} {
		if _, err := conn.ExecContext(ctx, "COMMIT"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
