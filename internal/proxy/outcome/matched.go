package outcome

import (
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// allMatchesChanged reports whether an UPDATE cannot have matched more rows than it has changed, because of a unique
// key or its LIMIT. The log has no trace of a matched row that stays the same.
func (r *Rows) allMatchesChanged(update *syntax.QueryBlock) bool {
	if update.Limit.At(0).Text == strconv.FormatUint(r.Updated, 10) {
		return true
	}
	allowed := allowedValues{}
	for _, e := range update.Equalities() {
		allowed[e.Name()] = e.Values
	}
	return slices.ContainsFunc(r.Table.Keys, func(key map[string]string) bool { return r.exhausts(key, allowed) })
}

// exhausts reports whether a row has changed for each value of a unique key that the condition allows.
func (r *Rows) exhausts(key map[string]string, allowed allowedValues) bool {
	combinations := uint64(1)
	for column, dataType := range key {
		values := allowed[column]
		combinations *= uint64(len(values))
		ambiguous := func(value sqltext.Tokens) bool { return !equalsOneValue(value, dataType, r.long[column]) }
		if combinations > r.Updated || slices.ContainsFunc(values, ambiguous) {
			return false
		}
	}
	return combinations == r.Updated
}

// equalsOneValue reports whether an expression is a constant that at most one value in a unique index can equal.
// A comparison of different types does not ensure that: 1 equals both '1' and '01'.
func equalsOneValue(t sqltext.Tokens, dataType string, long bool) bool {
	isString := len(t) == 1 && t[0].Kind == sqltext.String
	isNumber := len(t) == 1 && t[0].Kind == sqltext.Number
	isConstant := isString || isNumber || (len(t) == 1 && t.Is(0, "?"))
	switch dataType {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		return (isConstant && !long) || (isNumber && strings.Trim(t[0].Text, "0123456789") == "")
	case "char", "varchar", "date", "datetime":
		return isString
	case "binary", "varbinary":
		introduced := len(t) == 2 && t.Is(0, "x", "_binary") && t[1].Kind == sqltext.String
		return isString || introduced || (isNumber && strings.HasPrefix(t[0].Text, "0x"))
	}
	return false
}

// allowedValues maps lowercase column names to the expressions of which a matching row must equal one.
type allowedValues map[string][]sqltext.Tokens
