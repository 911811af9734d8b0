package tail

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// fakeServer generates the packets of a semi-synchronous dump.
type fakeServer struct {
	out []byte
	seq byte
	pos uint32
	gno int64
	// events holds the concatenated events of all transactions, without packet headers.
	events []byte
}

func newFakeServer() *fakeServer {
	f := &fakeServer{seq: 1}
	f.packet(binlog.AppendRotate(nil, "binlog.000001", 4, 1), false)
	f.packet(binlog.AppendFormatDescription(nil, "9.7.4", 1, time.Unix(1, 0), time.Time{}, 0, 0), false)
	f.pos = 4
	return f
}

func (f *fakeServer) packet(event []byte, need bool) {
	b := append(semisync.AppendHeader([]byte{wire.MarkOK}, need), event...)
	for {
		n := min(len(b), wire.MaxPayload)
		f.out = wire.AppendPacket(f.out, f.seq, b[:n])
		f.seq++
		b = b[n:]
		if n < wire.MaxPayload {
			return
		}
	}
}

// txn sends a transaction whose events after the GTID event have the given
// sizes.
func (f *fakeServer) txn(need bool, sizes ...int) {
	f.gno++
	f.txnWithGNO(f.gno, need, sizes...)
}

func (f *fakeServer) txnWithGNO(gno int64, need bool, sizes ...int) {
	events := memlog.Events(gno, f.pos, sizes...)
	for i, event := range events {
		f.send(event, need && i == len(events)-1)
	}
}

func (f *fakeServer) send(event []byte, need bool) {
	f.packet(event, need)
	f.pos += uint32(len(event))
	f.events = append(f.events, event...)
}

// collector records the values that a tail proposes. If choose is set, it reports each value as
// chosen immediately; otherwise no value is ever chosen.
type collector struct {
	values []entry.Value
	choose bool
}

func (c *collector) Propose(data []byte, done func(paxos.Instance, error)) error {
	v, err := entry.Decode(data)
	if err != nil {
		panic(err)
	}
	c.values = append(c.values, v)
	if c.choose {
		done(paxos.Instance(len(c.values)), nil)
	}
	return nil
}

// read feeds a dump to a tail until the input ends.
func read(t testing.TB, p Proposer, known *gtid.Set, in io.Reader, groupSize, chunkSize int) (*Tail, error) {
	tail := New(p, nil, Options{Epoch: 1, Node: 1, GroupSize: groupSize, ChunkSize: chunkSize, Logger: quiet()})
	tail.proposed = known
	tail.cancel = func(err error) { t.Errorf("tail ends: %v", err) }
	return tail, newStream(t.Context(), tail, nil, bufio.NewReaderSize(in, tailBuffer)).run()
}

// concatEvents returns the events of all values, and checks that they form complete transactions.
func concatEvents(t *testing.T, values []entry.Value) []byte {
	t.Helper()
	l := memlog.New(t)
	j := journal.New(l, journal.Base{}, quiet())
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	var all []byte
	for i := range values {
		v := &values[i]
		if err := j.WaitThrough(t.Context(), l.Add(v)); err != nil || j.Counts().Void > 0 {
			t.Fatalf("value %d is void (%v): %+v", i, err, v)
		}
		all = append(all, v.Events...)
	}
	if j.Counts().Bytes != uint64(len(all)) {
		t.Fatal("the last transaction is not complete")
	}
	return all
}

