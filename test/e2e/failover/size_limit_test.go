package failover

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const rowLimitKey = "flow.max_transaction_rows"

// transactionRowLimit tests flow.max_transaction_rows, which limits how many rows a transaction may
// change. The limit must also apply to sessions that are already open, and must survive a failover.
// A refused transaction must leave no changes.
func transactionRowLimit(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	const (
		count = "SELECT COUNT(*) FROM sized.t"
		small = "INSERT INTO sized.t VALUES (0)"
		large = "INSERT INTO sized.t SELECT a.i * 1000 + b.i FROM sized.n a, sized.n b WHERE a.i <= 101"
	)
	fixture.NoError(t, c.WaitHealthy(ctx))
	// The stored function sized.hold changes more rows than the limit allows, and then waits for a
	// row lock. The function has a CONTINUE handler for all errors, but the client must still
	// receive the error about the limit.
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE sized", "CREATE TABLE sized.t (id INT PRIMARY KEY)", "CREATE TABLE sized.n (i INT PRIMARY KEY)",
		"INSERT INTO sized.n SELECT i + 1 FROM ("+fixture.Sequence(1)+") s", "CREATE TABLE sized.waits (i INT PRIMARY KEY)",
		"INSERT INTO sized.waits VALUES (1)",
		"CREATE FUNCTION sized.hold() RETURNS INT BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; "+
			large+"; UPDATE sized.waits SET i = 2; RETURN 1; END"))
	const held = "SELECT sized.hold() /* 😀 */"
	old := fixture.Master(t, c, ctx)
	other := fixture.OtherNode(c, old)
	session := func(n *drill.Node, statements ...string) *sql.Conn {
		conn := holdSession(t, ctx, c, n.RW, statements...)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	direct, forwarded := session(old), session(other)
	blocker := session(other, "BEGIN", "SELECT * FROM sized.waits FOR UPDATE")

	fixture.CheckRefused(t, c, "at least 100000", "config", "set", rowLimitKey, "10")
	fixture.CheckRefused(t, c, rowLimitKey, "config", "set", "mysqld.max_binlog_cache_size", "1G")
	fixture.MustRun(t, ctx, c, "config", "set", rowLimitKey, "100000")
	requireRefused(t, table.Exec(ctx, direct, held))
	requireValue(t, ctx, direct, count, "0")
	requireRefused(t, table.Exec(ctx, forwarded, "BEGIN", small, "SAVEPOINT a", held))
	fixture.NoError(t, table.Exec(ctx, forwarded, "SHOW WARNINGS", "ROLLBACK TO a", "RELEASE SAVEPOINT a", "ROLLBACK"))
	requireValue(t, ctx, forwarded, count, "0")

	// After a refused transaction, any form of ROLLBACK must make the session usable again. That
	// includes ROLLBACK AND CHAIN, which immediately begins a new transaction.
	for _, rollback := range []string{"/* pool */ ROLLBACK WORK", "ROLLBACK AND CHAIN"} {
		requireRefused(t, table.Exec(ctx, forwarded, "BEGIN", small, held))
		fixture.NoError(t, table.Exec(ctx, forwarded, rollback, "DO 1", "COMMIT"))
		requireValue(t, ctx, forwarded, count, "0")
	}

	// Even if a client ignores the error about the row limit, it must not be able to commit the
	// earlier statements of the refused transaction.
	requireRefused(t, table.Exec(ctx, direct, "BEGIN", small, held))
	requireRefused(t, table.Exec(ctx, direct, "COMMIT"))
	// A transaction of many small statements is refused as well.
	growing := session(other, "BEGIN")
	err := table.Exec(ctx, growing, strings.Replace(large, "101", "100", 1))
	for err == nil {
		err = table.Exec(ctx, growing, small, "DELETE FROM sized.t WHERE id = 0")
	}
	requireRefused(t, err)
	if table.Exec(ctx, growing, "COMMIT") == nil {
		t.Fatal("a refused transaction has committed")
	}

	// A scheduled event that exceeds the limit must be terminated too. The scheduled event holds
	// the user-level lock 'sized' while it runs, so the test detects its end by acquiring that
	// lock.
	requireValue(t, ctx, blocker, "SELECT GET_LOCK('begin', 0)", "1")
	fixture.NoError(t, c.Exec(ctx, "CREATE EVENT sized.e ON SCHEDULE AT NOW() ON COMPLETION PRESERVE DO DO GET_LOCK('sized', 0), "+
		"GET_LOCK('begin', 100), sized.hold()"))
	fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, old, "SELECT IS_FREE_LOCK('sized')", "0") }))
	requireValue(t, ctx, blocker, "SELECT RELEASE_LOCK('begin')", "1")
	requireValue(t, ctx, forwarded, "SELECT GET_LOCK('sized', 40) AND RELEASE_LOCK('sized')", "1")
	requireValue(t, ctx, forwarded, count, "0")
	fixture.NoError(t, table.Exec(ctx, blocker, "ROLLBACK", "DROP EVENT sized.e"))
	if fixture.Master(t, c, ctx) != old {
		t.Fatal("the master has changed")
	}

	fixture.NoError(t, old.KillAll())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }))
	fixture.NoError(t, old.Start())
	blocker = session(other, "BEGIN", "SELECT * FROM sized.waits FOR UPDATE")
	requireRefused(t, table.Exec(ctx, session(other), held))
	fixture.NoError(t, table.Exec(ctx, blocker, "ROLLBACK"))

	fixture.MustRun(t, ctx, c, "config", "unset", rowLimitKey)
	fixture.NoError(t, table.Exec(ctx, session(other), "BEGIN", large, "DO SLEEP(0.3)", "COMMIT"))
	fixture.RequireConverged(t, c)
	for _, n := range c.Nodes {
		fixture.NoError(t, fixture.CheckValue(c, n, count, "101000"))
	}
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE sized"))
}

func requireRefused(t *testing.T, err error) {
	t.Helper()
	if !wire.HasCode(err, 1197) || !strings.Contains(err.Error(), rowLimitKey) {
		t.Fatalf("got %v, want an error that names %s", err, rowLimitKey)
	}
}

func requireValue(t *testing.T, ctx context.Context, conn *sql.Conn, query, want string) {
	t.Helper()
	var got sql.NullString
	if err := conn.QueryRowContext(ctx, query).Scan(&got); err != nil || got.String != want {
		t.Fatalf("%s: got %q, %v; want %q", query, got.String, err, want)
	}
}
