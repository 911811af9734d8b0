package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// The ID in the response to an INSERT is the first value that the statement has generated for a stored row. Only such
// a value becomes LAST_INSERT_ID(). Without one, the response has the argument of LAST_INSERT_ID(expr), or else the value
// of the last row that the statement has examined.

// IDEffect says what a statement whose response has an ID has done to LAST_INSERT_ID().
type IDEffect uint8

// The effects.
const (
	IDUnknown   IDEffect = iota
	IDReported           // it has become the ID in the response
	IDUnchanged          // it has kept its value
)

// IDEffectOf examines an INSERT or REPLACE whose response has an ID other than 0, and the given number of affected rows.
// The flag says that the session has CLIENT_FOUND_ROWS. No trigger may assign the column. If the statement calls
// LAST_INSERT_ID(expr), it may not run any stored program.
func IDEffectOf(t sqltext.Tokens, column AutoIncrement, affected uint64, foundRows bool) IDEffect {
	s := syntax.Parse(t)
	insert, ignores := plainInsertOf(s), s.Ignore
	if insert == nil || column.Name == "" || setsInsertIDOutsideUpdate(s) {
		return IDUnknown
	}
	inserted := insert.effect(column)
	switch {
	case ignores && insert.Values(column) != nil && affected != uint64(insert.Rows()):
		// With NO_AUTO_VALUE_ON_ZERO, the response can have the value that was generated for a skipped row.
		return IDUnknown
	case s.OnDuplicate == nil:
		return inserted
	case ignores, insert.Rows() != 1:
		return IDUnknown
	}
	// An update that only InnoDB finds to be without effect reports the row's ID, and counts once without CLIENT_FOUND_ROWS.
	// That happens if it assigns NULL again to a column with another default.
	switch updated := updateEffect(s.OnDuplicate, column); {
	case affected == 2, updated == inserted:
		return updated
	case affected == 1 && foundRows && inserted == IDReported:
		return IDReported
	}
	return IDUnknown
}

func setsInsertIDOutsideUpdate(s *syntax.Statement) bool {
	return slices.ContainsFunc(s.Rows, setsInsertID) || setsInsertID(s.Source) ||
		slices.ContainsFunc(s.Assignments, func(a syntax.Assignment) bool { return setsInsertID(a.Value) })
}

// updateEffect examines the assignments after ON DUPLICATE KEY UPDATE.
func updateEffect(assignments []syntax.Assignment, column AutoIncrement) IDEffect {
	effect := IDUnchanged
	for _, a := range assignments {
		switch v := a.Value; {
		case !setsInsertID(v):
		case len(v) == 4 && v.Match(0, "last_insert_id", "(") && a.Column() == column.Name && v[2].Lower() == column.Name:
			effect = IDReported
		default:
			return IDUnknown
		}
	}
	return effect
}

// effect is for a statement that has inserted a row, and has not updated any.
func (p *PlainInsert) effect(column AutoIncrement) IDEffect {
	if p.Generates(column) {
		return IDReported
	}
	values := p.Values(column)
	switch {
	case values == nil:
	case all(values, leavesValueToServer): // with NO_AUTO_VALUE_ON_ZERO, the response would have had the ID 0
		return IDReported
	case all(values, isPositiveInteger):
		return IDUnchanged
	}
	return IDUnknown
}

func all(values []sqltext.Tokens, holds func(sqltext.Token) bool) bool {
	return !slices.ContainsFunc(values, func(v sqltext.Tokens) bool { return len(v) != 1 || !holds(v[0]) })
}

func leavesValueToServer(t sqltext.Token) bool { return t.Is("null", "default") || t.Text == "0" }

func isPositiveInteger(t sqltext.Token) bool {
	return t.Kind == sqltext.Number && t.Text[0] != '0' && strings.Trim(t.Text, "0123456789") == ""
}

// InsertHead replaces the rows of a truncated INSERT or REPLACE by a query whose values are not
// known. It returns nil if the tokens end before the rows.
func InsertHead(t sqltext.Tokens) sqltext.Tokens {
	rows := t.Find(1, "values", "select")
	if rows < 0 {
		return nil
	}
	return append(t[:rows:rows], sqltext.Token{Kind: sqltext.Word, Text: "SELECT"}, sqltext.Token{Kind: sqltext.Symbol, Text: "?"})
}
