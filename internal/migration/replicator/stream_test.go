package replicator

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/paxos"
)

// fakeBinlog builds the packets of a binary log dump as MySQL 5.7 sends them.
type fakeBinlog struct {
	out      bytes.Buffer
	checksum bool
	pos      uint32
}

func newFakeBinlog(checksum bool) *fakeBinlog {
	o := &fakeBinlog{checksum: checksum, pos: 4}
	o.packet(withoutSum(binlog.AppendRotate(nil, "old.000001", 4, 1)))
	description := binlog.AppendFormatDescription(nil, "5.7.20", 1, time.Unix(1, 0), time.Time{}, 0, 0)
	if !checksum {
		description[len(description)-binlog.ChecksumSize-1] = 0
	}
	o.packet(description)
	return o
}

func withoutSum(event []byte) []byte {
	event = event[:len(event)-binlog.ChecksumSize]
	binary.LittleEndian.PutUint32(event[9:], uint32(len(event)))
	return event
}

func (o *fakeBinlog) packet(event []byte) {
	payload := append([]byte{wire.MarkOK}, event...)
	for {
		n := min(len(payload), wire.MaxPayload)
		o.out.Write(wire.AppendPacket(nil, 0, payload[:n]))
		payload = payload[n:]
		if n < wire.MaxPayload {
			return
		}
	}
}

func (o *fakeBinlog) event(kind binlog.Type, body []byte) {
	event := binlog.AppendEvent(nil, binlog.Header{Timestamp: 7, Type: kind, ServerID: 1}, body, o.pos)
	if !o.checksum {
		event = withoutSum(event)
		binary.LittleEndian.PutUint32(event[13:], o.pos+uint32(len(event)))
	}
	o.pos += uint32(len(event))
	o.packet(event)
}

// gtid writes a GTID event as MySQL 5.7 does, without the transaction length and commit time.
func (o *fakeBinlog) gtid(kind binlog.Type, n uint64) {
	body := make([]byte, 42)
	body[1], body[25] = 0xaa, 2
	binary.LittleEndian.PutUint64(body[17:], n)
	binary.LittleEndian.PutUint64(body[26:], 5)
	binary.LittleEndian.PutUint64(body[34:], 6)
	o.event(kind, body)
}

func (o *fakeBinlog) query(text string) {
	o.event(binlog.Query, append(make([]byte, 14), text...))
}

func (o *fakeBinlog) rows(schema string, size int) {
	o.query("BEGIN")
	o.insert(schema, size)
	o.event(binlog.XID, make([]byte, 8))
}

func (o *fakeBinlog) insert(schema string, size int) {
	o.event(binlog.TableMap, append([]byte{1, 0, 0, 0, 0, 0, 0, 0, byte(len(schema))}, schema+"\x00\x01t\x00"...))
	o.event(binlog.WriteRows, append([]byte{1, 0, 0, 0, 0, 0, endsRowsFlag, 0}, bytes.Repeat([]byte{1}, size)...))
}

// fakeLog accepts proposals in place of the replicated log.
type fakeLog struct {
	values []entry.Value
	refuse bool
}

func (l *fakeLog) Propose(data []byte, done func(paxos.Instance, error)) error {
	if l.refuse {
		return errors.New("not the leader")
	}
	v, err := entry.Decode(data)
	if err != nil {
		return err
	}
	l.values = append(l.values, v)
	done(paxos.Instance(len(l.values)), nil)
	return nil
}

// read feeds a whole binary log dump through a stream, which proposes the transactions to a
// fakeLog.
func read(t testing.TB, in []byte, to *fakeLog, r *stream) error {
	t.Helper()
	client, server := net.Pipe()
	defer server.Close()
	r.conn = &conn{Conn: client, br: bufio.NewReaderSize(bytes.NewReader(in), readBuffer)}
	r.events.p.br, r.events.dir = r.conn.br, t.TempDir()
	if r.skipped == nil {
		r.skipped = func(string, string) {}
	}
	r.altered, r.wrote = func(ddl.Statement, []schema.Pattern) error { return nil }, func([]schema.Pattern) {}
	if r.history.executed == nil {
		r.history = history{&gtid.Set{}, &gtid.Set{}}
	}
	r.feed = &feed{to: &writer{to: to}, epoch: 3, node: 2, fail: func(error) {}}
	return r.run(context.Background())
}

