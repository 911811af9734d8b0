package sqladmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestLongOperationsAreFoundWhileInnoDBTrxIsPolled(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	pollTransactions(t, s)
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = table.Exec(ctx, conn, "BEGIN",
		"INSERT INTO d.t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99) SELECT a.i * 100 + b.i FROM n a, n b")
	if err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, s, "SET GLOBAL event_scheduler = ON")
	_, err = db.ExecContext(ctx, "CREATE EVENT d.blocked ON SCHEDULE AT NOW() DO DELETE FROM d.t")
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the write and the event are listed", func() bool {
		list, err := s.Sessions.LongOperations(ctx)
		if err = cmp.Or(err, conn.PingContext(ctx)); err != nil {
			t.Fatal(err)
		}
		return len(list) == 2 && slices.ContainsFunc(list, func(o LongOperation) bool { return o.Origin == OfClient && o.Rows == 10_000 }) &&
			slices.ContainsFunc(list, func(o LongOperation) bool { return o.Origin == OfEvent && o.Blocked })
	})
}

func TestSchedulesSayWhenEventsAreDue(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for schedule, period := range map[string]time.Duration{
		"AT":                                0,
		"EVERY 2 WEEK STARTS":               14 * 24 * time.Hour,
		"EVERY '1:30' HOUR_MINUTE STARTS":   90 * time.Minute,
		"EVERY '1 0:0:5' DAY_SECOND STARTS": 24*time.Hour + 5*time.Second,
		"EVERY 1 MONTH STARTS":              24 * time.Hour,
	} {
		next := "NOW() + INTERVAL 10 MINUTE"
		if period > 0 {
			next += fmt.Sprintf(" - INTERVAL %d SECOND", int(period.Seconds()))
		}
		create := "CREATE EVENT d.e ON SCHEDULE " + schedule + " " + next + " DO DO 1"
		if err := table.Exec(ctx, conn, "SET time_zone = '+05:30'", "DROP EVENT IF EXISTS d.e", create); err != nil {
			t.Fatal(err)
		}
		got, err := (&Events{s.Sessions.Client}).Schedules(ctx)
		if err != nil || len(got) != 1 || got[0].Period != period || got[0].IsDue(time.Minute) || !got[0].IsDue(10*time.Minute) {
			t.Errorf("%s: %+v, %v", schedule, got, err)
		}
	}
}

// pollTransactions reads INNODB_TRX until the test ends, so often that the server does not refresh it.
func pollTransactions(t *testing.T, s *Server) {
	t.Helper()
	ctx, cancel := context.WithCancel(sqltest.Context(t))
	poll := func() { _, _ = s.Sessions.IDs(ctx, "SELECT SLEEP(0.01) + COUNT(*) FROM information_schema.innodb_trx") }
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	t.Cleanup(cancel)
	poll()
	polling.Go(func() {
		for ctx.Err() == nil {
			poll()
		}
	})
}
