package applier

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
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
	must(t, replica.Blockers.clear(t.Context(), sqladmin.IsApplierSession, "of a test", true))
	if _, err := reader.ExecContext(t.Context(), "DO 1"); err != nil {
		t.Errorf("a session was ended although the applier is not blocked: %v", err)
	}
	sqltest.Exec(t, source, "ALTER TABLE d.t ADD n INT")
	caughtUp(t, source, replica)
	if reader.Commit() == nil {
		t.Error("the blocking session has survived")
	}
}
