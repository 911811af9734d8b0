package continuity

import (
	"database/sql"
	"fmt"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Flyway lists the user variables of all sessions in each migration, and the new master has other ones. The other
// transaction begins with an error, after which only the drain has learned that it is open.
//
// The IDs of rolled-back rows are not generated again, even after a second switchover. A replay that needs the server
// to generate its ID again still succeeds.
func TestTransactionsWithUnusualResponsesContinueAtSwitchover(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c, ctx := fixture.Start(t, drill.Options{}), t.Context()
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE unasked", "CREATE TABLE unasked.t (id INT PRIMARY KEY)", "INSERT INTO unasked.t VALUES (1)"))
	for _, name := range []string{"orders", "payments", "history", "jobs"} {
		fixture.NoError(t, c.Exec(ctx, "CREATE TABLE unasked."+name+" (id INT AUTO_INCREMENT PRIMARY KEY, n INT)"))
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE PROCEDURE unasked.pay() INSERT INTO payments (n) VALUES (1)",
		"CREATE TRIGGER unasked.paid AFTER DELETE ON unasked.t FOR EACH ROW INSERT INTO history (n) VALUES (1)"))
	master := fixture.Master(t, c, ctx)
	followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *drill.Node) bool { return n == master })
	db, err := c.Open(followers[0].RW, "unasked")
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
	connect("BEGIN", "INSERT INTO orders (n) VALUES (1)", "CALL pay()", "DELETE FROM t", "ROLLBACK")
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
	replaces := connect("BEGIN", "REPLACE INTO jobs (n) VALUES (1)")
	connect("BEGIN", "INSERT INTO jobs (n) VALUES (2)", "ROLLBACK")

	fixture.MustRun(t, ctx, c, "switchover", "--to", fmt.Sprint(followers[0].ID))
	for name, conn := range map[string]*sql.Conn{"migration": migration, "duplicate": duplicate, "replaces": replaces} {
		if _, err := conn.ExecContext(ctx, "COMMIT"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	fixture.MustRun(t, ctx, c, "switchover", "--to", fmt.Sprint(followers[1].ID))
	for name, want := range map[string]int64{"orders": 2, "payments": 2, "history": 2, "jobs": 3} {
		var id int64
		_, err := other.ExecContext(ctx, "INSERT INTO "+name+" (n) VALUES (0)")
		fixture.NoError(t, err)
		fixture.NoError(t, other.QueryRowContext(ctx, "SELECT MIN(id) FROM "+name+" WHERE n = 0").Scan(&id))
		if id != want {
			t.Errorf("%s has generated the ID %d, want %d", name, id, want)
		}
	}
}
