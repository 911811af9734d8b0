package source

import (
	"bufio"
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A replica's coordinator thread spins if it has a transaction to assign while all N workers are
// busy. To prevent this, the Source must set each transaction's last_committed so that it waits for
// the Nth transaction before it. Nothing else in the transaction may change. The Source must also
// make the change in a copy, because other readers share the log's buffer.
func TestTransactionsWaitForAFreeWorker(t *testing.T) {
	for _, c := range []struct {
		name                 string
		workers, pieces      int
		sequence, last, want int64
	}{
		{"independent", 4, 1, 100, 3, 96},
		{"depends on a newer one", 4, 1, 100, 98, 98},
		{"first of a file", 4, 1, 2, 0, 0},
		{"workers unknown", 0, 1, 100, 3, 3},
		{"cut within its first event", 4, 2, 100, 3, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			events := binlog.AppendGTID(nil, binlog.Transaction{
				GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: 7}, Length: 1 << 10,
				LastCommitted: c.last, SequenceNumber: c.sequence,
			}, 5, time.Unix(1_700_000_000, 0), 0)
			size := len(events)
			events = binlog.AppendEvent(events, binlog.Header{Type: 2, ServerID: 5}, []byte("BEGIN"), 0)
			before := slices.Clone(events)

			var out bytes.Buffer
			d := &dump{s: &Source{o: Options{Workers: func() (int, bool) { return c.workers, false }}}}
			d.out = eventWriter{packets: wire.PacketWriter{W: bufio.NewWriter(&out)}}
			d.keyless = rowevent.NewKeylessRewriter(d.out.write, "9.7.4")
			first := len(events)
			if c.pieces > 1 {
				first = size / 2
			}
			if err := d.writeSeparately(&transaction{}, events[:first], false, false); err != nil {
				t.Fatal(err)
			}
			if err := d.keyless.Write(events[first:]); err != nil {
				t.Fatal(err)
			}
			if err := d.out.flush(); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(events, before) {
				t.Error("the log's buffer was modified")
			}
			got := unpack(t, out.Bytes())
			if !binlog.Verify(got[:size]) || !bytes.Equal(got[size:], events[size:]) {
				t.Fatal("checksum or later events differ")
			}
			tx, err := binlog.ParseGTID(got[:size])
			if err != nil || tx.LastCommitted != c.want || tx.SequenceNumber != c.sequence || tx.GTID.GNO != 7 {
				t.Errorf("got %+v (%v), last committed should be %d", tx, err, c.want)
			}
		})
	}
}
