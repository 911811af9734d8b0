package source

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// A replica that runs FLUSH STATUS creates an errant GTID, which later enters the log as an empty
// transaction. Having that GTID does not prove that the replica has executed the earlier log. In
// this test, transaction 5 is such an empty transaction, and the replica lacks the statements 3 and
// 4. The source must send both, or they would be lost silently.
func TestEarlierStatementsAreSentDespiteErrantTransaction(t *testing.T) {
	l := memlog.New(t)
	s := newTestSource(l, Options{Errant: func(_ context.Context, extra *gtid.Set) (*gtid.Set, error) {
		known := &gtid.Set{}
		known.Add(memlog.GTID(9)) // not in the log yet
		extra.Subtract(known)
		if !extra.Empty() {
			return &gtid.Set{}, nil
		}
		return known, nil
	}})
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for gno := int64(1); gno <= 5; gno++ {
		events := statement(gno, "CREATE DATABASE d")
		if gno == 5 {
			events = queryevent.EmptyTransaction(memlog.GTID(gno), 1, time.Unix(1, 0), 0)
		}
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: memlog.GTID(gno), Size: uint64(len(events))}}, Events: events})
	}
	have := memlog.Set(t, memlog.GTID(1).UUID.String()+":1-2:5:9")
	w := dialReplica(t, s)
	if err := w.Send(relay.AppendDumpRequest(nil, 5, have)); err != nil {
		t.Fatal(err)
	}
	nextEvent(t, w) // rotate
	nextEvent(t, w) // format description
	for _, want := range []int64{3, 4} {
		if tx, err := binlog.ParseGTID(nextEvent(t, w)); err != nil || tx.GTID != memlog.GTID(want) {
			t.Fatalf("transaction %v (%v), want %d", tx, err, want)
		}
		if sql, _ := queryevent.SQL(nextEvent(t, w)); sql != "CREATE DATABASE d" {
			t.Errorf("transaction %d is %q", want, sql)
		}
	}
	// An errant transaction that is not known to be harmless is still rejected.
	var diverged *DivergenceError
	if _, err := s.admit(t.Context(), memlog.Set(t, memlog.GTID(1).UUID.String()+":1-2:8")); !errors.As(err, &diverged) {
		t.Errorf("a replica that has diverged is served: %v", err)
	}
}
