package sqladmin

import (
	"context"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// An account statement holds the ACL cache lock until its commit is acknowledged. Inspect must see
// that without waiting for a timeout, whatever else is waiting for the lock.
func TestInspectDetectsTheLockOfAnAccountStatement(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, false)
	ctx := sqltest.Context(t)
	inspector, err := s.NewInspector()
	if err != nil {
		t.Fatal(err)
	}
	defer inspector.Close()
	if err := inspector.Connect(ctx); err != nil {
		t.Fatal(err)
	}
	pooled, err := s.Dial(ctx, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer pooled.NetConn().Close()
	await := func(count int, state string) {
		testenv.Eventually(t, state, func() bool {
			return sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM performance_schema.threads WHERE PROCESSLIST_STATE LIKE ?", state) >= count
		})
	}

	sqltest.ExecInBackground(t, s, "CREATE USER latecomer")
	await(1, "Waiting for semi-sync ACK%")
	if inspector.waits(ctx) {
		t.Error("a wait was reported although no session needs the lock")
	}

	sqltest.ExecInBackground(t, s, "DO 1")
	await(1, "Waiting for acl cache lock")
	if !inspector.waits(ctx) {
		t.Error("a login that waits for the lock was not detected")
	}

	const changeUser = "latecomer\x00\x00\x00\x2d\x00caching_sha2_password\x00\x00" // no password, schema or attributes
	if err := pooled.Send(append([]byte{wire.ComChangeUser}, changeUser...)); err != nil {
		t.Fatal(err)
	}
	await(2, "Waiting for acl cache lock")
	_, err = Inspect(ctx, inspector, func(ctx context.Context) (map[string]string, error) {
		return inspector.GlobalVariables(ctx, "time_zone")
	})
	if !errors.Is(err, ErrBlocked) {
		t.Errorf("Inspect returned %v, want ErrBlocked", err)
	}
	if inspector.monitor.Stats().Idle != 1 {
		t.Error("the check timed out behind COM_CHANGE_USER, and lost its connection")
	}

	sqltest.Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	testenv.Eventually(t, "the waits end with the commit", func() bool { return !inspector.waits(ctx) })
}
