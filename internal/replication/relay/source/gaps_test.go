package source

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// statement returns the events of a transaction that consists of one statement.
func statement(gno int64, sql string) []byte {
	query := queryevent.Append(nil, sql, 1, time.Unix(1, 0), 0)
	tx := binlog.Transaction{GTID: memlog.GTID(gno), LastCommitted: gno - 1, SequenceNumber: gno}
	tx.Length = uint64(len(binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), 0)) + len(query))
	return append(binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), 0), query...)
}

// In this test, a server has crashed. It has lost the GTID of a no-op DROP TABLE IF EXISTS, but
// kept the GTID of the following CREATE TABLE. The server must not execute the DROP again.
// Transactions after the server's last GTID must be sent unchanged.
func TestStatementsInGTIDGapAreNotReexecuted(t *testing.T) {
	l := memlog.New(t)
	s := newTestSource(l, Options{})
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	sqls := []string{"", "CREATE DATABASE d", "DROP TABLE IF EXISTS d.t", "CREATE TABLE d.t (a INT)", "DROP TABLE IF EXISTS d.u"}
	v := entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1}
	for gno := int64(1); gno < int64(len(sqls)); gno++ {
		events := statement(gno, sqls[gno])
		v.Txns = append(v.Txns, entry.Txn{GTID: memlog.GTID(gno), Size: uint64(len(events))})
		v.Events = append(v.Events, events...)
	}
	l.Add(&v)
	have := &gtid.Set{}
	have.Add(memlog.GTID(1))
	have.Add(memlog.GTID(3))
	w := dialReplica(t, s)
	if err := w.Send(relay.AppendDumpRequest(nil, 5, have)); err != nil {
		t.Fatal(err)
	}
	nextEvent(t, w) // rotate
	nextEvent(t, w) // format description
	for _, want := range []struct {
		gno int64
		sql []string
	}{{2, []string{"BEGIN", "COMMIT"}}, {4, []string{"DROP TABLE IF EXISTS d.u"}}} {
		event := nextEvent(t, w)
		tx, err := binlog.ParseGTID(event)
		if err != nil || tx.GTID != memlog.GTID(want.gno) || tx.SequenceNumber != want.gno {
			t.Fatalf("transaction %v (%v), want %v", tx, err, memlog.GTID(want.gno))
		}
		size := len(event)
		for _, sql := range want.sql {
			event := nextEvent(t, w)
			size += len(event)
			if got, ok := queryevent.SQL(event); !ok || got != sql {
				t.Errorf("%v: statement %q, want %q", tx.GTID, got, sql)
			}
		}
		if tx.Length != uint64(size) {
			t.Errorf("%v: length %d, want %d", tx.GTID, tx.Length, size)
		}
	}
}

// If a replica lacks a transaction that changed rows but has later transactions, the source must
// never send the missing one. Its row changes would overwrite newer values.
func TestRowChangesInGTIDGapAreNeverSent(t *testing.T) {
	l := memlog.New(t)
	var refused error
	s := newTestSource(l, Options{OnRefuse: func(err error) { refused = err }})
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	f := &history{}
	for _, size := range []int{50, 50, 3000, 50} {
		f.txn(size)
	}
	for _, v := range f.values(1000) {
		l.Add(&v)
	}
	if err := s.journal.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	for mask := range 16 {
		have := &gtid.Set{}
		for g := range s.journal.Executed().All() {
			if mask&(1<<(g.GNO-1)) != 0 {
				have.Add(g)
			}
		}
		if err, prefix := s.CheckOrder(t.Context(), have), mask&(mask+1) == 0; (prefix && err != nil) || (!prefix && !errors.Is(err, ErrSkipped)) {
			t.Errorf("a replica with %v: %v", have, err)
		}
		if mask == 0b1101 {
			w := dialReplica(t, s)
			if err := w.Do(relay.AppendDumpRequest(nil, 5, have)); err == nil || !strings.Contains(err.Error(), "has skipped") ||
				!errors.Is(refused, ErrSkipped) {
				t.Errorf("a replica with %v gets %v, and the node is told %v", have, err, refused)
			}
			getsEmptyTransaction(t, newTestSource(l, Options{OmitSkipped: func() bool { return true }}), have)
		}
	}
}

// getsEmptyTransaction checks that a replica is sent an empty transaction in place of its first
// missing transaction.
func getsEmptyTransaction(t *testing.T, s *Source, have *gtid.Set) {
	t.Helper()
	w := dialReplica(t, s)
	if err := w.Send(relay.AppendDumpRequest(nil, 5, have)); err != nil {
		t.Fatal(err)
	}
	for range 3 { // rotate, format description, GTID
		nextEvent(t, w)
	}
	for _, want := range []string{"BEGIN", "COMMIT"} {
		if got, _ := queryevent.SQL(nextEvent(t, w)); got != want {
			t.Errorf("statement %q, want %q", got, want)
		}
	}
}
