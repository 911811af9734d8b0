package consistency

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// definitionsOf returns the definitions of a table's generated columns and columns with an
// expression default, by column name; see RowSums.Columns.
func definitionsOf(ctx context.Context, s Session, t Table) (map[string]string, error) {
	d, err := describe(ctx, s, t)
	if err != nil || len(d.Columns) == 0 {
		return nil, err
	}
	shown, err := table.ShowCreate(ctx, s, "TABLE "+name(t))
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, c := range d.Columns {
		if c.Expression != "" {
			found[c.Name] = c.Clause(shown["Create Table"])
		}
	}
	return found, nil
}

// redefine copies the master's definitions of generated columns and expression defaults to the
// local table, with ALTER TABLE. It reports whether any definition differed. Definitions can differ
// because the server embeds some session settings in them. For example, with default_week_format =
// 3, WEEK(d) is stored as week(d, 3).
func (r *repair) redefine(ctx context.Context, master RowSums) (bool, error) {
	e, sum, err := extentOf(ctx, r.s, r.chunk)
	if err != nil || sum != (Sum{}) || e.shape != master.Sum.Shape || (Sum{Computed: e.computed}).same(Sum{Computed: master.Sum.Computed}) {
		return false, err
	}
	own, err := definitionsOf(ctx, r.s, r.chunk.Table)
	if err != nil {
		return false, err
	}
	var changes, before []string
	for _, c := range slices.Sorted(maps.Keys(master.Columns)) {
		if own[c] != master.Columns[c] {
			changes, before = append(changes, "MODIFY COLUMN "+master.Columns[c]), append(before, own[c])
		}
	}
	if len(changes) == 0 {
		return false, errStillDiffers
	}
	if err := r.begin(); err != nil {
		return false, err
	}
	if err := r.guards.Keep(r.comment("the columns were defined as " + strings.Join(before, ", "))); err != nil {
		return false, err
	}
	return true, r.exec(ctx, "ALTER TABLE "+name(r.chunk.Table)+" "+strings.Join(changes, ", "))
}
