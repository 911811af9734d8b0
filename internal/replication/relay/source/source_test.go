package source

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// unpack extracts the events from the packets of a dump.
func unpack(t testing.TB, b []byte) []byte {
	t.Helper()
	var events []byte
	for len(b) > 0 {
		first := true
		for {
			n := int(b[0]) | int(b[1])<<8 | int(b[2])<<16
			payload := b[wire.HeaderSize : wire.HeaderSize+n]
			b = b[wire.HeaderSize+n:]
			if first {
				payload, first = payload[1:], false
			}
			events = append(events, payload...)
			if n < wire.MaxPayload {
				break
			}
		}
	}
	return events
}

func TestEventsSplitAtAnyByteAreSentIntact(t *testing.T) {
	testenv.NotShort(t)
	f := &history{}
	f.txn(100, 31)
	f.txn(wire.MaxPayload-1, 2*wire.MaxPayload-1, wire.MaxPayload, 40)
	for _, chunk := range []int{1 << 30, 1 << 20, 65537, 1000} {
		var out bytes.Buffer
		w := eventWriter{packets: wire.PacketWriter{W: bufio.NewWriter(&out)}}
		for b := f.events; len(b) > 0; {
			n := min(chunk, len(b))
			if chunk == 1000 { // in this case, write the first events one byte at a time
				if len(f.events)-len(b) < 300 {
					n = 1
				}
			}
			if err := w.write(b[:n]); err != nil {
				t.Fatal(err)
			}
			b = b[n:]
		}
		if err := w.flush(); err != nil || w.midEvent() {
			t.Fatalf("flush: %v, inside %v", err, w.midEvent())
		}
		if !bytes.Equal(unpack(t, out.Bytes()), f.events) {
			t.Errorf("events differ when written in chunks of %d bytes", chunk)
		}
		if w.pos != uint64(len(f.events)) {
			t.Errorf("position %d, want %d", w.pos, len(f.events))
		}
	}
}

// dialReplica serves s and returns an authenticated connection to it.
func dialReplica(t *testing.T, s *Source) *client.Conn {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, ln) }()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = conn.Close()
		if err := <-served; !errors.Is(err, context.Canceled) {
			t.Errorf("serve ended with %v", err)
		}
	})
	_ = conn.SetDeadline(time.Now().Add(deadline))
	w := client.New(conn, client.Options{})
	if err := w.Handshake(client.Config{User: s.o.User, Password: s.o.Password}); err != nil {
		t.Fatal(err)
	}
	return w
}

func newTestSource(l *memlog.Log, o Options) *Source {
	o.User = "repl"
	o.Password = "secret"
	o.ServerID = 4242
	o.ServerVersion = testRelease
	o.Logger = quiet()
	if o.CaughtUp == nil {
		o.CaughtUp = func() (paxos.Instance, bool) { return l.Chosen(), true }
	}
	return New(l, journal.New(l, journal.Base{}, quiet()), o)
}

// nextEvent reads one event of a dump, whole.
func nextEvent(t *testing.T, w *client.Conn) []byte {
	t.Helper()
	b, err := w.ReadPacket()
	if err != nil {
		t.Fatal(err)
	}
	if b[0] != wire.MarkOK {
		t.Fatalf("error packet %q", b)
	}
	if !binlog.Verify(b[1:]) {
		t.Fatalf("the checksum of a %v event is wrong", binlog.Type(b[5]))
	}
	return b[1:]
}

// A replica must receive exactly the chosen transactions that it lacks, each as soon as it is
// complete. The heartbeats that it receives must have correct positions.
func TestSourceSendsOnlyMissingTransactions(t *testing.T) {
	l := memlog.New(t)
	s := newTestSource(l, Options{})
	f := &history{}
	for range 20 {
		f.txn(100, 31)
	}
	f.txn(5000, 5000, 31) // in chunks
	f.txn(100, 31)
	all := f.values(3000)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for i := range all[:len(all)-1] {
		l.Add(&all[i])
	}
	l.Add(memlog.Transactions(9, 10, 77)) // this value is void, so it must not be sent
	w := dialReplica(t, s)
	if err := w.Exec("SET @source_heartbeat_period = 20000000"); err != nil {
		t.Fatal(err)
	}
	have := &gtid.Set{}
	have.AddInterval(memlog.GTID(1).Source, gtid.Interval{First: 1, Last: 15})
	if err := w.Send(relay.AppendDumpRequest(nil, 5, have)); err != nil {
		t.Fatal(err)
	}
	if e := nextEvent(t, w); binlog.Type(e[4]) != binlog.Rotate {
		t.Fatalf("first event is %v", binlog.Type(e[4]))
	}
	if e := nextEvent(t, w); binlog.Type(e[4]) != binlog.FormatDescription {
		t.Fatalf("second event is %v", binlog.Type(e[4]))
	}
	var got []byte
	want := f.events[bytes.Index(f.events, gtidEventOf(t, f, 16)):]
	added := false
	for len(got) < len(want) {
		e := nextEvent(t, w)
		if binlog.Type(e[4]) != binlog.HeartbeatV2 {
			got = append(got, e...)
			continue
		}
		if _, pos, err := binlog.ParseHeartbeat(e); err != nil || pos != uint64(4+len(got)) {
			t.Fatalf("heartbeat at %d (%v) after %d bytes", pos, err, len(got))
		}
		if !added {
			l.Add(&all[len(all)-1])
			added = true
		}
	}
	if !bytes.Equal(got, want) || !added {
		t.Error("the events differ from what was chosen")
	}
}

