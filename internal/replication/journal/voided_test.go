package journal

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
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

// A reader gets an empty transaction in place of a voided transaction, or an error if it has
// already received the original.
func TestVoidedTransactionIsEmptyUnlessAlreadyRead(t *testing.T) {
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
	if _, err := FromMissing(j, executed, all[2]); err == nil {
		t.Error("an earlier transaction would be voided as well")
	}
	void, err := FromMissing(j, executed, all[1])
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
