package outcome

import (
	"cmp"
	"fmt"
	"math"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// target returns the table whose row changes determine a statement's response, if any, and the tokens after its name.
func (s *Statement) target(t sqltext.Tokens) (table.Name, sqltext.Tokens) {
	at := t.SkipAny(1, statement.WriteModifiers...)
	switch parsed := ddl.Parse(t); {
	case len(s.Text) > maxText:
		return table.Name{}, nil
	case parsed.Is(ddl.Create, ddl.Table) && copiesRows(t):
		at = parsed.Object().From
	case t.Match(0, "load", "data"):
		at = t.Find(0, "table") + 1
	case !t.Is(0, "insert", "replace", "update", "delete"):
		return table.Name{}, nil
	}
	return s.tableAt(t, at)
}

func (s *Statement) tableAt(t sqltext.Tokens, at int) (table.Name, sqltext.Tokens) {
	schema, name, next := t.QualifiedName(at)
	return table.Name{Schema: cmp.Or(schema, s.Schema), Name: name}, t.From(next)
}

// rowsResult rebuilds the response to a DML statement, if its row count and its insert ID are certain.
func (s *Statement) rowsResult(t sqltext.Tokens, d Done) (r protocol.Result, ok bool) {
	rows := d.Rows
	switch {
	case s.Analysis.Effects&statement.SetsInsertID != 0:
		return r, false
	case d.Joined != nil:
		return s.joinResult(t, d.Joined)
	case rows == nil || !rows.direct():
		return r, false
	}
	t = statement.WithParameterTypes(t, s.Parameters)
	_, rest := s.target(t)
	ignores := t[:len(t)-len(rest)].Find(0, "ignore") >= 0
	rest = skipAlias(rest)
	r.AffectedRows = rows.total()
	switch {
	case t.Is(0, "insert", "replace"):
		return s.insertResult(t, rows, ignores)
	case t.Is(0, "load"): // it reports no ID, and LOCAL implies IGNORE
		return r, t[:t.Find(0, "table")].Find(0, "replace") < 0 && !rows.Table.InsertTriggers && rows.Inserted == r.AffectedRows
	case ignores: // a trigger can fail for a row that has been changed, but is not counted
	case t.Is(0, "delete") && rows.Deleted == r.AffectedRows:
		return r, len(rest) == 0 || rest.Is(0, "where", "order", "limit")
	case t.Is(0, "update") && rows.Updated == r.AffectedRows && rest.Is(0, "set"):
		if !s.Stored && rows.allMatchesChanged(rest) {
			r.Info = fmt.Appendf(nil, "Rows matched: %d  Changed: %[1]d  Warnings: 0", rows.Updated)
		}
		return r, r.Info != nil || !s.FoundRows
	}
	return r, false
}

// insertResult rebuilds the response to an INSERT or REPLACE. A row that overwrites another counts twice. If it equals
// that row, it is not logged, but counts once for REPLACE and with CLIENT_FOUND_ROWS.
func (s *Statement) insertResult(t sqltext.Tokens, rows *Rows, ignores bool) (r protocol.Result, ok bool) {
	replaces, upserts := t.Is(0, "replace"), statement.IsUpsert(t)
	plain := !replaces && !upserts && !ignores
	insert := statement.AsPlainInsert(t)
	stored := rows.Inserted + rows.Updated
	allLogged := plain || (insert != nil && stored == uint64(insert.Rows()))
	switch {
	case stored == 0, !replaces && rows.Deleted > 0, !replaces && !upserts && rows.Updated > 0:
		return r, false
	case ignores && (upserts || rows.Table.InsertTriggers), !allLogged && (replaces || (upserts && s.FoundRows)):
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

func skipAlias(t sqltext.Tokens) sqltext.Tokens {
	switch {
	case t.Is(0, "as"):
		return t.From(2)
	case t.At(0).IsName() && !t.Is(0, "set", "where", "order", "limit"):
		return t[1:]
	}
	return t
}
