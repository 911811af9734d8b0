package tail

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const loggedView = "CREATE ALGORITHM=UNDEFINED DEFINER=`r`@`%` SQL SECURITY DEFINER VIEW "

func latin1Query(text string) []byte {
	const latin1 = 8
	return queryevent.AppendIn(nil, queryevent.Session{Client: latin1, Collation: latin1}, text, 1, time.Unix(1, 0))
}

// statement sends a transaction with one query event.
func (f *fakeServer) statement(event []byte) {
	f.gno++
	f.send(memlog.Events(f.gno, f.pos, len(event))[0], false)
	f.send(event, true)
}

func TestRepairedStatementChangesSizeOfTransaction(t *testing.T) {
	for _, padding := range []int{0, 10_000, 2 * maxReusedQuery} { // in a group, and in chunks
		query := " AS SELECT 1" + strings.Repeat(" ", padding)
		f := newFakeServer()
		f.txn(false, 100, 31)
		f.statement(latin1Query(loggedView + "`éé`" + query))
		f.txn(true, 100, 31)
		var c collector
		if _, err := read(t, &c, &gtid.Set{}, bytes.NewReader(f.out), 3000, 3000); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		var logged []binlog.Event
		for event := range binlog.LeadingEvents(concatEvents(t, c.values)) {
			logged = append(logged, event)
		}
		tx, err := binlog.ParseGTID(logged[3])
		if text, _ := queryevent.SQL(logged[4]); text != loggedView+"`\xe9\xe9`"+query || err != nil || int(tx.Length) != len(logged[3])+len(logged[4]) {
			t.Errorf("logged %.100q in a transaction of %d bytes: %v", text, tx.Length, err)
		}
	}
}

func TestUnconvertibleStatementIsRefused(t *testing.T) {
	f := newFakeServer()
	f.statement(latin1Query(loggedView + "`中` AS SELECT 1"))
	var c collector
	var code uint16
	tail := New(&c, nil, Options{Epoch: 1, Node: 1, Refuse: func(_ uint32, e *wire.Error) { code = e.Code }})
	err := newStream(t.Context(), tail, nil, bufio.NewReaderSize(bytes.NewReader(f.out), tailBuffer)).run()
	if !errors.Is(err, ErrRefused) || code != wire.CodeNotSupported || len(c.values) > 0 {
		t.Errorf("%v, error code %d, %d values", err, code, len(c.values))
	}
}

func TestSavepointInPayloadIsRepairedInPartsOfAnySize(t *testing.T) {
	savepoint, rows := latin1Query("SAVEPOINT `é`"), memlog.Events(1, 4, 100)[1]
	repaired, _ := queryevent.RepairText(savepoint)
	events, want := slices.Concat(latin1Query("BEGIN"), rows, savepoint, rows), slices.Concat(latin1Query("BEGIN"), rows, repaired, rows)
	for size := 1; size <= len(events); size++ {
		var got []byte
		p := payloadRepairer{out: func(b []byte) error {
			got = append(got, b...)
			return nil
		}}
		for part := range slices.Chunk(events, size) {
			if err := p.write(part); err != nil {
				t.Fatal(err)
			}
		}
		if !p.changed || !bytes.Equal(got, want) {
			t.Fatalf("parts of %d bytes: %q, want %q", size, got, want)
		}
	}
}
