package binlogserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// session is a fake client session with fixed privileges and variables.
type session struct {
	bytes.Buffer
	grants, checksum    string
	executed, forwarded string
	program             string
	caps                uint32
	readWrite           bool
	heartbeat           []byte // the heartbeat period in nanoseconds; nil for none
}

func (s *session) Capabilities() uint32 { return s.caps }
func (s *session) Status() uint16       { return wire.StatusAutocommit }

func (s *session) Port() uint16            { return 3306 }
func (s *session) Stream() (uint32, error) { return 7, nil }
func (s *session) ReadWrite() bool         { return s.readWrite }

func (s *session) Attribute(name string) string {
	return map[string]string{"program_name": s.program}[name]
}

func (s *session) Forward(sql string) { s.forwarded = sql }

func (s *session) Amend(_ string, edit func([]string) []string, _ string) error {
	return writeResultSet(s, []column{{"Grants", typeText}}, [][]string{edit([]string{"GRANT USAGE ON *.* TO `cdc`@`%`", s.grants})[:1]})
}

func (s *session) Query(sql string) ([]string, [][][]byte, error) {
	switch {
	case strings.Contains(strings.ToLower(sql), "grants"):
		return []string{"Grants"}, [][][]byte{{[]byte(s.grants)}}, nil
	case strings.HasPrefix(sql, "SELECT IFNULL("):
		return nil, [][][]byte{{[]byte(s.checksum), s.heartbeat, nil, nil, []byte("7"), []byte("cdc@%"), nil, nil}}, nil
	case sql == "SELECT @@GLOBAL.gtid_executed":
		return nil, [][][]byte{{[]byte(s.executed)}}, nil
	case sql == "SHOW BINARY LOG STATUS":
		return nil, nil, nil
	}
	return nil, nil, fmt.Errorf("the server is asked %q", sql)
}

const reads = "GRANT REPLICATION CLIENT,GROUP_REPLICATION_STREAM ON *.* TO `cdc`@`%`"

// packets returns the payloads that a client received.
func packets(t *testing.T, b []byte) [][]byte {
	t.Helper()
	var all [][]byte
	for seq, continued := byte(1), false; len(b) > 0; seq++ {
		n := wire.PayloadLen(b)
		if b[3] != seq {
			t.Fatalf("packet %d has sequence number %d, want %d", len(all), b[3], seq)
		}
		payload := b[wire.HeaderSize : wire.HeaderSize+n]
		if continued {
			all[len(all)-1] = append(all[len(all)-1], payload...)
		} else {
			all = append(all, slices.Clone(payload))
		}
		continued = n == wire.MaxPayload
		b = b[wire.HeaderSize+n:]
	}
	return all
}

// received runs a binary log dump and returns one line of text for each event, with the event's
// file and position. It omits artificial events (those with log_pos 0), but follows the file
// changes that they announce.
func received(t *testing.T, s *Server, command []byte) ([]string, error) {
	t.Helper()
	x := &session{grants: reads, checksum: "NONE"}
	if err := s.Answer(t.Context(), x, command[0], command[1:], nil); err != nil {
		t.Fatal(err)
	}
	var lines []string
	file, pos := "", uint64(0)
	for i, p := range packets(t, x.Bytes()) {
		if e, ok := wire.ParseError(p); ok {
			return lines, e
		}
		if wire.IsEOF(p) {
			return lines, nil
		}
		event := p[1:]
		if i == 0 { // only the first event has no checksum
			event = binlog.AppendEvent(nil, binlog.Header{Type: binlog.Rotate}, event[binlog.HeaderSize:], 0)
		}
		h, err := binlog.ParseHeader(event)
		if err != nil || !binlog.Verify(event) {
			t.Fatalf("event %d: %+v, %v, or its checksum is wrong", i, h, err)
		}
		switch {
		case h.Type == binlog.Rotate && h.LogPos == 0:
			if file, pos, err = binlog.ParseRotate(event); err != nil {
				t.Fatal(err)
			}
			continue
		case h.LogPos == 0:
			continue
		case pos+uint64(h.Size) > uint64(h.LogPos):
			t.Fatalf("event %d of %d bytes at %s:%d ends at %d", i, h.Size, file, pos, h.LogPos)
		}
		pos = uint64(h.LogPos)
		line := fmt.Sprintf("%s:%d %v %d", file, uint64(h.LogPos)-uint64(h.Size), h.Type, h.Size)
		if tx, err := binlog.ParseGTID(event); err == nil {
			line += " " + tx.GTID.String()
		}
		lines = append(lines, line)
	}
	t.Fatal("the dump has no end")
	return nil, nil
}