// An import can cancel (void) transactions in the log, and a replica then gets empty transactions
// instead. The Source must first sync the log, so that the cancellation is durable. One sync must
// cover all transactions that were canceled together.
func TestLogIsSyncedBeforeVoidedTransactionIsReplaced(t *testing.T) {
	for _, chunkSize := range []int{3000, 1 << 20} {
		l, f := memlog.New(t), &history{}
		f.txn(5000, 31)
		f.txn(5000, 31)
		l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
		for _, v := range f.values(chunkSize) {
			l.Add(&v)
		}
		change, err := entry.Change{By: "ann", Set: map[string]string{string(journal.VoidKey): memlog.GTID(1).String() + "-2"}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		l.Add(&entry.Value{Kind: entry.Settings, Node: 1, Events: change})
		for _, failure := range []error{io.ErrShortWrite, nil} {
			var syncs atomic.Int32
			w := dialReplica(t, newTestSource(l, Options{SyncLog: func(context.Context) error { syncs.Add(1); return failure }}))
			if err := w.Send(relay.AppendDumpRequest(nil, 5, &gtid.Set{})); err != nil {
				t.Fatal(err)
			}
			received := 0
			for received < 2 {
				b, err := w.ReadPacket()
				if err != nil {
					break
				}
				if binlog.Event(b[1:]).Type() == binlog.GTID {
					received++
				}
			}
			if want := map[bool]int{true: 2}[failure == nil]; received != want || syncs.Load() != 1 {
				t.Errorf("chunks of %d bytes, sync error %v: %d transactions after %d syncs", chunkSize, failure, received, syncs.Load())
			}
		}
	}
}

// gtidEventOf returns the bytes of the n-th GTID event.
func gtidEventOf(t *testing.T, f *history, n int64) []byte {
	for event, err := range binlog.Events(f.events) {
		if err != nil {
			t.Fatal(err)
		}
		if tx, err := binlog.ParseGTID(event); err == nil && tx.GTID.GNO == n {
			return event
		}
	}
	t.Fatalf("no GTID event %d", n)
	return nil
}

// A replica has transactions that this node's log lacks. The Source must not report the replica as
// diverged until the log has caught up with the cluster.
func TestDivergenceIsReportedOnlyAfterCatchUp(t *testing.T) {
	l := memlog.New(t)
	asked := make(chan struct{}, 100)
	refused := make(chan error, 1)
	s := newTestSource(l, Options{
		CaughtUp: func() (paxos.Instance, bool) {
			select {
			case asked <- struct{}{}:
			default:
			}
			return 3, true
		},
		OnRefuse: func(err error) { refused <- err },
	})
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	w := dialReplica(t, s)
	have := &gtid.Set{}
	have.Add(memlog.GTID(1))
	have.Add(memlog.GTID(2))
	if err := w.Send(relay.AppendDumpRequest(nil, 5, have)); err != nil {
		t.Fatal(err)
	}
	<-asked
	select {
	case err := <-refused:
		t.Fatalf("refused early: %v", err)
	default:
	}
	l.Add(memlog.Transactions(1, 10, 1))
	l.Add(memlog.Transactions(1, 10, 3))
	err := <-refused
	var d *DivergenceError
	if !errors.As(err, &d) || d.Extra.Count() != 1 || !d.Extra.Contains(memlog.GTID(2)) {
		t.Errorf("refused with %v", err)
	}
	if b, err := w.ReadPacket(); !errors.As(err, new(*wire.Error)) {
		t.Errorf("the replica got %x, %v", b, err)
	}
}

func TestSourceAnswersInitialQueriesOfReplica(t *testing.T) {
	l := memlog.New(t)
	s := newTestSource(l, Options{ServerUUID: gtid.UUID{0xab}})
	w := dialReplica(t, s)
	for q, want := range map[string]string{
		"SELECT @@GLOBAL.SERVER_ID":      "4242",
		"SELECT @@GLOBAL.SERVER_UUID":    "ab000000-0000-0000-0000-000000000000",
		"SELECT @@GLOBAL.GTID_MODE":      "ON",
		"SELECT @source_binlog_checksum": "CRC32",
		"SELECT @master_binlog_checksum": "CRC32",
	} {
		row, err := w.QueryRow(q)
		if err != nil || row[0] != want {
			t.Errorf("%s: %v, %v; want %s", q, row, err, want)
		}
	}
	for _, q := range []string{"SELECT 1", "DROP TABLE t"} {
		var e *wire.Error
		if err := w.Exec(q); !errors.As(err, &e) || e.Code != 1193 {
			t.Errorf("%s: %v", q, err)
		}
	}
	if err := w.Do([]byte{wire.ComBinlogDump, 0, 0, 0, 0}); !errors.As(err, new(*wire.Error)) {
		t.Error("a dump by position was accepted")
	}
}

func TestSourceRejectsInvalidCredentials(t *testing.T) {
	l := memlog.New(t)
	s := newTestSource(l, Options{})
	for _, c := range []struct{ user, password string }{{"repl", "wrong"}, {"repl", ""}, {"other", "secret"}} {
		conn, server := net.Pipe()
		done := make(chan error, 1)
		go func() {
			done <- newFramer(server, 4096).accept("9.7.4", s.o.User, s.accepted(), 1)
			_ = server.Close()
		}()
		var e *wire.Error
		if err := client.New(conn, client.Options{}).Handshake(client.Config{User: c.user, Password: c.password}); !errors.As(err, &e) || e.Code != 1045 {
			t.Errorf("%+v: %v", c, err)
		}
		if err := <-done; err == nil {
			t.Errorf("%+v was accepted", c)
		}
		_ = conn.Close()
	}
}

// During a password rotation, the source accepts both the old and the new password.
func TestSourceAcceptsBothPasswordsDuringRotation(t *testing.T) {
	s := newTestSource(memlog.New(t), Options{})
	check := func(step string, want map[string]bool) {
		t.Helper()
		for password, in := range want {
			conn, server := net.Pipe()
			done := make(chan error, 1)
			go func() {
				done <- newFramer(server, 4096).accept("9.7.4", s.o.User, s.accepted(), 1)
				_ = server.Close()
			}()
			err := client.New(conn, client.Options{}).Handshake(client.Config{User: "repl", Password: password})
			if aerr := <-done; (err == nil) != in || (aerr == nil) != in {
				t.Errorf("%s, password %q: %v, %v", step, password, err, aerr)
			}
			_ = conn.Close()
		}
	}
	check("at first", map[string]bool{"secret": true, "two": false})
	s.SetPassword("two")
	s.SetPassword("two") // setting the same password again keeps the old password valid
	check("meanwhile", map[string]bool{"secret": true, "two": true, "": false})
	s.DiscardOldPasswords()
	s.DiscardOldPasswords()
	check("afterwards", map[string]bool{"secret": false, "two": true})
	s.SetPassword("three")
	s.SetPassword("four") // two rotations without DiscardOldPasswords between them
	check("again", map[string]bool{"two": false, "three": true, "four": true})
}

func TestHeartbeatPeriodIsParsedFromSetStatement(t *testing.T) {
	for sql, want := range map[string]time.Duration{
		"SET @master_heartbeat_period = 30000001024, @source_heartbeat_period = 30000001024": 30000001024,
		"SET @source_heartbeat_period=5": 5,
		"SET @x = 1":                     0,
		"SET @source_heartbeat_period":   0,
	} {
		if got, _ := parseHeartbeatPeriod(sql); got != want {
			t.Errorf("%s: %v", sql, got)
		}
	}
}

func FuzzCommands(f *testing.F) {
	set, _ := gtid.ParseSet("0a5b1c3e-0000-11ee-b962-0242ac120001:1-5")
	f.Add(relay.AppendDumpRequest(nil, 7, set))
	f.Add([]byte("SET @source_heartbeat_period = 5"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := relay.ParseDumpRequest(b); err == nil && r.Executed == nil {
			t.Fatal("a request without a set")
		}
		_, _ = parseHeartbeatPeriod(string(b))
	})
}

func FuzzEventWriter(f *testing.F) {
	s := &history{}
	s.txn(100, 31)
	f.Add(s.events, 7)
	f.Fuzz(func(t *testing.T, b []byte, chunk int) {
		w := eventWriter{packets: wire.PacketWriter{W: bufio.NewWriter(io.Discard)}}
		chunk = max(1, min(chunk, 1<<20))
		for len(b) > 0 {
			n := min(chunk, len(b))
			if w.write(b[:n]) != nil {
				return
			}
			b = b[n:]
		}
	})
}

func BenchmarkServeFraming(b *testing.B) {
	f := &history{}
	for range 8 {
		f.txn(80, 60, 300, 31)
	}
	all := f.values(1 << 20)
	data := all[0].Encode()
	s := newTestSource(memlog.New(b), Options{})
	cursor, err := journal.Resume(s.journal, memlog.Set(b, gtid.UUID{1}.String()+":1-100"))
	if err != nil {
		b.Fatal(err)
	}
	d := &dump{s: s, ctx: b.Context(), cursor: cursor, sent: &gtid.Set{}}
	d.out = eventWriter{packets: wire.PacketWriter{W: bufio.NewWriterSize(io.Discard, sendBuffer)}}
	d.tables = newDefinitions(d)
	d.buildFilters()
	defer d.keyless.Close()
	var v entry.Value
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() { // each iteration handles eight transactions
		if err := v.Decode(data); err != nil {
			b.Fatal(err)
		}
		if err := eachMissing(cursor, &v, d.send); err != nil {
			b.Fatal(err)
		}
	}
}

func testRelease() string { return "9.7.4" }