// transactions splits the log's values into transactions. Each must be complete, and its events
// must have valid checksums.
func transactions(t *testing.T, l *fakeLog) (names []string, events [][]binlog.Type) {
	t.Helper()
	var large []byte
	one := func(tx entry.Txn, b []byte) {
		var types []binlog.Type
		first, _, err := binlog.Cut(b)
		if err != nil {
			t.Fatal(err)
		}
		if said, err := binlog.ParseGTID(first); err != nil || said.GTID != tx.GTID || said.Length != tx.Size || uint64(len(b)) != tx.Size {
			t.Errorf("%v has %d bytes, but its GTID event is %+v: %v", tx.GTID, len(b), said, err)
		}
		for event, err := range binlog.Events(b) {
			if err != nil || !binlog.Verify(event) {
				t.Fatalf("%v: invalid event after %v: %v", tx.GTID, types, err)
			}
			types = append(types, event.Type())
		}
		names, events = append(names, tx.GTID.String()), append(events, types)
	}
	for _, v := range l.values {
		if v.Epoch != 3 || v.Node != 2 {
			t.Fatalf("a value of epoch %d and node %d", v.Epoch, v.Node)
		}
		if v.Kind == entry.Chunk {
			large = append(large, v.Events...)
			if v.Last {
				one(v.Txns[0], large)
				large = nil
			}
			continue
		}
		rest := v.Events
		for _, tx := range v.Txns {
			one(tx, rest[:tx.Size])
			rest = rest[tx.Size:]
		}
	}
	return names, events
}

const numbersText = "11111111-1111-4111-8111-111111111111"

func numbers(t testing.TB) gtid.UUID {
	u, err := gtid.ParseUUID(numbersText)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// Transactions without GTIDs are assigned GTIDs, and transactions that the log already has are
// skipped. The test runs with and without event checksums.
func TestAnonymousTransactionsAreAssignedGTIDs(t *testing.T) {
	for _, checksum := range []bool{true, false} {
		o := newFakeBinlog(checksum)
		for range 3 {
			o.gtid(binlog.AnonymousGTID, 0)
			o.rows("shop", 10)
		}
		o.gtid(binlog.AnonymousGTID, 0)
		o.query("CREATE TABLE t (id INT)")
		o.gtid(binlog.AnonymousGTID, 0)
		o.rows("shop", 20<<20) // larger than a packet, a log value and maxMemory
		l, r := &fakeLog{}, &stream{assignedUUID: numbers(t), number: 7, history: history{set(t, numbersText+":1-9"), &gtid.Set{}}, fresh: true}
		if err := read(t, o.out.Bytes(), l, r); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		names, events := transactions(t, l)
		if want := numbersText + ":10 " + numbersText + ":11 " + numbersText + ":12"; strings.Join(names, " ") != want {
			t.Errorf("transactions %v, want %s", names, want)
		}
		if len(events) == 3 && (len(events[0]) != 5 || len(events[1]) != 2 || len(events[2]) != 5) {
			t.Errorf("events %v", events)
		}
		if file, pos := r.reached(); file != "old.000001" || pos != uint64(o.pos) || !r.feed.empty() {
			t.Errorf("read to %s:%d, want %d", file, pos, o.pos)
		}
	}
}

// The checkpoint advances to the source's new binary log file, even if that file has no transaction
// yet. The checkpoint never advances past a transaction that the cluster's log has not accepted.
func TestCheckpointAdvancesToNextBinlogFile(t *testing.T) {
	o := newFakeBinlog(true)
	o.gtid(binlog.AnonymousGTID, 0)
	o.rows("shop", 10)
	o.event(binlog.Rotate, append(binary.LittleEndian.AppendUint64(nil, 4), "old.000002"...))
	for refuse, want := range map[bool]binlogPos{false: {"old.000002", 4, 8}, true: {}} {
		r := &stream{assignedUUID: numbers(t), number: 7}
		_ = read(t, o.out.Bytes(), &fakeLog{refuse: refuse}, r)
		if got, _ := r.checkpoint(); got != want {
			t.Errorf("the log refuses: %t; the checkpoint is %v, want %v", refuse, got, want)
		}
	}
}

// A compressed transaction enters the cluster's log as uncompressed events.
func TestCompressedTransactionsAreExpanded(t *testing.T) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	o := newFakeBinlog(true)
	for i, size := range []int{10, 1 << 20} {
		inner := &fakeBinlog{}
		inner.rows("shop", size)
		var events []byte
		for packets := inner.out.Bytes(); len(packets) > 0; {
			// A packet header is a 3-byte payload length and a 1-byte sequence number. The sequence
			// number is 0 here, so all four bytes can be read as the length.
			end := wire.HeaderSize + int(binary.LittleEndian.Uint32(packets))
			events, packets = append(events, packets[wire.HeaderSize+1:end]...), packets[end:]
		}
		o.gtid(binlog.GTID, uint64(i+1))
		o.event(binlog.TransactionPayload, encoder.EncodeAll(events, []byte{2, 1, 0, 0})) // header fields: compression type zstd, then the end marker
	}
	l := &fakeLog{}
	if err := read(t, o.out.Bytes(), l, &stream{fresh: true}); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	want := []binlog.Type{binlog.GTID, binlog.Query, binlog.TableMap, binlog.WriteRows, binlog.XID}
	if _, events := transactions(t, l); len(events) != 2 || !slices.Equal(events[0], want) || !slices.Equal(events[1], want) {
		t.Errorf("events %v, want %v twice", events, want)
	}
}

