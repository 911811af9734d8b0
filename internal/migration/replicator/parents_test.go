package replicator

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// shopWithChild is a server that never applies DDL. Only its table shop.t has a child.
type shopWithChild struct{}

func (shopWithChild) HasExecuted(context.Context, string, time.Duration) (bool, error) {
	return false, nil
}

func (shopWithChild) ShowCreate(context.Context, table.Name) (string, error) {
	return "CREATE TABLE `child` (\n  `id` int,\n  CONSTRAINT `c` FOREIGN KEY (`id`) REFERENCES `t` (`id`)\n)", nil
}

func (shopWithChild) Children(_ context.Context, parent table.Name) ([]table.Name, error) {
	if parent.Schema != "shop" {
		return nil, nil
	}
	return []table.Name{{Schema: "shop", Name: "child"}}, nil
}

// Only the maps of parent tables are marked while the foreign keys are known. DDL makes them unknown
// only if it may add one.
func TestTableMapsOfPossibleParentsAreMarked(t *testing.T) {
	o := newFakeBinlog(true)
	const addKey = "ALTER TABLE shop.u ADD FOREIGN KEY (id) REFERENCES other.t (id)"
	for n, step := range []string{"other", "shop", "CREATE TABLE shop.u (id INT)", "other", addKey, "other"} {
		o.gtid(binlog.GTID, uint64(n+1))
		if strings.Contains(step, " ") {
			o.query(step)
		} else {
			o.rows(step, 10)
		}
	}
	l, r := &fakeLog{}, &stream{fresh: true}
	r.events.parents = parentTables{ctx: t.Context(), replica: shopWithChild{}}
	for _, schema := range []string{"shop", "other"} {
		if r.events.parents.read(table.Name{Schema: schema, Name: "t"}) == nil {
			t.Fatalf("the foreign keys to %s.t were not read", schema)
		}
	}
	if err := read(t, o.out.Bytes(), l, r); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	transactions(t, l) // verifies the checksums
	var marked []bool
	for _, v := range l.values {
		for event := range binlog.LeadingEvents(v.Events) {
			if event.Type() == binlog.TableMap {
				marked = append(marked, event.Body()[6] != 0)
			}
		}
	}
	if want := []bool{false, true, false, true}; !slices.Equal(marked, want) {
		t.Errorf("marked: %v, want %v", marked, want)
	}
	if after := r.events.parents.awaited; !strings.HasSuffix(after, ":5") {
		t.Errorf("the foreign keys are read after %s, and not after the DDL", after)
	}
}
