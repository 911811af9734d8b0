package applier

import (
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestPromotionEndsOnlyBlockingSessions(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	for _, text := range []string{
		"CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY)", "CREATE USER reader IDENTIFIED BY 'Secret-1'", "GRANT SELECT ON d.* TO reader",
	} {
		sqltest.Exec(t, source, text)
	}
	caughtUp(t, source, replica)
	reader, err := sqltest.Connect(t, replica, "reader", "Secret-1").BeginTx(t.Context(), nil)
	if err == nil {
		_, err = reader.ExecContext(t.Context(), "SELECT * FROM d.t")
	}
	if err != nil {
		t.Fatal(err)
	}
	if ended, err := replica.Replica.sessions.endBlockers(t.Context()); ended != 0 || err != nil {
		t.Errorf("%d sessions were ended although the applier is not blocked: %v", ended, err)
	}
	sqltest.Exec(t, source, "ALTER TABLE d.t ADD n INT")
	caughtUp(t, source, replica)
	if reader.Commit() == nil {
		t.Error("the blocking session has survived")
	}
}

func TestStopEndsOnlyHoldersOfBackupLock(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pairWith(t, sqltest.Config{LeanPerformanceSchema: true}) // without it, any client may be a holder
	for _, text := range []string{"CREATE USER reader IDENTIFIED BY 'Secret-1'", "GRANT BACKUP_ADMIN ON *.* TO reader"} {
		sqltest.Exec(t, source, text)
	}
	caughtUp(t, source, replica)
	session := func(text string) *sql.Conn {
		conn, err := sqltest.Connect(t, replica, "reader", "Secret-1").Conn(t.Context())
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			_, err = conn.ExecContext(t.Context(), text)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	holder, bystander := session("LOCK INSTANCE FOR BACKUP"), session("BEGIN")
	if err := replica.Replica.Stop(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
	if holder.PingContext(t.Context()) == nil {
		t.Error("the holder of the lock has survived")
	}
	if err := bystander.PingContext(t.Context()); err != nil {
		t.Errorf("a session without the lock was ended: %v", err)
	}
}