// A transaction that members must not execute is replaced by an empty one with the same GTID.
func TestServerLocalChangesBecomeEmptyTransactions(t *testing.T) {
	o := newFakeBinlog(true)
	o.gtid(binlog.GTID, 1)
	o.rows("mysql", 10)
	o.gtid(binlog.GTID, 2)
	o.query("INSTALL PLUGIN audit SONAME 'audit.so'")
	o.gtid(binlog.GTID, 3)
	o.rows("shop", 10)
	var skipped []string
	l, r := &fakeLog{}, &stream{fresh: true}
	r.skipped = func(text, _ string) { skipped = append(skipped, text) }
	if err := read(t, o.out.Bytes(), l, r); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	_, events := transactions(t, l)
	if len(events) != 3 || len(events[0]) != 3 || len(events[1]) != 3 || len(events[2]) != 5 {
		t.Errorf("events %v", events)
	}
	if len(skipped) != 1 || skipped[0] != "INSTALL PLUGIN audit SONAME 'audit.so'" {
		t.Errorf("skipped: %q", skipped)
	}
}

func TestImportPausesOnDMLInStatementFormat(t *testing.T) {
	o := newFakeBinlog(true)
	o.gtid(binlog.GTID, 1)
	o.query("BEGIN")
	o.query("UPDATE t SET a = RAND()")
	o.query("COMMIT")
	l, refused := &fakeLog{}, &pauseError{}
	if err := read(t, o.out.Bytes(), l, &stream{}); !errors.As(err, &refused) || refused.Statement != "UPDATE t SET a = RAND()" || len(l.values) != 0 {
		t.Errorf("%d values, %v", len(l.values), err)
	}
}

