package archive

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/paxos"
)

// restorable is the naive model: it reports whether some full backup and the log after it can
// restore a point in time.
func restorable(copies []FullBackup, spans []Span, at time.Time, through paxos.Instance) bool {
	for _, c := range copies {
		list, _ := Chain(spans, c.Next)
		last := c.Next - 1
		if len(list) > 0 {
			last = list[len(list)-1].Last
		}
		if !c.Newest.After(at) && last >= c.Through && last >= through {
			return true
		}
	}
	return false
}

// Sweep deletes nothing that is needed to restore a point in time within the retention period.
func TestRetentionPeriodStaysRestorableAfterPruning(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		mem := newMemStore()
		a, ctx := Of(mem, "C"), t.Context()
		at := func(i paxos.Instance) time.Time { return startTime.Add(time.Duration(i) * time.Minute) } // the commit time of instance i
		const last = 60
		for first := paxos.Instance(1); first <= last; {
			end := min(last, first+paxos.Instance(rapid.IntRange(0, 9).Draw(t, "more")))
			if rapid.IntRange(0, 9).Draw(t, "there") > 0 { // one object in ten is omitted, which leaves a gap
				var entries []paxos.Entry
				for i := first; i <= end; i++ {
					entries = append(entries, paxos.Entry{Instance: i, Kind: paxos.Membership})
				}
				if _, err := a.PutLog(ctx, entries, at(end), Recipients{}); err != nil {
					t.Fatal(err)
				}
			}
			first = end + 1
		}
		for range rapid.IntRange(0, 5).Draw(t, "copies") {
			through := paxos.Instance(rapid.IntRange(1, last).Draw(t, "through"))
			c := FullBackup{
				Through: through, Next: through + 1 - paxos.Instance(rapid.IntRange(0, int(min(through-1, 15))).Draw(t, "began")), Newest: at(through),
			}
			if _, err := a.PutFullBackup(ctx, c, Manifest{}, Recipients{}, func(w io.Writer) error { _, err := w.Write([]byte("x")); return err }); err != nil {
				t.Fatal(err)
			}
		}
		copies, spans := listing(t, a)
		horizon := at(paxos.Instance(rapid.IntRange(0, last).Draw(t, "horizon")))
		if err := a.Sweep(ctx, Retention{Horizon: horizon}, startTime); err != nil {
			t.Fatal(err)
		}
		left, leftSpans := listing(t, a)
		if len(left) > 1 && restorable(left[1:], leftSpans, horizon, 0) {
			t.Fatalf("an expired backup is left: %v", left)
		}
		for i := paxos.Instance(0); i <= last; i++ {
			if at(i).Before(horizon) {
				continue
			}
			if restorable(copies, spans, at(i), i) && !restorable(left, leftSpans, at(i), i) {
				t.Fatalf("instance %d is no longer restorable; the horizon is %v", i, horizon)
			}
		}
		for _, c := range left {
			if r, err := a.Data(ctx, c, Manifest{Parts: 1}, Keys{}); err != nil {
				t.Fatalf("data of a retained backup: %v", err)
			} else if b, err := io.ReadAll(r); err != nil || !bytes.Equal(b, []byte("x")) {
				t.Fatalf("data of a retained backup: %q, %v", b, err)
			}
		}
	})
}

func listing(t *rapid.T, a *Archive) ([]FullBackup, []Span) {
	v := inventory(t, a)
	return v.FullBackups, logObjects(t, a)
}

// Sweep eventually deletes the parts of an interrupted backup, but not those of an upload in
// progress.
func TestPruningDeletesPartsOfAbandonedBackups(t *testing.T) {
	mem := newMemStore()
	mem.now = startTime
	a := Of(mem, "C")
	if err := mem.Put(t.Context(), "C/"+partName("some-copy.0", 1), []byte("x")); err != nil {
		t.Fatal(err)
	}
	for n, after := range []time.Duration{time.Hour, abandonedAfter + time.Hour} {
		if err := a.Sweep(t.Context(), Retention{Horizon: startTime}, startTime.Add(after)); err != nil {
			t.Fatal(err)
		}
		if want := 1 - n; len(mem.objects) != want {
			t.Errorf("after %v %d objects are left, want %d", after, len(mem.objects), want)
		}
	}
}

// Three daily backups are made, and one clock stamps the last of them wrongly.
func TestBackupWithWrongTimeDoesNotDisplaceOthers(t *testing.T) {
	const day = 24 * time.Hour
	now := startTime.Add(2 * day)
	for name, c := range map[string]struct {
		master, store time.Duration // errors of the clocks
		r             Retention
		deleted       int
	}{
		"right clocks":     {0, 0, Retention{Horizon: now.Add(-day)}, 1},
		"master is behind": {-30 * day, 0, Retention{Horizon: now.Add(-7 * day)}, 0},
		"store is behind":  {0, -30 * day, Retention{Horizon: now.Add(-7 * day)}, 0},
		"master is ahead":  {30 * day, 0, Retention{Horizon: now.Add(-day), Daily: 2}, 0},
	} {
		mem, ctx := newMemStore(), t.Context()
		a := Of(mem, "C")
		for i := paxos.Instance(1); i <= 3; i++ {
			mem.now = startTime.Add(time.Duration(i-1) * day)
			committed := mem.now
			if i == 3 {
				committed, mem.now = committed.Add(c.master), mem.now.Add(c.store)
			}
			_, err1 := a.PutLog(ctx, []paxos.Entry{{Instance: i, Kind: paxos.Noop}}, committed, Recipients{})
			_, err2 := a.PutFullBackup(ctx, FullBackup{Next: i, Through: i, Newest: committed}, Manifest{}, Recipients{}, func(io.Writer) error { return nil })
			if err := errors.Join(err1, err2); err != nil {
				t.Fatal(err)
			}
		}
		reported := 0
		c.r.Deleted = func(FullBackup) { reported++ }
		if err := a.Sweep(ctx, c.r, now); err != nil {
			t.Fatal(err)
		}
		if deleted := 3 - len(inventory(t, a).FullBackups); deleted != c.deleted || reported != deleted {
			t.Errorf("%s: %d backups deleted, %d reported", name, deleted, reported)
		}
	}
}
