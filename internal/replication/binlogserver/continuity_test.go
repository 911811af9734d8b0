package binlogserver

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// refusalOf returns the error that a program gets for a dump command, or nil.
func refusalOf(t *testing.T, s *Server, program string, command []byte) *wire.Error {
	t.Helper()
	x := &session{grants: reads, checksum: "CRC32", program: program}
	if err := s.Answer(t.Context(), x, command[0], command[1:], nil); err != nil {
		t.Fatal(err)
	}
	all := packets(t, x.Bytes())
	refusal, refused := wire.ParseError(all[len(all)-1])
	if !refused {
		return nil
	}
	if len(all) > 1 {
		t.Fatalf("%d packets were sent before %v", len(all)-1, refusal)
	}
	return refusal
}

// logOfMasters returns a log in which three servers take turns as the master, and its GTIDs in order.
func logOfMasters(random *rand.Rand) (l *chosen, order []gtid.GTID) {
	l = newLog()
	last := map[uint64]int64{}
	for range 1 + random.IntN(5) {
		l.master()
		epoch, server := l.epoch, random.Uint64N(3)
		for range random.IntN(4) {
			l.epoch, l.gno = server, last[server]
			txn, events := l.transaction(8, 8, 8)
			l.epoch, last[server] = epoch, l.gno
			l.put(txn, events, 0)
			order = append(order, txn.GTID)
		}
	}
	return l, order
}

// lacksEndOfRun is the model: the set lacks a transaction after which the UUID changes, and has a later one.
func lacksEndOfRun(order []gtid.GTID, set *gtid.Set) bool {
	for i, g := range order {
		for _, later := range order[i+1:] {
			if !set.Contains(g) && order[i+1].Source != g.Source && set.Contains(later) {
				return true
			}
		}
	}
	return false
}

// A set that would make a tool skip or repeat a master's transactions is refused before any event is
// sent. Every other set is served, and so is any set of a replica, mysqlbinlog or a standby cluster.
func TestSetsThatOmitTheEndOfATermAreRefused(t *testing.T) {
	outcomes := map[bool]int{}
	for seed := range uint64(150) {
		random := rand.New(rand.NewPCG(seed, 0))
		l, order := logOfMasters(random)
		s := newTestServer(t, l)
		for range 20 {
			set, flips := &gtid.Set{}, random.IntN(4)
			prefix := random.IntN(len(order) + 1)
			for i, g := range order {
				if flipped := random.IntN(8) < flips; flipped != (i < prefix) {
					set.Add(g)
				}
			}
			if !s.containsReaderSet(set) {
				t.Fatalf("seed %d: the log lacks a part of %v", seed, set)
			}
			command, want := dumpGTIDCommand(set, flagNonBlock), lacksEndOfRun(order, set)
			outcomes[want]++
			if got := refusalOf(t, s, "", command); (got != nil) != want || (want && got.Code != wire.CodeCannotSendBinlog) {
				t.Fatalf("seed %d: log %v, set %v: got %v, want a refusal: %v", seed, order, set, got, want)
			}
			for _, program := range []string{"mysqld", "mysqlbinlog"} {
				if got := refusalOf(t, s, program, command); got != nil {
					t.Fatalf("seed %d: %s with %v: %v", seed, program, set, got)
				}
			}
			binary.LittleEndian.PutUint32(command[3:], binlog.ClusterReplicaID)
			if got := refusalOf(t, s, "", command); got != nil {
				t.Fatalf("seed %d: a standby cluster with %v: %v", seed, set, got)
			}
		}
	}
	if outcomes[true] < 300 || outcomes[false] < 300 {
		t.Errorf("%d sets were refused and %d served, want at least 300 of each", outcomes[true], outcomes[false])
	}
}

