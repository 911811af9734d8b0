package binlog

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// numbers is the logical clock of a transaction.
type numbers struct{ last, sequence int64 }

// renumber renumbers a GTID event in place, and reports whether it changed.
func renumber(c *Clock, event []byte) bool {
	next, _ := c.Next(event)
	changed := !bytes.Equal(next, event)
	copy(event, next)
	return changed
}

// Sequence numbers restart at each failover and each binary log rotation. Without renumbering, a
// MySQL 8.4 replica stops with an error at such a restart.
func TestSequenceNumbersIncreaseAcrossBinlogFiles(t *testing.T) {
	type step struct {
		server    uint32
		got, want numbers
	}
	for name, steps := range map[string][]step{
		"one log": {
			{1, numbers{0, 1}, numbers{0, 1}},
			{1, numbers{0, 2}, numbers{0, 2}},
			{1, numbers{2, 5}, numbers{2, 5}},
		},
		"the master begins another log": {
			{1, numbers{12, 14}, numbers{12, 14}},
			{1, numbers{0, 1}, numbers{14, 15}},
			{1, numbers{0, 2}, numbers{14, 16}},
			{1, numbers{2, 3}, numbers{16, 17}},
			{1, numbers{0, 1}, numbers{17, 18}},
		},
		// Server 1 becomes the master again. Its sequence numbers continue from where they stopped,
		// as if server 2 had committed nothing in between.
		"an earlier master returns": {
			{1, numbers{12, 14}, numbers{12, 14}},
			{2, numbers{0, 1}, numbers{14, 15}},
			{1, numbers{3, 20}, numbers{15, 16}},
			{1, numbers{20, 21}, numbers{16, 17}},
		},
		"transaction without a logical clock": {
			{1, numbers{12, 14}, numbers{12, 14}},
			{3, numbers{0, 0}, numbers{0, 0}},
			{1, numbers{13, 15}, numbers{13, 15}},
		},
	} {
		var c Clock
		for i, s := range steps {
			event := AppendGTID(nil, Transaction{
				GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: 7}, Length: 1 << 10, LastCommitted: s.got.last, SequenceNumber: s.got.sequence,
			}, s.server, time.Unix(1_700_000_000, 0), 0)
			changed := renumber(&c, event)
			tx, err := ParseGTID(event)
			if got := (numbers{tx.LastCommitted, tx.SequenceNumber}); err != nil || got != s.want || changed != (s.got != s.want) || !Verify(event) {
				t.Errorf("%s, transaction %d: %+v (%v), want %+v", name, i+1, got, err, s.want)
			}
		}
	}
}

func TestStatementFormatTransactionsAreAppliedSerially(t *testing.T) {
	var c Clock
	for i, want := range []int64{0, 0, 2, 3, 3} { // the third transaction contains statements
		event := AppendGTID(nil, Transaction{
			GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: 7}, Length: 1 << 10, SequenceNumber: int64(i + 1), Statements: i == 2,
		}, 1, time.Unix(1_700_000_000, 0), 0)
		renumber(&c, event)
		if tx, err := ParseGTID(event); err != nil || tx.LastCommitted != want {
			t.Errorf("transaction %d depends on %d (%v), want %d", i+1, tx.LastCommitted, err, want)
		}
	}
}

// A replica detects corruption by the checksum, so renumbering must not give a corrupt event a
// valid checksum.
func TestRenumberingDoesNotHideEventCorruption(t *testing.T) {
	event := AppendGTID(nil, Transaction{GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: 7}, Length: 1 << 10, SequenceNumber: 1},
		1, time.Unix(1, 0), 0)
	event[HeaderSize+3] ^= 1
	if c := (Clock{server: 1, last: 5}); renumber(&c, event) || Verify(event) {
		t.Error("a corrupt event now has a valid checksum")
	}
}

// A tagged GTID event encodes its logical clock as variable-length integers. If the new values do
// not fit, the clock is set to zero, so that the transaction is applied serially.
func TestLogicalClockOfTaggedGTIDEventsIsRewritten(t *testing.T) {
	file, err := os.ReadFile("testdata/mixed-9.7.4.binlog")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for rest := file[MagicSize:]; len(rest) > 0; {
		h, err := ParseHeader(rest)
		if err != nil {
			t.Fatal(err)
		}
		event := rest[:h.Size]
		rest = rest[h.Size:]
		if h.Type != GTIDTagged {
			continue
		}
		found++
		before, err := ParseGTID(event)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			last int64
			want numbers
		}{{40, numbers{40, 41}}, {1 << 40, numbers{0, 0}}} {
			event := append([]byte(nil), event...)
			clock := Clock{server: h.ServerID + 1, last: c.last}
			if !renumber(&clock, event) || !Verify(event) {
				t.Fatal("it was not changed, or its checksum was not")
			}
			want := before
			want.LastCommitted, want.SequenceNumber = c.want.last, c.want.sequence
			if got, err := ParseGTID(event); err != nil || got != want {
				t.Errorf("behind %d: %+v (%v), want %+v", c.last, got, err, want)
			}
		}
	}
	if found == 0 {
		t.Error("the file has no tagged GTID")
	}
}

// No matter how transactions are merged, the sequence numbers have no gaps and all dependencies are
// preserved.
func TestMergedTransactionsKeepTheirDependencies(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := Clock{Workers: int64(rng.IntN(33))}
		numberOf := []int64{0} // the replica's sequence number, indexed by the master's sequence number
		for unit := int64(1); unit <= 150; unit++ {
			var orders []Order
			var event []byte
			var needed int64
			for range 1 + rng.IntN(2)*rng.IntN(20) {
				sequence := int64(len(numberOf))
				after := max(0, sequence-1-rng.Int64N(1<<rng.IntN(11)))
				event = AppendGTID(nil, Transaction{
					GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: sequence}, Length: 1 << 10, LastCommitted: after, SequenceNumber: sequence,
				}, 1, time.Unix(1, 0), 0)
				orders, numberOf = append(orders, c.Read(event)), append(numberOf, unit)
				needed = max(needed, min(numberOf[after], unit-1))
			}
			got, err := ParseGTID(c.Write(event, false, orders...))
			// The variable "most" is the highest acceptable last_committed. A transaction may wait
			// for more predecessors than it depends on, but only because Clock.Workers limits
			// concurrency, or because Clock.recent remembers only a limited number of transactions.
			most := max(needed, unit-cmp.Or(c.Workers, int64(len(c.recent))+1))
			if err != nil || got.SequenceNumber != unit || got.LastCommitted < needed || got.LastCommitted > most {
				t.Fatalf("seed %d: transaction %d has %+v (%v), and needs %d", seed, unit, got, err, needed)
			}
		}
	}
}
