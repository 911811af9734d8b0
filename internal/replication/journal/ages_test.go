package journal

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

func hour(n int64) time.Time { return time.Unix(1_800_000_000+3600*n, 0) }

// hourly returns a log in which transaction n is at instance n+1 and commits at hour n. Each
// transaction is large enough to be followed by a checkpoint.
func hourly(t *testing.T, txns int64) (*memlog.Log, *Journal) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for n := int64(1); n <= txns; n++ {
		b := binlog.AppendGTID(nil, binlog.Transaction{GTID: memlog.GTID(n)}, 1, hour(n), 0)
		b = append(b, make([]byte, checkpointBytes)...)
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Events: b, Txns: []entry.Txn{{GTID: memlog.GTID(n), Size: uint64(len(b))}}})
	}
	j := New(l, Base{}, quiet())
	if err := j.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	return l, j
}

func TestTrimmingKeepsCommitsWithinRetentionPeriod(t *testing.T) {
	l, j := hourly(t, 5)
	ages := NewAges(j)
	for n, want := range map[int64]paxos.Instance{0: 0, 1: 0, 2: 3, 4: 5, 9: 6} {
		through, err := ages.Before(hour(n).Add(time.Minute))
		if base, _ := j.TrimPoint(through, 0); err != nil || base.Next != want {
			t.Errorf("hour %d: cut at %d, %v, want %d", n, base.Next, err, want)
		}
	}
	for _, n := range []int64{1, 3} {
		if at, err := ages.Oldest(); err != nil || !at.Equal(hour(n)) {
			t.Errorf("the oldest commit is of %v, %v, want hour %d", at, err, n)
		}
		l.Trim(4)
	}
}

func TestLastCommitFindsNewestMatchingTransaction(t *testing.T) {
	_, j := hourly(t, 4)
	for after, want := range map[paxos.Instance]int64{0: 2, 2: 2, 3: 0} {
		g, at, err := LastCommit(t.Context(), j, after, func(g gtid.GTID) bool { return g.GNO <= 2 })
		if err != nil || g.GNO != want || (want != 0 && !at.Equal(hour(want))) {
			t.Errorf("after instance %d: got %v of %v, %v", after, g, at, err)
		}
	}
}
