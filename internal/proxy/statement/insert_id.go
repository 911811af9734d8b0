package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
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
	insert, upsert := AsPlainInsert(t), upsertClause(t)
	if insert == nil || column.Name == "" || setsInsertID(t[:upsert]) {
		return IDUnknown
	}
	ignores := t[:t.SkipAny(1, WriteModifiers...)].Find(1, "ignore") >= 0
	inserted := insert.effect(column)
	switch {
	case ignores && insert.Values(column) != nil && affected != uint64(insert.Rows()):
		// With NO_AUTO_VALUE_ON_ZERO, the response can have the value that was generated for a skipped row.
		return IDUnknown
	case upsert == len(t):
		return inserted
	case ignores, insert.Rows() != 1:
		return IDUnknown
	}
	// An update that only InnoDB finds to be without effect reports the row's ID, and counts once without CLIENT_FOUND_ROWS.
	// That happens if it assigns NULL again to a column with another default.
	switch updated := updateEffect(t.From(upsert+4), column); {
	case affected == 2, updated == inserted:
		return updated
	case affected == 1 && foundRows && inserted == IDReported:
		return IDReported
	}
	return IDUnknown
}

// updateEffect examines the assignments after ON DUPLICATE KEY UPDATE.
func updateEffect(assignments sqltext.Tokens, column AutoIncrement) IDEffect {
	effect := IDUnchanged
	for _, a := range assignments.Split(",") {
		switch {
		case !setsInsertID(a):
		case len(a) == 6 && a.Match(1, "=", "last_insert_id", "(") && a[0].Lower() == column.Name && a[4].Lower() == column.Name:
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

// InsertHead returns the tokens of an INSERT or REPLACE that precede its rows, or nil if the tokens end before those.
func InsertHead(t sqltext.Tokens) sqltext.Tokens {
	return t[:max(t.Find(1, "values", "select"), 0)]
}
