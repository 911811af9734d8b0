package journal

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// committed returns a log value with one transaction, committed by the given connection.
func committed(epoch uint64, uuid byte, n int64, thread uint32) *entry.Value {
	g := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{uuid}}, GNO: n}
	events := binlog.AppendGTID(nil, binlog.Transaction{GTID: g}, 1, time.Unix(1, 0), 0)
	body := append(binary.LittleEndian.AppendUint32(nil, thread), make([]byte, 9)...)
	events = binlog.AppendEvent(events, binlog.Header{Type: binlog.Query}, append(body, "BEGIN"...), 0)
	return &entry.Value{Kind: entry.Transactions, Epoch: epoch, Node: epoch, Events: events, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}}
}

func epochValue(n uint64) *entry.Value {
	return &entry.Value{Kind: entry.Epoch, Epoch: n, Node: n, ServerUUID: gtid.UUID{byte(n)}}
}

// Commits omits two kinds of transactions. A deposed master's transactions are void if they entered
// the log after the next epoch began. Transactions that originate on another server were not
// committed by any of the master's connections.
func TestCommitListHasOnlyTransactionsOfCurrentMaster(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	l.Add(epochValue(1))
	l.Add(committed(1, 1, 1, 7))
	l.Add(committed(1, 1, 2, 8))
	l.Add(committed(1, 9, 1, 7)) // this transaction originates on a read-only server, not on the master
	l.Add(committed(1, 1, 3, 7))

	short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := EpochEnd(short, j, 2); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("EpochEnd returned for a running epoch: %v", err)
	}
	l.Add(epochValue(2))
	l.Add(committed(1, 1, 4, 7)) // void, because the next epoch has begun
	l.Add(committed(2, 2, 1, 7))
	l.Add(epochValue(3))
	for at, want := range map[paxos.Instance]paxos.Instance{1: 6, 5: 6, 6: 9, 8: 9} {
		if end, err := EpochEnd(t.Context(), j, at); end != want || err != nil {
			t.Errorf("the epoch at %d ended at %d, %v, want %d", at, end, err, want)
		}
	}
	from, list, err := Commits(t.Context(), j, 2, 6)
	if err != nil || from > 3 {
		t.Fatalf("from %d, %v", from, err)
	}
	var got []int64
	for _, c := range list {
		if !c.Known {
			t.Errorf("%v has no connection ID", c)
		}
		if c.Instance > 2 && c.Thread == 7 {
			got = append(got, c.GTID.GNO)
		}
	}
	if !slices.Equal(got, []int64{3}) {
		t.Errorf("connection 7 has committed %v after instance 2, want 3", got)
	}
	var positions []uint64
	err = Between(j, 3, 8, func(position uint64, _ io.Reader) error {
		positions = append(positions, position)
		return nil
	})
	if err != nil || !slices.Equal(positions, []uint64{4, 5, 8}) {
		t.Errorf("the valid transactions after instance 3 are at %v, %v", positions, err)
	}
	l.Trim(5)
	if _, _, err := Commits(t.Context(), j, 2, 6); !errors.Is(err, ErrTrimmed) {
		t.Errorf("a trimmed log: %v", err)
	}
}

func TestOldEpochsAreForgotten(t *testing.T) {
	var e epochs
	for i := range paxos.Instance(maxEpochs + 5) {
		e = e.with(10 * (i + 1))
	}
	if _, known := e.end(11); known || len(e) != maxEpochs {
		t.Errorf("%d epochs are kept, the oldest is known: %v", len(e), known)
	}
	if end, known := e.end(75); !known || end != 80 {
		t.Errorf("the epoch at 75 ended at %d, %v", end, known)
	}
}
