package replicator

import (
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestTablesThatMayHaveUnloggedChangesAreFound(t *testing.T) {
	small, large := table.Name{Schema: "d", Name: "small"}, table.Name{Schema: "d", Name: "large"}
	reading := func(now int64) importer.Activity {
		return importer.Activity{Started: 10, Now: now, Observed: true, Tables: map[table.Name]importer.TableActivity{
			small: {Changed: 50, Rows: 5, Bytes: 1 << 14}, large: {Changed: 50, Rows: 1e6, Bytes: 1 << 30},
		}}
	}
	write := func(now *importer.Activity) {
		for name, t := range now.Tables {
			t.Changed = 100
			now.Tables[name] = t
		}
	}
	for name, c := range map[string]struct {
		change func(before, now *importer.Activity)
		logged bool
		want   string // the required, precautionary and unchecked tables
	}{
		"idle":            {func(_, _ *importer.Activity) {}, false, "[] [] []"},
		"logged writes":   {func(_, now *importer.Activity) { write(now) }, true, "[] [d.small] []"},
		"unlogged writes": {func(_, now *importer.Activity) { write(now) }, false, "[d.small d.large] [] []"},
		"unobserved":      {func(_, now *importer.Activity) { write(now); now.Observed = false }, true, "[] [d.small] [d.large]"},
		"unobserved, few rows": {func(_, now *importer.Activity) {
			now.Tables[large], now.Observed = importer.TableActivity{Changed: 100, Rows: fewRows}, false
		}, true, "[] [d.large] []"},
		"digests full":  {func(_, now *importer.Activity) { write(now); now.Undigested++ }, true, "[] [d.small] [d.large]"},
		"truncated":     {func(_, now *importer.Activity) { now.Tables[large] = importer.TableActivity{} }, false, "[d.large] [] []"},
		"switched":      {func(_, now *importer.Activity) { now.Switches, now.Tables = 1, nil }, true, "[d.small d.large] [] []"},
		"older session": {func(before, _ *importer.Activity) { before.Unlogged = 1 }, true, "[d.small d.large] [] []"},
		"restarted":     {func(_, now *importer.Activity) { now.Started = 150 }, true, "[d.small d.large] [] []"},
	} {
		before, now := reading(100), reading(200)
		c.change(&before, &now)
		s := suspect(before, now, func(table.Name) bool { return c.logged })
		if got := fmt.Sprint(s.required, s.precautionary, s.unchecked); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