func TestBinlogEventsAreProposedUnchanged(t *testing.T) {
	testenv.OnlyFull(t)
	f := newFakeServer()
	f.txn(false, 100, 31)
	f.txn(true, 70, 31)
	f.txn(true, 5000, 100000, 31)             // chunks of 64 KiB
	f.txn(true, 23, 23, 65536-93)             // approximately the size of one chunk
	f.txn(true, 17<<20, 31)                   // a split packet
	f.txn(true, wire.MaxPayload-3, 31)        // a packet of exactly one full frame
	f.txn(true, 2*wire.MaxPayload-3, 31, 200) // a packet of exactly two full frames
	f.txn(true, 100, 31)
	for _, reader := range []struct {
		name string
		in   io.Reader
	}{
		{"at once", bytes.NewReader(f.out)},
		{"in pieces", &slowReader{b: f.out}},
	} {
		t.Run(reader.name, func(t *testing.T) {
			c := &collector{choose: true}
			tail, err := read(t, c, &gtid.Set{}, reader.in, 64<<10, 64<<10)
			if !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			if !bytes.Equal(concatEvents(t, c.values), f.events) {
				t.Fatal("the events changed")
			}
			for i := range c.values {
				if n := len(c.values[i].Events); n > 64<<10 {
					t.Errorf("value %d has %d bytes of events", i, n)
				}
			}
			want := semisync.Position{File: "binlog.000001", Pos: uint64(f.pos)}
			if s := tail.Stats(); s.Chosen != want || s.Transactions != 8 || s.Bytes != uint64(len(f.events)) {
				t.Errorf("stats %+v, want position %v", s, want)
			}
		})
	}
}

// slowReader returns a small, varying number of bytes per read.
type slowReader struct {
	b []byte
	n int
}

func (r *slowReader) Read(p []byte) (int, error) {
	if len(r.b) == 0 {
		return 0, io.EOF
	}
	r.n = r.n%4093 + 7
	n := copy(p[:min(len(p), r.n)], r.b)
	r.b = r.b[n:]
	return n, nil
}