// busyLog returns a log with small and large transactions from three successive masters.
func busyLog() *chosen {
	l := newLog()
	for range 3 {
		l.master()
		for i := range 5 {
			l.commit(0, 10, 200*i, 8)
		}
		l.commit(997, 10, 5000, 8)
	}
	return l
}

// A reader that resumes at any event gets the rest of the log, without duplicates.
func TestDumpResumesAtAnyPosition(t *testing.T) {
	s := newTestServer(t, busyLog())
	all, err := received(t, s, dumpCommand("", 4, 0, 0))
	if err != nil || len(all) < 50 {
		t.Fatalf("the whole log has %d events, %v", len(all), err)
	}
	for i, line := range all {
		var pos uint32
		file, _, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(line[len(file)+1:], "%d", &pos); err != nil {
			t.Fatal(err)
		}
		got, err := received(t, s, dumpCommand(file, pos, flagNonBlock, 77))
		if strings.Contains(line, "previous_gtids") {
			got = got[1:] // skip the format description, which the dump sends before this event
		}
		if err != nil || !slices.Equal(got, all[i:]) {
			t.Fatalf("from %s: %v\n%s\nwant\n%s", line, err, strings.Join(got[:min(5, len(got))], "\n"), strings.Join(all[i:min(i+5, len(all))], "\n"))
		}
	}
}

// In a dump, only the first rotate event can lack a checksum. Later rotate events must keep
// their checksum. The packet sequence number wraps around at 256, so it does not identify the first
// event. The test therefore tries all 256 sequence numbers.
func TestLaterRotateEventsKeepTheirChecksum(t *testing.T) {
	for events := range 256 {
		l := newLog()
		l.master()
		l.commit(0, slices.Repeat([]int{8}, events+2)...)
		l.master()
		l.commit(0, 8, 8)
		all, err := received(t, newTestServer(t, l), dumpCommand("", 4, 0, 0))
		if err != nil || !strings.HasPrefix(all[len(all)-1], "binlog.000002:") {
			t.Fatalf("after %d events: %s, %v", events, all[len(all)-1], err)
		}
	}
}

// The sequence_number in GTID events starts again at 1 when the master's mysqld rotates its local
// binary log. The cluster's binary log does not rotate at that point, so its sequence numbers must
// keep increasing. A MySQL 8.4 replica would stop if they restarted within a file.
func TestSequenceNumbersContinueAcrossRotation(t *testing.T) {
	l := newLog()
	l.master()
	for range 3 {
		l.commit(0, 8, 8)
		l.commit(0, 8, 8)
		l.rotated = l.gno
	}
	x := &session{grants: reads, checksum: "CRC32"}
	command := dumpCommand("", 4, 0, 0)
	if err := newTestServer(t, l).Answer(t.Context(), x, command[0], command[1:], nil); err != nil {
		t.Fatal(err)
	}
	var got []int64
	for _, p := range packets(t, x.Bytes()) {
		if tx, err := binlog.ParseGTID(p[1:]); err == nil {
			got = append(got, tx.SequenceNumber)
		}
	}
	if want := []int64{1, 2, 3, 4, 5, 6}; !slices.Equal(got, want) {
		t.Errorf("numbers %v, want %v", got, want)
	}
}

// Events arrive intact, whether they take one packet or several.
func TestDumpDeliversLargeEventsIntact(t *testing.T) {
	l := newLog()
	l.master()
	const head = 1 + binlog.HeaderSize + binlog.ChecksumSize
	l.commit(1<<20, 100, wire.MaxPayload-head, wire.MaxPayload, 8)
	if got, err := received(t, newTestServer(t, l), dumpCommand("", 4, 0, 0)); err != nil || len(got) != 7 {
		t.Errorf("got %v, %v", got, err)
	}
}

