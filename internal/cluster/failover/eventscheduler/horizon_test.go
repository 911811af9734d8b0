package eventscheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

func at(seconds int64) time.Time { return time.Unix(seconds, 0) }

func TestHorizonFollowsFromLog(t *testing.T) {
	stop := &Stop{Server: "a", Horizon: sqladmin.Horizon{Through: at(10), Pending: [][2]string{{"d", "e"}}}}
	for _, c := range []struct {
		name string
		stop *Stop
		last commit
		want sqladmin.Horizon
	}{
		{"a master was killed", nil, commit{"a", at(20)}, sqladmin.Horizon{Through: at(20)}},
		{"its clock was ahead", nil, commit{"a", at(40)}, sqladmin.Horizon{Through: at(40)}},
		{"the log is trimmed", nil, commit{}, sqladmin.Horizon{Through: at(30)}},
		{"a master has handed over", stop, commit{}, stop.Horizon},
		{"it has committed during a pause", stop, commit{"a", at(20)}, stop.Horizon},
		{"another server has committed since", stop, commit{"b", at(20)}, sqladmin.Horizon{Through: at(20)}},
	} {
		if diff := cmp.Diff(c.want, horizonOf(c.stop, c.last, at(30))); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}

func TestStopNamesEventsThatHaveNotStarted(t *testing.T) {
	event := func(name, status string, due int64) sqladmin.Event {
		return sqladmin.Event{Schema: "d", Name: name, Status: status, Timing: sqladmin.Timing{Once: true, Now: at(30), Last: at(due)}}
	}
	got := horizonAtStop(sqladmin.Horizon{Through: at(10)}, []sqladmin.Event{
		event("started", "DISABLED", 30), event("late", "ENABLED", 30), event("future", "ENABLED", 31),
		event("not enabled yet", "REPLICA_SIDE_DISABLED", 20), event("of an earlier master", "REPLICA_SIDE_DISABLED", 10),
	})
	want := sqladmin.Horizon{Through: at(30), Pending: [][2]string{{"d", "late"}, {"d", "not enabled yet"}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// The oracle for the last due time is the server's own date arithmetic.
func TestLastDueTimeAndClockOfServer(t *testing.T) {
	s := managed.Start(t, mysqld.Config{ServerID: 7, MaxConnections: 50, StartTimeout: sqltest.Timeout})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	want := map[string]int64{}
	units := []string{"SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR",
		"YEAR_MONTH", "DAY_HOUR", "HOUR_MINUTE", "MINUTE_SECOND", "DAY_MINUTE", "HOUR_SECOND", "DAY_SECOND"}
	for i := range 4 * len(units) {
		unit, n := i%len(units), 1+random.IntN(3)
		interval := func(times int) string {
			parts := 1 + unit/8 + unit/12 + unit/14
			return fmt.Sprintf("'%s' %s", fmt.Sprintf("%[1]d:%[1]d:%[1]d:%[1]d", n*times)[:parts*(len(fmt.Sprint(n*times))+1)-1], units[unit])
		}
		starts := fmt.Sprintf("TIMESTAMP '2020-01-%d 23:00:00'", 28+random.IntN(4))
		runs := 1 + random.IntN(3)
		last := starts + " + INTERVAL " + interval(runs)
		ends := []string{last, starts + " + INTERVAL " + interval(runs+1) + " - INTERVAL 1 SECOND"}[random.IntN(2)]
		name := fmt.Sprint("e", i)
		want[name] = sqltest.Scan[int64](t, s, "SELECT FLOOR(UNIX_TIMESTAMP("+last+"))")
		sqltest.Exec(t, s, "CREATE EVENT d."+name+" ON SCHEDULE EVERY "+interval(1)+" STARTS "+starts+" ENDS "+ends+" ON COMPLETION PRESERVE DO DO 1")
	}
	ctx := sqltest.Context(t)
	events, err := s.Events.List(ctx)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, e := range events {
		got[e.Name] = e.Last.Unix()
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}

	// The clock of the earlier master was ahead, so the scheduler must not start before the horizon.
	sqltest.Exec(t, s, "DROP DATABASE d")
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE EVENT d.tick ON SCHEDULE EVERY 1 SECOND DO DO 1")
	takeover := sqladmin.Takeover{Disabled: func(string, string) bool { return false }}
	takeover.Through = time.Now().Add(time.Second)
	if err := s.Events.Enable(ctx, takeover); err != nil {
		t.Fatal(err)
	}
	if now := time.Now(); now.Unix() <= takeover.Through.Unix() {
		t.Errorf("the scheduler has started at %v, but the horizon is %v", now, takeover.Through)
	}
}
