package eventscheduler

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestPauseEndsByItselfAndSkipsNoInfrequentRun(t *testing.T) {
	s := managed.Start(t, mysqld.Config{ServerID: 7, MaxConnections: 50, StartTimeout: sqltest.Timeout})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE EVENT d.frequent ON SCHEDULE EVERY 1 SECOND DO DO 1")
	sqltest.Exec(t, s, "CREATE EVENT d.nightly ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 HOUR DO DO 1")
	e := &Scheduler{
		Events: s.Events, Logger: slog.New(slog.DiscardHandler),
		Journal: journal.New(memlog.New(t), journal.Base{Executed: &gtid.Set{}}, slog.New(slog.DiscardHandler)),
		Allowed: func() (bool, <-chan struct{}) { return true, nil },
		Disabled: func(context.Context) (func(string, string) bool, error) {
			return func(string, string) bool { return false }, nil
		},
	}
	e.Start(nil)
	defer e.Stop()
	ctx := sqltest.Context(t)
	runs := func() bool { return sqltest.Scan[string](t, s, "SELECT @@event_scheduler") == "ON" }
	testenv.Eventually(t, "the scheduler runs", runs)

	e.Postpone(ctx, 10*time.Minute)
	if runs() || sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM information_schema.events WHERE last_executed >= NOW()") > 0 {
		t.Error("the next master could repeat a run")
	}
	e.Postpone(ctx, time.Hour)
	testenv.Eventually(t, "the scheduler runs for the nightly event", runs)
	e.Postpone(ctx, 200*time.Millisecond)
	testenv.Eventually(t, "the pause has ended", runs)
}