// A reader gets only the transactions that are missing from its GTID set. Skipping the other
// transactions does not change the binary log positions of those that are sent.
func TestDumpSkipsExecutedGTIDs(t *testing.T) {
	s := newTestServer(t, busyLog())
	all, err := received(t, s, dumpGTIDCommand(&gtid.Set{}, flagNonBlock))
	if err != nil {
		t.Fatal(err)
	}
	executed := s.o.Journal.Binlog().Executed
	have := &gtid.Set{}
	for g := range executed.All() {
		got, err := received(t, s, dumpGTIDCommand(have, flagNonBlock))
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range got {
			if !slices.Contains(all, line) {
				t.Fatalf("after %v: %s is nowhere in the whole log", have, line)
			}
		}
		text := strings.Join(got, "\n")
		for other := range executed.All() {
			if there := strings.Contains(text+"\n", " "+other.String()+"\n"); there == have.Contains(other) {
				t.Fatalf("after %v: %v is there: %v", have, other, there)
			}
		}
		have.Add(g)
	}
	have.Add(gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{9}}, GNO: 3}) // a transaction that originates on the replica itself
	if _, err := received(t, s, dumpGTIDCommand(have, flagNonBlock)); err != nil {
		t.Errorf("with a transaction of its own: %v", err)
	}
	have.Add(gtid.GTID{Source: gtid.Source{UUID: serverUUID(3)}, GNO: 3000})
	if _, err := received(t, s, dumpGTIDCommand(have, flagNonBlock)); refusedWith(err) != wire.CodeCannotSendBinlog {
		t.Errorf("with a transaction that is not in the log: %v", err)
	}
}

// A dump does not send a transaction until the local mysqld has executed it. If the transaction is
// the first in a new file, the rotation to that file is delayed too. SHOW BINARY LOGS must end at
// the position that the dump has reached.
func TestDumpIsNotAheadOfLocalServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestServer(t, busyLog())
		var applied atomic.Pointer[gtid.Set]
		applied.Store(&gtid.Set{})
		s.o.Executed = func(context.Context) (*gtid.Set, error) { return applied.Load(), nil }
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		go func() {
			command := dumpCommand("", 4, 0, 77)
			_ = s.Answer(ctx, &session{grants: reads, checksum: "CRC32"}, command[0], command[1:], nil)
		}()
		for g := range s.o.Journal.Executed().All() {
			if got, err := received(t, s, dumpCommand("", 4, 0, 0)); refusedWith(err) != wire.CodeUnknown ||
				strings.Contains(strings.Join(got, "\n")+"\n", g.String()+"\n") {
				t.Fatalf("before %v, a non-blocking dump gives %q, %v", g, got, err)
			}
			set := applied.Load().Clone()
			set.Add(g)
			applied.Store(set)
			<-time.After(time.Second)
			logs, _ := answerOf(t, s, 0, "\x03SHOW BINARY LOGS")
			if r := s.Readers()[0]; logs[len(logs)-1] != fmt.Sprintf("%s|%d|No", r.File, r.Position) {
				t.Fatalf("after %v, the reader is at %s:%d, and the files are %q", g, r.File, r.Position, logs)
			}
		}
	})
}

// Log entries without transactions produce no events for a binary log reader. They must therefore
// not postpone the reader's heartbeats.
func TestLogEntriesWithoutTransactionsDoNotDelayHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, x := busyLog(), &session{grants: reads, checksum: "CRC32", heartbeat: []byte("1000000000")}
		s := newTestServer(t, l)
		ctx, leave := context.WithCancel(t.Context())
		go func() {
			defer leave()
			for range 6 {
				<-time.After(900 * time.Millisecond)
				l.add((&entry.Value{Kind: entry.Audit, Node: 1, Events: []byte("{}")}).Encode())
			}
		}()
		command := dumpCommand("", 4, 0, 77)
		_ = s.Answer(ctx, x, command[0], command[1:], nil)
		heartbeats := 0
		for _, p := range packets(t, x.Bytes()) {
			if h, err := binlog.ParseHeader(p[1:]); err == nil && p[0] == wire.MarkOK && h.Type == binlog.Heartbeat {
				heartbeats++
			}
		}
		if heartbeats != 5 {
			t.Errorf("%d heartbeats in 5.4 periods", heartbeats)
		}
	})
}

