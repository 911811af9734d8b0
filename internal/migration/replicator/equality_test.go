package replicator

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// If the row comparison skips a table that can never be compared, the cut-over is refused until the
// operator accepts that table. Other skipped tables are compared at the end of the cut-over.
func TestTablesThatCannotBeComparedBlockCutOver(t *testing.T) {
	small, keyless := table.Name{Schema: "s", Name: "small"}, table.Name{Schema: "s", Name: "keyless"}
	c := cutover{comparison: &comparison{}}
	c.comparison.startPass()
	c.comparison.rows.Skipped = []importer.Skip{{Table: small}, {Table: keyless, Permanent: true}}
	c.comparison.publish(true, nil)
	if _, err := c.checkRows(t.Context(), State{}, []string{"s.other"}); err == nil || !strings.HasSuffix(hint.Of(err), "--accept s.keyless'") {
		t.Errorf("%v: %s", err, hint.Of(err))
	}
	st := State{Accept: []string{"s.keyless"}}
	if notices, err := c.checkRows(t.Context(), st, st.Accept); err != nil || len(notices) != 1 {
		t.Error(notices, err)
	}
	if remains := c.remainingTables(st, suspectTables{}); remains == nil || !remains(small) || remains(keyless) {
		t.Error("the final comparison does not cover exactly the small table")
	}
}

// If the source may have unlogged changes, a cut-over requires a comparison of rows that started
// after the first attempt to cut over. A second attempt soon afterward can use the same comparison.
func TestPossibleUnloggedChangesRequireNewComparisonAtCutOver(t *testing.T) {
	var c cutover
	first := time.Now()
	large := &api.FollowCompared{Done: first.Add(-time.Hour), RowsTotal: 10 * fewRows}
	if since := c.comparisonStart(first, large, false); !since.IsZero() {
		t.Errorf("an earlier comparison does not count for a cluster: %v", since)
	}
	if since := c.comparisonStart(first.Add(time.Minute), large, true); !since.Equal(first) {
		t.Errorf("a second attempt requires %v, want %v", since, first)
	}
	if later := first.Add(time.Hour); !c.comparisonStart(later, large, true).Equal(later) {
		t.Error("the comparison of an old attempt counts")
	}
}

// The anchor, which is the last position read from the source's binary log, never moves backward.
// It also does not move into a file that was recreated under the same name.
func TestLastReadBinlogPositionOnlyMovesForward(t *testing.T) {
	st := State{Own: "a", Anchor: anchor{"s", "log.000002", 100, 7}}
	var n newestAnchor
	for _, a := range []anchor{{}, {"s", "log.000001", 900, 8}, {"s", "log.000002", 900, 8}} {
		n.advance(st, a)
		if n.get(st) != st.Anchor {
			t.Errorf("the anchor has moved to %v", a)
		}
	}
	next := anchor{"s", "log.000003", 4, 9}
	n.advance(st, next)
	if n.get(st) != next || n.get(State{Own: "b"}) != (anchor{}) {
		t.Errorf("the anchor is %v", n.get(st))
	}
}
