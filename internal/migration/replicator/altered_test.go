package replicator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

func TestTablesAlteredSinceLastComparisonAreSelected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a alterations
		named := func(name string) table.Name { return table.Name{Schema: "Shop", Name: name} }
		later := func() time.Time { return <-time.After(time.Second) }
		a.beginEpoch(1)
		if !a.since(time.Time{})(named("any")) {
			t.Error("without a comparison, a table is not selected")
		}
		a.record([]schema.Pattern{{Schema: "Shop", Name: "before"}})
		covered := later()
		a.beginEpoch(1)
		if a.since(covered) != nil {
			t.Error("a new connection of the same leader selects tables")
		}
		a.record([]schema.Pattern{{Schema: "Shop", Name: "After"}})
		if is := a.since(covered); !is(named("after")) || is(named("before")) || is(named("any")) {
			t.Error("want exactly the altered table to be selected")
		}
		a.beginEpoch(3)
		if !a.since(covered)(named("any")) {
			t.Error("DDL that another leader has read is not accounted for")
		}
	})
}
