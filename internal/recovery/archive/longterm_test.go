package archive

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The test takes a full backup and runs Sweep every day, from 18 December to 27 March.
func TestPruningKeepsDailyWeeklyAndMonthlyBackups(t *testing.T) {
	mem, ctx := newMemStore(), t.Context()
	a := Of(mem, "C")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var r Retention
	for n := range 100 {
		now, last := startTime.AddDate(0, 0, n), paxos.Instance(2*n+2)
		for i, at := range []time.Time{now.Add(-time.Hour), now} {
			_, err := a.PutLog(ctx, []paxos.Entry{{Instance: last - 1 + paxos.Instance(i), Kind: paxos.Noop}}, at, Recipients{})
			check(err)
		}
		_, err := a.PutFullBackup(ctx, FullBackup{Next: last, Through: last, Newest: now}, Manifest{}, Recipients{}, func(io.Writer) error { return nil })
		check(err)
		check(a.PutCurrent(ctx, Progress{Through: last, At: now, End: last}))
		r = Retention{Horizon: now.AddDate(0, 0, -1), Daily: 4, Weekly: 2, Monthly: 3}
		check(a.Sweep(ctx, r, now))
	}
	v := inventory(t, a)
	var dates []string
	for _, c := range v.LongTerm() {
		dates = append(dates, c.Newest.Format("Jan 2"))
		m := RecoveryTarget{At: c.Newest}
		_, err := v.Candidates(m)
		check(err)
		_, err = v.Log(ctx, journal.Base{Next: c.Next}, m, Keys{}).Advance(ctx)
		check(err)
	}
	if want := []string{"Jan 1", "Feb 1", "Mar 1", "Mar 15", "Mar 22", "Mar 24", "Mar 25"}; !slices.Equal(dates, want) {
		t.Errorf("kept %q, want %q", dates, want)
	}
	if len(v.Defects()) > 0 || v.CheckLatest() != nil || len(v.Ranges()) != 1 || len(logObjects(t, a)) != len(dates)+3 {
		t.Errorf("defects %v, latest %v, ranges %v, %d log objects", v.Defects(), v.CheckLatest(), v.Ranges(), len(logObjects(t, a)))
	}
	check(a.DeleteLog(ctx, logObjects(t, a)[0]))
	if defects := inventory(t, a).Defects(); len(defects) != 1 {
		t.Errorf("without the log of a long-term backup, the defects are %v", defects)
	}
	check(a.Sweep(ctx, Retention{Horizon: r.Horizon}, r.Horizon))
	if v = inventory(t, a); len(v.FullBackups) != 2 || len(v.longTerm) > 0 || len(logObjects(t, a)) != 3 || len(v.Defects()) > 0 {
		t.Errorf("without periods: backups %v, markers %v, defects %v", v.FullBackups, v.longTerm, v.Defects())
	}
}
