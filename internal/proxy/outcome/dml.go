package outcome

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// target returns the table whose row changes determine a statement's response, or the zero value.
func (s *Statement) target(o *syntax.Statement) table.Name {
	roles := syntax.Changes
	if copiesRows(o) {
		roles = syntax.Defines
	}
	i := slices.IndexFunc(o.Tables, func(t syntax.Table) bool { return t.Role&roles != 0 })
	if o.Unknown || i < 0 {
		return table.Name{}
	}
	return s.qualified(o.Tables[i])
}

func (s *Statement) qualified(t syntax.Table) table.Name {
	return table.Name{Schema: cmp.Or(t.Schema, s.Schema), Name: t.Name.Name}
}

// rowsResult rebuilds the response to a DML statement, if its row count and its insert ID are certain.
func (s *Statement) rowsResult(o *syntax.Statement, d Done) (r protocol.Result, ok bool) {
	rows := d.Rows
	switch {
	case o.Unknown, s.Analysis.Effects&statement.SetsInsertID != 0:
		return r, false
	case d.Joined != nil:
		return s.joinResult(o, d.Joined)
	case rows == nil || !rows.direct():
		return r, false
	}
	r.AffectedRows = rows.total()
	switch {
	case o.Kind == syntax.Insert, o.Kind == syntax.Replace:
		return s.insertResult(o, rows)
	case o.Begins("load", "data"): // it reports no ID, and LOCAL implies IGNORE
		return r, o.Tables[0].Role == syntax.Inserts && !rows.Table.InsertTriggers && rows.Inserted == r.AffectedRows
	case o.Ignore: // a trigger can fail for a row that has been changed, but is not counted
	case o.Kind == syntax.Delete && o.Main.Joined == 1:
		return r, rows.Deleted == r.AffectedRows
	case o.Kind == syntax.Update && o.Main.Joined == 1 && rows.Updated == r.AffectedRows:
		if !s.Stored && rows.allMatchesChanged(o.Main) {
			r.Info = fmt.Appendf(nil, "Rows matched: %d  Changed: %[1]d  Warnings: 0", rows.Updated)
		}
		return r, r.Info != nil || !s.FoundRows
	}
	return r, false
}

// insertResult rebuilds the response to an INSERT or REPLACE. A row that overwrites another counts twice. If it equals
// that row, it is not logged, but counts once for REPLACE and with CLIENT_FOUND_ROWS.
func (s *Statement) insertResult(o *syntax.Statement, rows *Rows) (r protocol.Result, ok bool) {
	replaces, upserts := o.Kind == syntax.Replace, o.OnDuplicate != nil
	plain := !replaces && !upserts && !o.Ignore
	insert := statement.AsPlainInsert(o.Tokens)
	stored := rows.Inserted + rows.Updated
	allLogged := plain || (insert != nil && stored == uint64(insert.Rows()))
	switch {
	case stored == 0, !replaces && rows.Deleted > 0, !replaces && !upserts && rows.Updated > 0:
		return r, false
	case o.Ignore && (upserts || rows.Table.InsertTriggers), !allLogged && (replaces || (upserts && s.FoundRows)):
		return r, false
	}
	r.AffectedRows = rows.total() + rows.Updated
	if plain && stored > 1 {
		r.Info = fmt.Appendf(nil, "Records: %d  Duplicates: 0  Warnings: 0", stored)
	}
	switch {
	case rows.Table.AutoIncrement == "":
		return r, true
	case allLogged && stored == 1:
		r.InsertID, ok = rows.id(0)
	case insert != nil && (!rows.Table.InsertTriggers || rows.Table.TriggersKeepID) && rows.Updated == 0:
		r.InsertID, ok = rows.id(rows.reportedRow(insert))
	}
	return r, ok
}

// reportedRow returns the index of the stored row whose ID an INSERT reports, or -1 if it is not certain. That is the
// first row with a generated value, or else the statement's last row.
func (r *Rows) reportedRow(insert *statement.PlainInsert) int {
	column := statement.AutoIncrement{Name: r.Table.AutoIncrement, Position: math.MaxInt}
	if len(r.first) > 0 && insert.Width() == len(r.first) { // no column is invisible
		column.Position = r.idPosition(r.first)
	}
	if insert.Generates(column) {
		return 0
	}
	values := insert.Values(column)
	if len(values) != len(r.ids) {
		return -1
	}
	for i, v := range values {
		switch {
		case len(v) != 1:
			return -1
		case (v[0].Kind == sqltext.Number || v[0].Kind == sqltext.String) && v[0].Value() == r.ids[i]:
		case v.Is(0, "null"), v[0].Text == "0":
			return i
		default:
			return -1
		}
	}
	return len(values) - 1
}
