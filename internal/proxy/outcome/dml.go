package outcome

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var modifiers = []string{"low_priority", "high_priority", "delayed", "quick", "ignore", "into", "from"}

// target returns the table whose row changes determine a statement's response, if any, and the tokens after its name.
func (s *Statement) target(t sqltext.Tokens) (table.Name, sqltext.Tokens) {
	at := t.SkipAny(1, modifiers...)
	switch parsed := ddl.Parse(t); {
	case len(s.Text) > maxText:
		return table.Name{}, nil
	case parsed.Is(ddl.Create, ddl.Table) && copiesRows(t):
		at = parsed.Object().From
	case !t.Is(0, "insert", "replace", "update", "delete"):
		return table.Name{}, nil
	}
	schema, name, next := t.QualifiedName(at)
	return table.Name{Schema: cmp.Or(schema, s.Schema), Name: name}, t.From(next)
}

// rowsResult rebuilds the response to an INSERT, REPLACE, UPDATE or DELETE on one table, if its row count and its
// insert ID are certain.
func (s *Statement) rowsResult(t sqltext.Tokens, rows *Rows) (r protocol.Result, ok bool) {
	if rows == nil || !rows.direct() || s.Analysis.Effects&statement.SetsInsertID != 0 {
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
	case ignores: // a trigger can fail for a row that has been changed, but is not counted
	case t.Is(0, "delete") && rows.Deleted == r.AffectedRows:
		return r, len(rest) == 0 || rest.Is(0, "where", "order", "limit")
	case t.Is(0, "update") && rows.Updated == r.AffectedRows && rest.Is(0, "set"):
		if rows.allMatchesChanged(rest) {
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
	insert := asPlainInsert(t)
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
	// The ID is the first generated value, or else the value in the statement's last row.
	column := statement.AutoIncrement{Name: rows.Table.AutoIncrement, Position: math.MaxInt} // the position is not known
	generatesAll := insert != nil && insert.Generates(column) && !rows.Table.InsertTriggers && rows.Updated == 0
	id, err := generated(rows.first, column.Name)
	r.InsertID = id
	return r, err == nil && (column.Name == "" || generatesAll || (allLogged && stored == 1))
}

// asPlainInsert parses an INSERT or REPLACE as if it had no modifiers and no conflict handling. It can return nil.
func asPlainInsert(t sqltext.Tokens) *statement.PlainInsert {
	verb := sqltext.Tokens{{Kind: sqltext.Word, Text: "INSERT"}}
	t = slices.Concat(verb, t.From(t.SkipAny(1, modifiers...)))
	return statement.ParsePlainInsert(statement.WithoutConflictHandling(t))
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