// A member that lags cannot judge a set with the UUID of a newer master, so the reader must try again.
func TestUnknownUUIDNeedsAnUpToDateLog(t *testing.T) {
	l := busyLog()
	s := newTestServer(t, l)
	set := &gtid.Set{}
	set.Add(gtid.GTID{Source: gtid.Source{UUID: serverUUID(4)}, GNO: 1})
	s.o.CaughtUp = func() (paxos.Instance, bool) { return l.Chosen() + 1, true }
	if got := refusalOf(t, s, "", dumpGTIDCommand(set, flagNonBlock)); got == nil || got.Code != wire.CodeUnknown {
		t.Errorf("got %v, want error %d", got, wire.CodeUnknown)
	}
}

// A reader that claims to have exactly the purged transactions is refused if it was last
// seen before their end. After a new snapshot, it is served.
func TestRegisteredReaderCannotJumpOverPurgedLog(t *testing.T) {
	l := newLog()
	l.master()
	l.commit(0, 8, 8, 8)
	l.master()
	for range 7 {
		l.commit(0, 8, 1<<20, 8) // the journal takes a checkpoint every 4 MiB
	}
	s := newTestServer(t, l)
	l.trimmed.Store(5)
	log := s.o.Journal.Binlog()
	oldest, err := journal.ReadFor(s.o.Journal, &gtid.Set{})
	if err != nil || log.Purged.Empty() || log.Purged.Equal(log.Executed) {
		t.Fatalf("purged %v of %v, %v", log.Purged, log.Executed, err)
	}
	early := journal.Position{File: 1, Pos: 300}
	for _, c := range []struct {
		name       string
		set        *gtid.Set
		seen       journal.Position
		registered bool
		refused    bool
	}{
		{"jump", log.Purged, early, true, true},
		{"new snapshot", log.Executed, early, true, false},
		{"seen at the oldest position", log.Purged, oldest.Files().Position(), true, false},
		{"never seen", log.Purged, early, false, false},
	} {
		s.o.LastSeen = func(Reader) (string, journal.Position, bool) { return "cdc", c.seen, c.registered }
		got := refusalOf(t, s, "", dumpGTIDCommand(c.set, flagNonBlock))
		if (got != nil) != c.refused || (c.refused && !strings.Contains(got.Message, "phxsql reader forget cdc")) {
			t.Errorf("%s: got %v, want a refusal: %v", c.name, got, c.refused)
		}
	}
}

// silentHistory can send the whole log, but reports the extent of a log that begins later. That happens when the member with
// the older log responds too slowly.
type silentHistory struct {
	History
	extent journal.Binlog
}

func (h silentHistory) Binlog() journal.Binlog { return h.extent }

func TestRegisteredReaderWhoseLogIsFoundIsServed(t *testing.T) {
	s := newTestServer(t, busyLog())
	extent := s.o.Journal.Binlog()
	extent.Start = journal.Position{File: 3, Pos: 300}
	extent.Purged = extent.Executed
	s.o.History = silentHistory{s.o.History, extent}
	s.o.LastSeen = func(Reader) (string, journal.Position, bool) { return "cdc", journal.Position{File: 1, Pos: 300}, true }
	set := &gtid.Set{}
	set.Add(gtid.GTID{Source: gtid.Source{UUID: serverUUID(1)}, GNO: 1})
	if got := refusalOf(t, s, "", dumpGTIDCommand(set, flagNonBlock)); got != nil {
		t.Error(got)
	}
}

// The final position of a stream can be recorded, however short the stream was.
func TestFinalPositionOfAStreamIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestServer(t, busyLog())
		var final []Reader
		s.o.StreamEnding = func() { final = s.Readers() }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		command := dumpCommand("", 4, 0, 77)
		err := s.Answer(ctx, &session{grants: reads, checksum: "CRC32"}, command[0], command[1:], nil)
		if len(final) != 1 || final[0].File != "binlog.000003" || final[0].Behind != 0 {
			t.Errorf("the stream ended with %v at %+v, want the end of the log", err, final)
		}
	})
}