// When the source empties a MEMORY table, the members apply a single TRUNCATE TABLE in place of the
// whole transaction. If the transaction has another change, which would be lost, the import must
// pause.
func TestImportPausesIfTransactionMixesTruncateWithOtherChanges(t *testing.T) {
	const (
		deleteAll = "DELETE FROM `shop`.`m`"
		truncate  = "TRUNCATE TABLE `shop`.`m`"
		rows      = "rows"
	)
	for _, changes := range [][]string{
		{deleteAll}, {deleteAll, rows}, {rows, deleteAll}, {deleteAll, "DELETE FROM `shop`.`n`"},
		{truncate}, {truncate, rows}, {rows, truncate}, {truncate, deleteAll},
	} {
		o := newFakeBinlog(true)
		o.gtid(binlog.GTID, 1)
		o.query("BEGIN")
		for _, change := range changes {
			if change == rows {
				o.insert("shop", 10)
			} else {
				o.query(change)
			}
		}
		o.query("COMMIT")
		l := &fakeLog{}
		err := read(t, o.out.Bytes(), l, &stream{})
		paused := errors.As(err, new(*pauseError)) && len(l.values) == 0
		truncated := len(l.values) == 1 && bytes.Contains(l.values[0].Events, []byte(truncate))
		if paused != (len(changes) > 1) || truncated == paused {
			t.Errorf("%q: %d values, %v", changes, len(l.values), err)
		}
	}
}

// The source can log a value of LAST_INSERT_ID() even for a statement that does not use it. The
// import must pause only if the statement may actually read that value.
func TestImportPausesOnlyIfStatementMayReadLastInsertID(t *testing.T) {
	for statement, pauses := range map[string]bool{
		"CREATE TABLE shop.t (id INT)":                                       false,
		"DROP VIEW shop.v":                                                   false,
		"CREATE PROCEDURE shop.p() SELECT LAST_INSERT_ID()":                  false,
		"CREATE EVENT shop.e ON SCHEDULE EVERY 1 DAY DO SELECT 1":            false,
		"CREATE EVENT shop.e ON SCHEDULE EVERY @@last_insert_id DAY DO DO 1": true,
		"CREATE TABLE shop.t AS (SELECT shop.f())":                           true,
		"CREATE TABLE shop.t AS TABLE shop.v":                                true,
		"ALTER TABLE shop.t ADD a INT DEFAULT (LAST_INSERT_ID())":            true,
	} {
		o := newFakeBinlog(true)
		o.gtid(binlog.GTID, 1)
		o.event(intVar, []byte{1, 7, 0, 0, 0, 0, 0, 0, 0})
		o.query(statement)
		l := &fakeLog{}
		if err := read(t, o.out.Bytes(), l, &stream{}); errors.As(err, new(*pauseError)) != pauses || (len(l.values) == 0) != pauses {
			t.Errorf("%s: %d values, %v", statement, len(l.values), err)
		}
	}
}

// A node that has lost leadership stops reading, and callers that wait for its proposals are
// released.
func TestLosingLeadershipStopsReadingSourceBinlog(t *testing.T) {
	o := newFakeBinlog(true)
	o.gtid(binlog.GTID, 1)
	o.rows("shop", 10)
	r := &stream{}
	if err := read(t, o.out.Bytes(), &fakeLog{refuse: true}, r); !errors.Is(err, errNotChosen) {
		t.Error(err)
	}
	if err := r.feed.awaitDrained(t.Context()); err != nil {
		t.Error(err)
	}
}

// No input from the source can crash the process.
func FuzzReading(f *testing.F) {
	for _, checksum := range []bool{true, false} {
		o := newFakeBinlog(checksum)
		o.gtid(binlog.GTID, 1)
		o.rows("shop", 10)
		o.gtid(binlog.AnonymousGTID, 0)
		o.query("ALTER USER a IDENTIFIED BY 'x'")
		f.Add(o.out.Bytes())
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		if err := read(t, in, &fakeLog{}, &stream{assignedUUID: numbers(t)}); err == nil {
			t.Error("the stream ended without an error")
		}
	})
}

// Rows must not be compared before the replication lag is known.
func TestLagIsUnknownBeforeFirstEvent(t *testing.T) {
	r := &stream{}
	if r.lagWithin(time.Hour) {
		t.Error("the lag is known before the first event")
	}
	r.recordLag(2*time.Second, false)
	if r.lagWithin(time.Second) || !r.lagWithin(3*time.Second) {
		t.Error("want a lag of 2s")
	}
	r.recordLag(0, true)
	if !r.lagWithin(0) {
		t.Error("want no lag when the source is idle")
	}
}
