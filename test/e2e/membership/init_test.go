package membership

import (
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A new encrypted cluster encrypts the tablespace mysql while init needs the grant tables. On a slow disk, that takes longer
// than one lock wait. The test's transaction holds its lock for a time that does not depend on the disk.
func TestInitWaitsForLockedGrantTables(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Prepare(t, drill.Options{Nodes: 1, SkipTimeZones: true}, fixture.Engine)
	ctx := fixture.Timeout(t, 2*time.Minute)
	n := c.Nodes[0]
	fixture.NoError(t, n.Start())
	testenv.Eventually(t, "a blank node with a server", func() bool {
		self, err := n.Self(ctx)
		return err == nil && self.State == api.StateBlank && fixture.Exists(filepath.Join(fixture.MysqldDir(n), "mysqld.sock"))
	})
	db := fixture.OpenSocket(t, n)
	defer db.Close()
	testenv.EventuallyNil(t, "a connection to the server", func() error { return db.PingContext(ctx) })
	holder, err := db.BeginTx(ctx, nil)
	fixture.NoError(t, err)
	_, err = holder.ExecContext(ctx, "SELECT COUNT(*) FROM mysql.user")
	fixture.NoError(t, err)

	result := make(chan error, 1)
	go func() { result <- launch.Init(ctx, fixture.Program, []launch.Node{n.Node}, c.User, c.Password) }()
	awaitRepeatedLockWaits(t, holder, result)
	fixture.NoError(t, holder.Commit())
	fixture.NoError(t, <-result)
	fixture.NoError(t, c.WaitHealthy(ctx))
	fixture.NoError(t, fixture.CheckValue(c, n, "SELECT @@partial_revokes", "0"))
}

// awaitRepeatedLockWaits returns when a third session waits for the holder's lock. One of the first two can be the master's
// conversion in the background, so at least one wait of init has timed out by then.
func awaitRepeatedLockWaits(t *testing.T, holder *sql.Tx, result <-chan error) {
	t.Helper()
	const query = `SELECT owner_thread_id FROM performance_schema.metadata_locks
		WHERE object_schema = 'mysql' AND object_name = 'user' AND lock_status = 'PENDING'`
	waiters := map[string]bool{}
	testenv.Eventually(t, "repeated waits for the lock", func() bool {
		select {
		case err := <-result:
			t.Fatalf("init has ended while the grant tables are locked: %v", err)
		default:
		}
		rows, err := table.Strings(t.Context(), holder, query)
		fixture.NoError(t, err)
		for _, row := range rows {
			waiters[row[0]] = true
		}
		return len(waiters) >= 3
	})
}
