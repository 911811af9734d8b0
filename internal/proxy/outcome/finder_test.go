package outcome

import (
	"errors"
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func commit(at paxos.Instance, thread uint32, n int64) journal.Commit {
	return journal.Commit{Instance: at, Thread: thread, Known: true, GTID: gtid.GTID{GNO: n}}
}

// committedBy selects only the transactions that the connection committed after its last response,
// and selects each transaction once.
func TestCommitsAreFilteredByConnectionAndLogPosition(t *testing.T) {
	log := []journal.Commit{commit(5, 7, 1), commit(6, 8, 2), commit(7, 7, 3), commit(8, 7, 3), commit(9, 7, 4)}
	for after, want := range map[uint64]string{4: "[1 3 4]", 5: "[3 4]", 8: "[4]", 9: "[]"} {
		own, err := committedBy(Lost{After: after, Connection: 7}, log)
		got := []int64{}
		for _, g := range own {
			got = append(got, g.GNO)
		}
		if fmt.Sprint(got) != want || err != nil {
			t.Errorf("after instance %d: %v, %v, want %s", after, got, err, want)
		}
	}
	hidden := append(log, journal.Commit{Instance: 10})
	if _, err := committedBy(Lost{After: 9, Connection: 7}, hidden); !errors.Is(err, errCompressed) {
		t.Errorf("a transaction without a connection ID: %v", err)
	}
	if _, err := committedBy(Lost{After: 10, Connection: 7}, hidden); err != nil {
		t.Errorf("the same before the command: %v", err)
	}
}

func TestAutoIncrementValueIsReadFromRow(t *testing.T) {
	row := rowevent.Row{{Column: "a", Text: "x"}, {Column: "Id", Text: "18446744073709551615"}}
	if n, err := generated(row, "id"); n != 1<<64-1 || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	if n, err := generated(row, ""); n != 0 || err != nil {
		t.Errorf("a table without an AUTO_INCREMENT column: %d, %v", n, err)
	}
	for _, column := range []string{"a", "gone"} {
		if n, err := generated(row, column); err == nil {
			t.Errorf("column %s: %d", column, n)
		}
	}
}

func TestAutoIncrementValueIdentifiesRowOnlyIfColumnIsWholePrimaryKey(t *testing.T) {
	row := func(id string, key ...string) rowevent.Change {
		return rowevent.Change{Key: key, Before: rowevent.Row{{Column: "Id", Text: id}}}
	}
	for _, c := range []struct {
		change rowevent.Change
		column string
		want   bool
	}{
		{row("5", "Id"), "id", true},
		{row("5"), "id", false}, // an AUTO_INCREMENT column must be indexed, but need not be unique
		{row("5", "Id", "part"), "id", false},
		{row("5", "uuid"), "id", false},
		{row("5", "Id"), "", false},
		{row("9007199254740992", "Id"), "id", false}, // as a floating-point number, 9007199254740993 would compare equal
	} {
		if got := identifiesRow(c.change, c.column); got != c.want {
			t.Errorf("%+v, column %q: %v", c.change, c.column, got)
		}
	}
}
