package journal

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// xaEvents returns the events of a test transaction. The second argument selects the kind of
// transaction: "prepare", "one phase", "commit", "rollback" or "rows".
func xaEvents(gno int64, what, id string) []byte {
	now := time.Unix(1, 0)
	var b []byte
	switch what {
	case "commit":
		b = queryevent.Append(b, "XA COMMIT "+id, 1, now, 0)
	case "rollback":
		b = queryevent.Append(b, "XA ROLLBACK "+id, 1, now, 0)
	case "rows":
		b = queryevent.Append(b, "BEGIN", 1, now, 0)
		b = binlog.AppendEvent(b, binlog.Header{Type: binlog.XID}, make([]byte, 8), 0)
	default:
		body := []byte{0}
		if what == "one phase" {
			body[0] = 1
		}
		b = queryevent.Append(b, "XA START "+id, 1, now, 0)
		b = queryevent.Append(b, "XA END "+id, 1, now, 0)
		b = binlog.AppendEvent(b, binlog.Header{Type: binlog.XAPrepare}, binary.LittleEndian.AppendUint32(body, 1), 0)
	}
	tx := binlog.Transaction{GTID: memlog.GTID(gno), LastCommitted: gno - 1, SequenceNumber: gno}
	tx.Length = uint64(len(binlog.AppendGTID(nil, tx, 1, now, 0)) + len(b))
	return append(binlog.AppendGTID(nil, tx, 1, now, 0), b...)
}

type xaStep struct{ what, id string }

// xaLog returns a log with one transaction per step, numbered from 1. Every second transaction is
// split into two chunks.
func xaLog(t *testing.T, steps []xaStep) *memlog.Log {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for n, s := range steps {
		events := xaEvents(int64(n+1), s.what, s.id)
		txn := entry.Txn{GTID: memlog.GTID(int64(n + 1)), Size: uint64(len(events))}
		v := entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{txn}, Events: events}
		if n%2 == 0 {
			l.Add(&v)
			continue
		}
		v.Kind = entry.Chunk
		half := len(events) / 2
		v.Events = events[:half]
		l.Add(&v)
		v.Offset = uint64(half)
		v.Last = true
		v.Events = events[half:]
		l.Add(&v)
	}
	return l
}

func TestXATransactionsMissingFromReplicaAreFound(t *testing.T) {
	steps := []xaStep{
		{"prepare", "X'61',X'',1"},   // 1
		{"prepare", "X'62',X'',1"},   // 2
		{"rows", ""},                 // 3
		{"commit", "X'61',X'',1"},    // 4
		{"prepare", "X'61',X'',1"},   // 5: reuses the XID of transaction 1
		{"one phase", "X'63',X'',1"}, // 6
		{"prepare", "X'64',X'',1"},   // 7
		{"rollback", "X'64',X'',1"},  // 8
		{"rows", ""},                 // 9
		{"rollback", "X'62',X'',1"},  // 10
		{"commit", "X'61',X'',1"},    // 11
		{"prepare", "X'65',X'',1"},   // 12
	}
	l := xaLog(t, steps)
	j := New(l, Base{}, quiet())
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ have, want []int64 }{
		{[]int64{3, 4, 6, 8, 9}, []int64{2, 5}},       // a replica killed after 9
		{[]int64{3, 4, 6, 8, 9, 10}, []int64{5}},      // a replica killed after 10
		{[]int64{3, 4, 6, 8, 9, 10, 11}, nil},         // a replica killed after 11; transaction 12 is not in a gap
		{[]int64{3}, []int64{1, 2}},                   // a replica killed after 3
		{[]int64{1, 2, 3, 4, 5, 6, 7, 8, 9, 12}, nil}, // a master: nothing prepared is missing
		{nil, nil},
	} {
		set := func(list []int64) *gtid.Set {
			s := &gtid.Set{}
			for _, n := range list {
				s.Add(memlog.GTID(n))
			}
			return s
		}
		at, forgotten, ordered, err := j.start(set(c.have))
		if err != nil || !forgotten.Empty() {
			t.Fatalf("%v: forgotten %v, %v", c.have, forgotten, err)
		}
		got, err := findUndecided(l, at, set(c.have), ordered, &gtid.Set{})
		if err != nil || !got.Equal(set(c.want)) {
			t.Errorf("with %v undecided %v (%v), want %v", c.have, got, err, set(c.want))
		}
	}
	if at, want := j.undecided(), l.Chosen()-1; at != want { // the last transaction has two chunks, so it starts one instance before the end
		t.Errorf("the first undecided one begins at %d, want %d", at, want)
	}
	if got, want := j.TrimmableThrough(j.Executed()), l.Chosen()-2; got != want {
		t.Errorf("held through %d, want %d", got, want)
	}
}

// The log must keep an XA PREPARE until the server has executed the matching XA COMMIT or XA
// ROLLBACK. It is not enough that the XA COMMIT is in the log, because the server may lag.
func TestPreparedXATransactionsAreRetainedInLog(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	n := int64(0)
	add := func(what, id string) paxos.Instance {
		n++
		events := xaEvents(n, what, id)
		if what == "rows" {
			events = append(events, make([]byte, checkpointBytes)...)
		}
		return l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Events: events,
			Txns: []entry.Txn{{GTID: memlog.GTID(n), Size: uint64(len(events))}}})
	}
	add("rows", "")
	prepare := add("prepare", "X'61',X'',1")
	add("rows", "")
	behind := n
	add("rows", "")
	add("commit", "X'61',X'',1")
	last := add("rows", "")
	j := New(l, Base{}, quiet())
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	set := &gtid.Set{}
	set.AddInterval(memlog.GTID(1).Source, gtid.Interval{First: 1, Last: behind})
	if got := j.TrimmableThrough(set); got != prepare-1 {
		t.Errorf("a server that lacks the decision holds %d, want %d", got, prepare-1)
	}
	if got := j.TrimmableThrough(j.Executed()); got != last {
		t.Errorf("a server with all holds %d, want %d", got, last)
	}
	if b, err := j.Locate(set); err != nil || b.Next > prepare {
		t.Errorf("a server that lacks the decision resumes at %d (%v), want at most %d", b.Next, err, prepare)
	}
	if !slices.ContainsFunc(j.index.list, func(c checkpoint) bool { return c.undecided == prepare }) {
		t.Error("no checkpoint knows what is undecided")
	}
}
