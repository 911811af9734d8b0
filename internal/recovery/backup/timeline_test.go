package backup

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

func TestClusterRevertedToEarlierStateBeginsNewTimeline(t *testing.T) {
	original := &fakeLog{first: 1, end: 7, size: 10}
	for name, reverted := range map[string]*fakeLog{"shorter": {first: 1, end: 5, size: 10}, "different": {first: 1, end: 9, size: 11}} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target := backedUp(t, dir)
			store, before := open(t, target), time.Now()
			choose := func(m archive.RecoveryTarget) string {
				all, err := archive.Timelines(t.Context(), store, "C")
				if err != nil || len(all) != 2 {
					t.Fatalf("%s: timelines %v, %v", name, all, err)
				}
				chosen, err := archive.ChooseTimeline(t.Context(), store, all, m)
				if err != nil {
					return err.Error()
				}
				return chosen.ID()
			}
			for range 2 { // run the sender twice: after a restart, it must keep using the new timeline
				b, stop := runSender(t, dir, target, reverted, false)
				if st := b.Status(); st.Timeline == nil || st.Timeline.ID != "C.2" || !st.At.IsZero() || !strings.Contains(reasons(b), "no full backup") {
					t.Errorf("%s: status %+v, problems %q", name, st, reasons(b))
				}
				stop()
			}
			for timeline, log := range map[string]*fakeLog{"C": original, "C.2": reverted} {
				if err := checkArchivedLog(t.Context(), archive.Of(store, timeline), log); err != nil {
					t.Errorf("%s: timeline %s: %v", name, timeline, err)
				}
			}
			if latest, earlier := choose(archive.RecoveryTarget{}), choose(archive.RecoveryTarget{At: before}); latest != "C.2" || earlier != "C.1" {
				t.Errorf("%s: the latest point is in %s, an earlier one in %s", name, latest, earlier)
			}
			b, stop := runSender(t, dir, target, &fakeLog{first: 1, end: 8, size: 10}, false)
			defer stop()
			if (name == "different") != strings.Contains(reasons(b), "must specify --cluster C.1") {
				t.Errorf("%s: the problems are %q", name, reasons(b))
			}
			if got := choose(archive.RecoveryTarget{}); name == "different" && !strings.Contains(got, "still written") {
				t.Errorf("both timelines are written, and the latest point is in %s", got)
			}
		})
	}
}

func TestRecordedArchiveProgressIsKeptWhileThereIsNoMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		target := backedUp(t, dir)
		stored := archive.Of(open(t, target), "C")
		before, _ := stored.Progress(t.Context())
		b := newSender(dir, target, &fakeLog{first: 1, end: 7, size: 10}, false)
		b.o.Chosen = func() (paxos.Instance, time.Time, bool) { return 0, time.Time{}, false }
		run(t, b)()
		if after, err := stored.Progress(t.Context()); err != nil || before.At.IsZero() || after != before {
			t.Errorf("%+v became %+v, %v", before, after, err)
		}
	})
}

// The sender finds the archive intact when it starts. Later, a copy of the cluster writes a
// different history there, and the sender must move to a new timeline.
func TestNewTimelineBeginsIfAnotherClusterWritesToArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := t.TempDir()
		b, stop := runSender(t, t.TempDir(), target, &fakeLog{first: 1, end: 7, size: 10}, false)
		defer stop()
		other, err := archive.AnchorAt(&fakeLog{first: 1, end: 7, size: 11}, 7)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := archive.Of(open(t, target), "C").PutCurrent(t.Context(), archive.Progress{End: 7, Anchor: other}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		stored, err := archive.Of(open(t, target), "C").Anchor(t.Context())
		if st := b.Status(); err != nil || stored != other || st.Timeline == nil || st.Through != 7 {
			t.Errorf("status %+v, anchor %v, %v", st, stored, err)
		}
	})
}