// Transactions that arrive together are proposed as one log value. If the next transaction has
// arrived only in part, the Tail proposes the complete ones without waiting for it.
func TestBufferedTransactionsAreProposedTogether(t *testing.T) {
	f := newFakeServer()
	for range 10 {
		f.txn(true, 100, 31)
	}
	c := &collector{}
	if _, err := read(t, c, &gtid.Set{}, bytes.NewReader(f.out), 1<<20, 1<<20); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if len(c.values) != 1 || len(c.values[0].Txns) != 10 {
		t.Errorf("%d values for what arrived at once", len(c.values))
	}
	whole := len(f.out)
	f.txn(true, 100, 31)
	c = &collector{}
	in := io.MultiReader(bytes.NewReader(f.out[:whole+90]), readerFunc(func([]byte) (int, error) {
		if len(c.values) != 1 {
			t.Errorf("%d values when half a transaction has arrived, want 1", len(c.values))
		}
		return 0, io.EOF
	}))
	if _, err := read(t, c, &gtid.Set{}, in, 1<<20, 1<<20); err == nil {
		t.Fatal("no error")
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// After a reconnect, mysqld can send a transaction that the Tail has already proposed. The Tail
// must not propose it again. The Tail must acknowledge the transaction's end position only after
// the preceding transactions are chosen.
func TestTransactionReceivedTwiceIsProposedOnce(t *testing.T) {
	f := newFakeServer()
	f.txn(true, 100, 31)
	first := f.pos
	f.txn(true, 300000, 31) // this transaction was already proposed
	f.txn(true, 100, 31)
	known := &gtid.Set{}
	known.Add(memlog.GTID(2))
	c := &collector{}
	tail, err := read(t, c, known, bytes.NewReader(f.out), 1<<20, 64<<10)
	if !errors.Is(err, io.EOF) || len(c.values) != 2 {
		t.Fatalf("%d values, %v", len(c.values), err)
	}
	if s := tail.Stats(); s.Skipped != 1 || !s.Chosen.IsZero() {
		t.Errorf("stats %+v", s)
	}
	tail.done(1, nil)
	if s := tail.Stats(); s.Chosen.Pos <= uint64(first) || s.Chosen.Pos >= uint64(f.pos) {
		t.Errorf("chosen %v after the first value", s.Chosen)
	}
	if !known.Contains(memlog.GTID(1)) || !known.Contains(memlog.GTID(3)) {
		t.Error("proposed transactions were not recorded")
	}
}

// If a master's mysqld lacks a transaction that is in the log, it can assign the same GTID to a new
// transaction. The Tail must reject the new transaction. If the Tail skipped it as a duplicate, the
// client would get OK for a transaction that is not in the log.
func TestTransactionWithReusedGTIDIsRejected(t *testing.T) {
	f := newFakeServer()
	f.txn(true, 100, 31)
	f.txn(true, 100, 31)
	c := &collector{}
	tail := New(c, nil, Options{Epoch: 1, Node: 1, Logger: quiet()})
	tail.before.Add(memlog.GTID(2))
	err := newStream(t.Context(), tail, nil, bufio.NewReader(bytes.NewReader(f.out))).run()
	if !errors.Is(err, ErrDiverged) {
		t.Fatalf("ended with %v", err)
	}
	if s := tail.Stats(); s.Skipped != 0 || s.Transactions > 1 {
		t.Errorf("stats %+v", s)
	}
}

// An event header stores only 32 bits of the position, but the tail must track positions in larger
// files.
func TestBinlogPositionsBeyond32BitsAreTracked(t *testing.T) {
	s := newStream(t.Context(), New(nil, nil, Options{Logger: quiet()}), nil, nil)
	for _, c := range []struct {
		low  uint32
		want uint64
	}{{4, 4}, {1 << 31, 1 << 31}, {0xfffffff0, 0xfffffff0}, {16, 1<<32 + 16}, {16, 1<<32 + 16}, {8, 2<<32 + 8}} {
		s.moveTo(c.low)
		if s.pos != c.want {
			t.Errorf("position %d, want %d", s.pos, c.want)
		}
	}
}

func TestInvalidBinlogEventsFromMasterAreRejected(t *testing.T) {
	for name, build := range map[string]func(f *fakeServer){
		"anonymous transaction": func(f *fakeServer) {
			f.send(binlog.AppendEvent(nil, binlog.Header{Type: binlog.AnonymousGTID}, make([]byte, 60), f.pos), false)
		},
		"incident": func(f *fakeServer) {
			f.send(binlog.AppendEvent(nil, binlog.Header{Type: 26}, []byte{1, 0, 0}, f.pos), false)
		},
		"event outside a transaction": func(f *fakeServer) {
			f.send(binlog.AppendEvent(nil, binlog.Header{Type: binlog.XID}, make([]byte, 8), f.pos), false)
		},
		"transaction longer than said": func(f *fakeServer) {
			tx := binlog.Transaction{GTID: memlog.GTID(1), Length: 120}
			f.send(binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), f.pos), false)
			f.send(binlog.AppendEvent(nil, binlog.Header{Type: binlog.Query}, make([]byte, 100), f.pos), false)
		},
		"no semi-sync header": func(f *fakeServer) {
			f.out = wire.AppendPacket(f.out, f.seq, append([]byte{wire.MarkOK}, binlog.AppendRotate(nil, "binlog.000002", 4, 1)...))
		},
		"fatal error": func(f *fakeServer) {
			f.out = wire.AppendPacket(f.out, f.seq, []byte{wire.MarkERR, 0xd4, 0x04, '#', 'H', 'Y', '0', '0', '0', 'x'})
		},
	} {
		f := newFakeServer()
		build(f)
		if _, err := read(t, &collector{}, &gtid.Set{}, bytes.NewReader(f.out), 1<<20, 1<<20); !errors.Is(err, ErrUnsuitableMaster) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// endless is a reader that simulates an event of any size without allocating it.
type endless struct {
	head []byte
	left int64
}

func (e *endless) Read(p []byte) (int, error) {
	if len(e.head) > 0 {
		n := copy(p, e.head)
		e.head = e.head[n:]
		return n, nil
	}
	if e.left == 0 {
		return 0, io.EOF
	}
	n := min(int64(len(p)), e.left)
	e.left -= n
	return int(n), nil
}

type discardProposer struct{ bytes int }

func (d *discardProposer) Propose(data []byte, done func(paxos.Instance, error)) error {
	d.bytes += len(data)
	done(1, nil)
	return nil
}

// A 1 GB transaction with 15 MB events needs memory for only a few chunks.
func TestHugeTransactionNeedsLittleMemory(t *testing.T) {
	testenv.NotShort(t)
	const events, size = 70, 15 << 20
	f := newFakeServer()
	tx := binlog.Transaction{GTID: memlog.GTID(1), Length: 1 << 30}
	tx.Length = uint64(len(binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), 0)) + events*size)
	f.send(binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), f.pos), false)
	parts := []io.Reader{bytes.NewReader(f.out)}
	for range events {
		payload := semisync.HeaderSize + 1 + size
		head := []byte{byte(payload), byte(payload >> 8), byte(payload >> 16), 0, wire.MarkOK, semisync.Magic, 0}
		event := binlog.AppendEvent(nil, binlog.Header{Type: 30}, nil, 0)[:binlog.HeaderSize]
		event[9] = 0
		event[10] = 0
		event[11] = size >> 16
		event[12] = 0
		parts = append(parts, &endless{head: append(head, event...), left: size - binlog.HeaderSize})
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	p := &discardProposer{}
	if _, err := read(t, p, &gtid.Set{}, io.MultiReader(parts...), 1<<20, 1<<20); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if p.bytes < events*size {
		t.Errorf("%d bytes proposed", p.bytes)
	}
	if grown := int64(after.HeapSys) - int64(before.HeapSys); grown > 32<<20 {
		t.Errorf("the heap grew by %d MiB", grown>>20)
	}
}

