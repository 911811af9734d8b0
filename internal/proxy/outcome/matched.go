package outcome

import (
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// allMatchesChanged reports whether an UPDATE cannot have matched more rows than it has changed, because of a unique
// key or its LIMIT. The log has no trace of a matched row that stays the same.
func (r *Rows) allMatchesChanged(t sqltext.Tokens) bool {
	if at := t.Find(0, "limit"); at >= 0 && t.At(at+1).Text == strconv.FormatUint(r.Updated, 10) {
		return true
	}
	where := t.Find(0, "where")
	if where < 0 {
		return false
	}
	if end := t.Find(where, "order", "limit"); end > 0 {
		t = t[:end]
	}
	allowed := allowedValues{}
	allowed.add(t[where+1:], maxNesting)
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

// maxNesting is the depth of parentheses beyond which conditions are ignored.
const maxNesting = 8

// add records the comparisons with = and IN that a condition joins with AND.
func (a allowedValues) add(condition sqltext.Tokens, depth int) {
	if depth == 0 || condition.Find(0, "or", "xor", "|", ":=", "between", "case", "{", "interval", "select", "with", "table", "values") >= 0 {
		return // an AND may not be the outermost operator
	}
	for _, term := range condition.Split("and") {
		for term.At(0).IsName() && term.Is(1, ".") {
			term = term[2:]
		}
		switch {
		case parenthesized(term):
			a.add(term[1:len(term)-1], depth-1)
		case !term.At(0).IsName():
		case term.Is(1, "="):
			a[term[0].Lower()] = []sqltext.Tokens{term[2:]}
		case term.Is(1, "in") && parenthesized(term[2:]):
			a[term[0].Lower()] = term[3 : len(term)-1].Split(",")
		}
	}
}

func parenthesized(t sqltext.Tokens) bool {
	return len(t) > 2 && t.Is(0, "(") && t.SkipParentheses(0) == len(t)
}
