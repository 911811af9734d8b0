package mysqld

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestMigrationsRunOnlyOnDataWithoutRecord(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE PROCEDURE mysql.phxsql_revoke_all() DO 0")
	sqltest.Exec(t, s, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = 'old', SOURCE_PASSWORD = 'secret'")
	executed, err := s.Flush(t.Context())
	noError(t, err)
	restart := func(want int) {
		t.Helper()
		noError(t, s.Kill(), s.Start(sqltest.Context(t)))
		left := sqltest.Scan[int](t, s, `SELECT (SELECT COUNT(*) FROM information_schema.routines WHERE routine_name = 'phxsql_revoke_all')
			+ (SELECT COUNT(*) FROM mysql.slave_master_info WHERE User_name <> '' OR User_password <> '')`)
		if left != want {
			t.Fatalf("%d obsolete objects exist, want %d", left, want)
		}
	}
	restart(2)
	noError(t, os.Remove(filepath.Join(s.cfg.path(dataName), migrationsName)))
	restart(0)
	after, err := s.ExecutedSet(t.Context())
	if err != nil || !after.Minus(executed).Empty() || !sqltest.Scan[bool](t, s, "SELECT @@super_read_only") {
		t.Errorf("the migrations have left the server writable, or have changed its GTIDs from %v to %v: %v", executed, after, err)
	}
	restart(0)
}