// The first event of a file (the format description) and the last event (the rotate event) must
// have a timestamp. The first event has the commit time of the file's first transaction. The test
// also checks that a reader can resume at the end of a file, as reported by SHOW BINARY LOGS.
func TestFirstAndLastEventsOfFileHaveTimestamps(t *testing.T) {
	s := newTestServer(t, busyLog())
	x := &session{grants: reads, checksum: "CRC32"}
	command := dumpCommand("", 4, 0, 0)
	if err := s.Answer(t.Context(), x, command[0], command[1:], nil); err != nil {
		t.Fatal(err)
	}
	var heads int
	var ends []uint32
	for _, p := range packets(t, x.Bytes()) {
		switch h, err := binlog.ParseHeader(p[1:]); {
		case err != nil || h.Timestamp != 1_000_000:
		case h.Type == binlog.FormatDescription:
			heads++
		case h.Type == binlog.Rotate:
			ends = append(ends, h.LogPos)
		}
	}
	if heads != 3 || len(ends) != 2 {
		t.Fatalf("%d format descriptions have a time, and rotate events end at %v", heads, ends)
	}
	if logs, _ := answerOf(t, s, 0, "\x03SHOW BINARY LOGS"); logs[0] != fmt.Sprintf("binlog.000001|%d|No", ends[0]) {
		t.Errorf("the first file ends at %d, but the files are %q", ends[0], logs)
	}
	if events, _ := answerOf(t, s, 0, "\x03SHOW BINLOG EVENTS"); !strings.HasSuffix(events[len(events)-1],
		fmt.Sprintf("|Rotate|4242|%d|binlog.000002;pos=4", ends[0])) {
		t.Errorf("the last event is %q", events[len(events)-1])
	}
	want, _ := received(t, s, dumpCommand("binlog.000002", 4, 0, 0))
	if got, err := received(t, s, dumpCommand("binlog.000001", ends[0], 0, 0)); err != nil || !slices.Equal(got, want) {
		t.Errorf("from the end of the first file: %q, %v", got, err)
	}
}

func refusedWith(err error) uint16 {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	return 0
}

func TestDumpRejectsInvalidPositions(t *testing.T) {
	s := newTestServer(t, busyLog())
	for _, c := range []struct {
		file string
		pos  uint32
	}{
		{"mysql-bin.000001", 4}, {"binlog.000000", 4}, {"binlog.000009", 4}, {"binlog.000001", 3}, {"binlog.000001", 1 << 30}, {"binlog.000002", 200},
		{"binlog.000003", 1 << 30},
	} {
		if got, err := received(t, s, dumpCommand(c.file, c.pos, flagNonBlock, 1)); refusedWith(err) != wire.CodeCannotSendBinlog || len(got) > 0 {
			t.Errorf("%s:%d gives %v, %v", c.file, c.pos, got, err)
		}
	}
	for _, grants := range []string{"GRANT USAGE ON *.* TO `GROUP_REPLICATION_STREAM`@`%`", "GRANT GROUP_REPLICATION_STREAM ON `a`.* TO `b`@`%`",
		"GRANT SELECT, REPLICATION CLIENT ON *.* TO `b`@`%`"} {
		x := &session{grants: grants, checksum: "CRC32"}
		if err := s.Answer(t.Context(), x, 0x12, dumpCommand("", 4, 0, 0)[1:], nil); err != nil {
			t.Fatal(err)
		}
		if e, ok := wire.ParseError(packets(t, x.Bytes())[0]); !ok || e.Code != wire.CodePrivilegeNeeded {
			t.Errorf("with %s a dump gives %v", grants, e)
		}
	}
}

// A binary log reader can request transactions that a lagging member does not have yet. The member
// must return a retryable error, not a fatal one, and must serve the reader once its log has caught
// up.
func TestLaggingMemberReturnsRetryableErrorToReader(t *testing.T) {
	l := busyLog()
	s := newTestServer(t, l)
	s.o.CaughtUp = func() (paxos.Instance, bool) { return l.Chosen() + 1, true }
	have := s.o.Journal.Binlog().Executed
	have.Add(gtid.GTID{Source: gtid.Source{UUID: serverUUID(3)}, GNO: l.gno + 1})
	if _, err := received(t, s, dumpGTIDCommand(have, flagNonBlock)); refusedWith(err) != wire.CodeUnknown {
		t.Errorf("ahead of a lagging member: %v", err)
	}
	s.o.CatchUpTimeout = time.Minute
	go func() {
		l.commit(0, 8)
		_ = s.o.Journal.WaitThrough(t.Context(), l.Chosen())
	}()
	if _, err := received(t, s, dumpGTIDCommand(have, flagNonBlock)); err != nil {
		t.Errorf("after the log caught up: %v", err)
	}
}
