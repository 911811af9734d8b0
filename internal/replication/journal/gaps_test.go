package journal

import (
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// A replica has an errant GTID, and an empty transaction with that GTID is later added to the log.
// The replica then has a GTID from the end of the log. The journal must not conclude that the
// replica has also executed the earlier, trimmed part of the log.
func TestErrantTransactionDoesNotAdvanceReplicaPosition(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for gno := int64(1); gno <= 50; gno++ {
		l.Add(memlog.Transactions(1, 1<<20, gno))
	}
	empty := queryevent.EmptyTransaction(memlog.GTID(60), 1, time.Unix(1, 0), 0)
	l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: memlog.GTID(60), Size: uint64(len(empty))}}, Events: empty})
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	l.Trim(30)
	var trimmed *TrimmedError
	if _, _, _, err := j.start(memlog.Set(t, memlog.GTID(1).UUID.String()+":1-3:60")); !errors.As(err, &trimmed) {
		t.Errorf("want a TrimmedError, got: %v", err)
	}
}
