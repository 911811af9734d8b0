package journal

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// describe formats the parts of a journal's state that do not depend on the positions of its
// checkpoints.
func describe(j *Journal) string {
	return fmt.Sprint(j.next, j.classifier.epoch, j.executed, j.empty, string(j.members), j.open, string(j.settings.Encode()), string(j.disabled.Encode()),
		j.Binlog(), string(j.files.Encode()), j.AppliedBefore(j.classifier.epoch.Number, j.executed))
}

// followDensely builds a journal from a log, and forces a checkpoint and a snapshot at every log
// position that allows them. It returns the journal and all snapshots.
func followDensely(t *testing.T, l *memlog.Log) (j *Journal, all []*Snapshot) {
	j = New(l, Base{}, quiet())
	j.Snapshots.every = 1
	for i := paxos.Instance(1); i <= l.Chosen(); i++ {
		j.index.due = true
		if err := j.step(i); err != nil {
			t.Fatal(err)
		}
		if s := j.Snapshots.ToStore(); s != nil {
			all = append(all, s)
		}
	}
	return j, all
}

// For any base and snapshot, a journal that resumes from the snapshot reaches the same state as a
// journal that reads the whole log from the base.
func TestResumingFromSnapshotMatchesFullReplay(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	var steps []xaStep
	for range 600 {
		steps = append(steps, xaStep{[]string{"prepare", "commit", "commit", "rollback", "rows"}[rng.IntN(5)], fmt.Sprintf("X'0%d',X'',1", rng.IntN(3))})
	}
	for _, l := range []*memlog.Log{failoverLog(t), xaLog(t, steps)} {
		whole, snapshots := followDensely(t, l)
		for range 100 {
			s, at := snapshots[rng.IntN(len(snapshots))], whole.index.list[rng.IntN(len(whole.index.list))]
			if at.undecided != 0 { // the log is never trimmed while an XA transaction is undecided
				continue
			}
			replayed, resumed := New(l, at.base(), quiet()), FromSnapshot(l, at.base(), s, quiet())
			if resumed.next != max(s.Next(), at.next) {
				t.Fatalf("base %d, snapshot %d: continues at %d", at.next, s.Next(), resumed.next)
			}
			for _, j := range []*Journal{replayed, resumed} {
				if err := j.Advance(t.Context()); err != nil {
					t.Fatal(err)
				}
				j.Forget(at.next)
			}
			if got, want := describe(resumed), describe(replayed); got != want || len(s.Checkpoints) > 2*snapshotCheckpoints+2 {
				t.Fatalf("base %d, snapshot %d with %d checkpoints:\n got %s\nwant %s", at.next, s.Next(), len(s.Checkpoints), got, want)
			}
			requireCheckpointsOf(t, whole, resumed)
		}
	}
}

func requireCheckpointsOf(t *testing.T, whole, resumed *Journal) {
	t.Helper()
	text := func(c checkpoint) string {
		return fmt.Sprint(c.executed, c.classifier.epoch, c.undecided, c.files.Position())
	}
	want := map[paxos.Instance]string{}
	for _, c := range whole.index.list {
		want[c.next] = text(c)
	}
	for _, c := range resumed.index.list {
		if text(c) != want[c.next] {
			t.Fatalf("checkpoint %d is %s, want %s", c.next, text(c), want[c.next])
		}
	}
}

func TestSnapshotAheadOfTheLogIsIgnored(t *testing.T) {
	_, snapshots := followDensely(t, failoverLog(t))
	if FromSnapshot(memlog.New(t), Base{}, snapshots[len(snapshots)-1], quiet()).Through() != 0 {
		t.Error("the journal is ahead of its log")
	}
}
