package batch

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// chain returns n transactions, in which transaction i depends on transaction i-distance.
func chain(n int, distance int64) []transaction {
	txns := make([]transaction, n)
	for i := range txns {
		sequence := int64(i + 1)
		txns[i] = transaction{statements: make([]byte, 500), rowEvents: 4, order: binlog.Order{After: max(0, sequence-distance), Sequence: sequence}}
	}
	return txns
}

func TestBatchSizeIsLimitedToPreserveParallelism(t *testing.T) {
	for _, c := range []struct {
		name     string
		distance int64
		applier  Applier
		want     int
	}{
		{"keeps up", 16, Applier{Workers: 16}, 256},
		{"independent", 1 << 20, Applier{Workers: 16, Behind: true}, 256},
		{"all depend on each other", 1, Applier{Workers: 16, Behind: true}, 256},
		{"few conflicts, many cores", 256, Applier{Workers: 16, Behind: true}, 16},
		{"many conflicts, many cores", 16, Applier{Workers: 16, Behind: true}, 1},
		{"many conflicts, two cores", 16, Applier{Workers: 2, Behind: true}, 256},
		{"many conflicts, data on disk", 16, Applier{Workers: 8, DiskBound: true}, 1},
		{"workers deadlock", 256, Applier{Workers: 16, Behind: true, Serial: true}, 256},
	} {
		if first := plan(chain(windowTransactions, c.distance), c.applier)[0]; first.to != c.want {
			t.Errorf("%s: batches of %d, want %d", c.name, first.to, c.want)
		}
	}
}

func TestBatchIsSplitWhenSessionVariablesChange(t *testing.T) {
	txns := chain(20, 1)
	txns[2].session.TimeZone = []byte("UTC")
	txns[6].session.TimeZone = []byte("UTC")
	txns[9].session.TimeZone = []byte("+09:00")
	txns[15].session.Settings = "other"
	want := []unit{{0, 9, true}, {9, 15, true}, {15, 16, true}, {16, 20, true}}
	got := plan(txns, Applier{})
	for i := range want {
		if len(got) != len(want) || got[i] != want[i] {
			t.Fatalf("units %v, want %v", got, want)
		}
	}
}

func TestSingleTransactionIsBatchIfItHasEnoughRowEvents(t *testing.T) {
	txns := chain(2, 1)
	txns[0].rowEvents, txns[1].rowEvents = minRowEvents-1, minRowEvents
	if got, want := plan(txns, Applier{}), []unit{{0, 1, false}, {1, 2, true}}; !slices.Equal(got, want) {
		t.Errorf("units %v, want %v", got, want)
	}
}

func TestBatchStaysWithinSizeLimit(t *testing.T) {
	txns := chain(9, 1)
	txns[4].statements = make([]byte, maxBytes-1000)
	if got, want := plan(txns, Applier{}), []unit{{0, 4, true}, {4, 5, true}, {5, 9, true}}; !slices.Equal(got, want) {
		t.Errorf("units %v, want %v", got, want)
	}
}
