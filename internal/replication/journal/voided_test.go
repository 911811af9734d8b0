package journal

import (
	"errors"
	"maps"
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

// emptiness records whether each transaction is empty.
type emptiness struct{ empty []bool }

func (*emptiness) File(Files) error                               { return nil }
func (*emptiness) Transaction(*entry.Txn, Position) (bool, error) { return true, nil }
func (*emptiness) Committed(*entry.Txn) error                     { return nil }

func (e *emptiness) Events(b []byte) error {
	e.empty = append(e.empty, queryevent.IsEmpty(b))
	return nil
}

// When an import cancels (voids) a transaction, a Reader gets an empty transaction in its place. A
// Reader that has already received the original transaction gets an error.
func TestCanceledTransactionIsReadAsEmptyTransaction(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	var all []gtid.GTID
	for n := range int64(3) {
		g := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: n + 1}
		events := queryevent.Append(binlog.AppendGTID(nil, binlog.Transaction{GTID: g, Length: 200}, 1, time.Unix(1, 0), 0),
			"DROP TABLE t", 1, time.Unix(1, 0), 0)
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}, Events: events})
		all = append(all, g)
	}
	j := New(l, Base{}, quiet())
	read := func(r *Reader) (_ *Reader, empty []bool, err error) {
		t.Helper()
		if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
			t.Fatal(err)
		}
		if r == nil {
			if r, err = j.ReadAfter(&gtid.Set{}); err != nil {
				t.Fatal(err)
			}
		}
		var e emptiness
		err = r.Read(t.Context(), &e)
		return r, e.empty, err
	}
	early, _, err := read(nil)
	if err != nil {
		t.Fatal(err)
	}
	executed := &gtid.Set{}
	executed.Add(all[0])
	if first, found, err := FirstMissing(j, executed); err != nil || !found || first.GTID != all[1] || first.Instance != 3 {
		t.Fatalf("%+v, %v, %v", first, found, err)
	}
	if _, err := MissingFrom(j, executed, all[2]); err == nil {
		t.Error("an earlier transaction would be voided as well")
	}
	void, err := MissingFrom(j, executed, all[1])
	if err != nil {
		t.Fatal(err)
	}
	addChange(t, l, 0, string(VoidKey), void.String())
	if _, _, err := read(early); !errors.Is(err, ErrVoided) {
		t.Errorf("the reader that has received them: %v", err)
	}
	if _, empty, err := read(nil); err != nil || !slices.Equal(empty, []bool{false, true, true}) {
		t.Errorf("a later reader: %v, %v", empty, err)
	}
}

// No server applies a voided transaction, so it must have no effect on what the journal derives
// from the log: the disabled scheduled events, the prepared XA transactions and the dropped
// routines.
func TestCanceledTransactionsHaveNoEffect(t *testing.T) {
	const kept, canceled = "X'61',X'',1", "X'62',X'',1"
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	all := &gtid.Set{}
	add := func(what, text string) paxos.Instance {
		g := memlog.GTID(int64(all.Count()) + 1)
		all.Add(g)
		events := xaEvents(g.GNO, what, text)
		switch what {
		case "statement":
			events = ddl(g, "d", text, statusOf(255, true))
		case "rows": // large enough to be followed by a checkpoint
			events = append(events, make([]byte, checkpointBytes)...)
		}
		return l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Events: events, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}})
	}
	prepare := add("prepare", kept)
	add("statement", "ALTER EVENT a DISABLE")
	add("rows", "")
	applied := all.Clone()
	add("commit", kept)
	add("prepare", canceled)
	add("statement", "ALTER EVENT a ENABLE")
	add("rows", "")
	add("statement", "ALTER EVENT b DISABLE")
	add("statement", "DROP PROCEDURE p")
	addChange(t, l, 0, string(VoidKey), all.Minus(applied).String())

	j := New(l, Base{}, quiet())
	if got, err := Prepared(t.Context(), j, all); err != nil || !maps.Equal(got, map[string]gtid.GTID{kept: memlog.GTID(1)}) {
		t.Errorf("prepared: %v, %v", got, err)
	}
	if got, err := j.Dropped(t.Context(), all); err != nil || len(got) > 0 {
		t.Errorf("dropped: %v, %v", got, err)
	}
	if last := j.index.list[len(j.index.list)-1]; j.Undecided() != prepare || last.undecided != prepare {
		t.Errorf("undecided at %d, and at %d in the last checkpoint; want %d", j.Undecided(), last.undecided, prepare)
	}
	restarted := New(l, j.Newest(), quiet()) // starts among the voided transactions
	if err := restarted.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, d := range []*DisabledEvents{j.Disabled(), restarted.Disabled()} {
		if !d.Has("d", "a") || d.Has("d", "b") {
			t.Errorf("disabled: %s", d.Encode())
		}
	}
}

// An import can cancel transactions through a later log entry; see VoidKey. After a restart, the
// journal rereads the log, and may be asked to trim the canceled transactions before it has reached
// that entry. Trimming must not make their effects permanent. Here, a canceled ALTER EVENT must not
// leave the event disabled.
func TestCanceledTransactionHasNoEffectAfterRestartAndTrim(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	all := &gtid.Set{}
	for n, events := range [][]byte{
		ddl(memlog.GTID(1), "d", "ALTER EVENT a DISABLE", statusOf(255, true)),
		append(xaEvents(2, "rows", ""), make([]byte, checkpointBytes)...), // large enough to be followed by a checkpoint
	} {
		g := memlog.GTID(int64(n) + 1)
		all.Add(g)
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Events: events, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}})
	}
	addChange(t, l, 0, string(VoidKey), all.String())

	j := FromSnapshot(l, Base{}, nil, quiet())
	var trimmable bool
	for i := paxos.Instance(1); i <= l.Chosen(); i++ {
		if err := j.step(i); err != nil {
			t.Fatal(err)
		}
		var base Base
		base, trimmable = j.TrimPoint(j.TrimmableThrough(all), 0)
		restarted := New(l, base, quiet())
		if err := restarted.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
		if restarted.Disabled().Has("d", "a") {
			t.Errorf("a trim after instance %d keeps the event disabled", i)
		}
	}
	if !trimmable {
		t.Error("the log cannot be trimmed after it has been reread")
	}
}
