package upstream

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Only the maps of parent tables are marked while the foreign keys are known. After DDL, all are.
func TestTableMapsOfPossibleParentsAreMarked(t *testing.T) {
	o := newFakeBinlog(true)
	for n, schema := range []string{"other", "shop", "", "other"} {
		if o.gtid(binlog.GTID, uint64(n+1)); schema == "" {
			o.query("CREATE TABLE shop.u (id INT)")
		} else {
			o.rows(schema, 10)
		}
	}
	l, r := &fakeLog{}, &stream{fresh: true}
	r.events.parents.known = &foreignKeys{children: map[table.Name][]table.Name{{Schema: "shop", Name: "t"}: {{Schema: "shop", Name: "child"}}}}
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
	if want := []bool{false, true, true}; !slices.Equal(marked, want) {
		t.Errorf("marked: %v, want %v", marked, want)
	}
	if after := r.events.parents.after.String(); !strings.HasSuffix(after, ":3") {
		t.Errorf("the foreign keys are read after %s, and not after the DDL", after)
	}
}