func FuzzStream(f *testing.F) {
	s := newFakeServer()
	s.txn(false, 100, 31)
	s.txn(true, 5000, 31)
	s.packet(binlog.AppendHeartbeatV2(nil, "binlog.000001", 1<<33, 1), false)
	f.Add(s.out)
	f.Add(wire.AppendPacket(nil, 0, []byte{wire.MarkERR, 1, 2}))
	f.Add(wire.AppendPacket(nil, 0, []byte{wire.MarkEOF, 0, 0, 0, 0}))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := &collector{choose: true}
		if _, err := read(t, c, &gtid.Set{}, bytes.NewReader(b), 2000, 2000); err == nil {
			t.Fatal("a stream that ends has no error")
		}
	})
}

func BenchmarkTailFraming(b *testing.B) {
	f := newFakeServer()
	head := len(f.out)
	const txns = 200
	for range txns {
		f.txn(true, 80, 60, 300, 31) // about the size of a sysbench oltp_insert transaction
	}
	p := &discardProposer{}
	tail := New(p, nil, Options{Epoch: 1, Node: 1, Logger: quiet()})
	tail.proposed = &gtid.Set{}
	const group = 8 // transactions that arrive together
	src := &repeat{b: f.out[head:], step: (len(f.out) - head) / txns * group}
	s := newStream(b.Context(), tail, nil, bufio.NewReaderSize(io.MultiReader(bytes.NewReader(f.out[:head]), src), tailBuffer))
	b.SetBytes(int64(len(f.events) / txns))
	b.ReportAllocs()
	for range 2 {
		if err := s.next(); err != nil {
			b.Fatal(err)
		}
	}
	for n := 0; b.Loop(); n++ { // each iteration reads one transaction of five events
		if n%txns == 0 { // the input repeats, so reset the duplicate detection
			tail.proposed, tail.tracker = &gtid.Set{}, semisync.Tracker{}
		}
		for range 5 {
			if s.idle() {
				if err := s.proposeGroup(); err != nil {
					b.Fatal(err)
				}
			}
			if err := s.next(); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// repeat is a reader that returns the same bytes forever. Its step field limits the bytes per read.
type repeat struct {
	b        []byte
	at, step int
}

func (r *repeat) Read(p []byte) (int, error) {
	n := copy(p, r.b[r.at:r.at+min(r.step-r.at%r.step, len(r.b)-r.at)])
	r.at = (r.at + n) % len(r.b)
	return n, nil
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
