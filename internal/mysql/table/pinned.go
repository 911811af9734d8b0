package table

import (
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// PinnedVariable is a session variable that must keep its global value in every session that uses a
// table whose expressions depend on the variable. An example is div_precision_increment, for a
// table with a generated column that divides.
//
// The reason is that the server reads such a variable only when it opens the table, in whichever
// session opens it first, even for a SELECT. The table cache keeps the open table with that value,
// and later sessions and the applier reuse it. A replica therefore cannot apply each row with the
// value of the session that wrote the row.
type PinnedVariable struct {
	Name string

	operations []string // the operators and functions that depend on the variable
	formatters []string // date formatting functions, which depend on the variable only if the format includes a month or day name
	unit       string   // the unit of EXTRACT that depends on the variable
}

// PinnedVariables lists the session variables that must keep their global value if a table's stored
// expressions depend on them; see PinnedVariable. The list must not be changed.
var PinnedVariables = [...]PinnedVariable{
	{Name: "div_precision_increment", operations: []string{"/"}},
	{Name: "block_encryption_mode", operations: []string{"aes_encrypt", "aes_decrypt"}},
	{Name: "lc_time_names", operations: []string{"monthname", "dayname"}, formatters: []string{"date_format", "from_unixtime"}},
	// WEEK() takes the format when it is parsed, but EXTRACT reads it for each row.
	{Name: "default_week_format", unit: "week"},
}

var localizedFormat = regexp.MustCompile(`%[MWab]`)

// Affects reports whether the value of an expression depends on the variable. The result can depend
// on a date format string in the expression. Text in double quotes counts as a possible format
// string, even if it was tokenized as an identifier.
func (v PinnedVariable) Affects(expression sqltext.Tokens) bool {
	isLocalized := func(t sqltext.Token) bool {
		return (t.Kind == sqltext.String || (t.Kind == sqltext.Quoted && t.Text[0] == '"')) && localizedFormat.MatchString(t.Text)
	}
	return applies(expression, v.operations) || v.isExtractedIn(expression) ||
		(applies(expression, v.formatters) && slices.ContainsFunc(expression, isLocalized))
}

// isExtractedIn reports whether an expression calls EXTRACT with the unit that depends on the variable.
func (v PinnedVariable) isExtractedIn(e sqltext.Tokens) bool {
	for i := 0; v.unit != "" && i < len(e); i++ {
		if e.Match(i, "extract", "(") && e.Is(i+2, v.unit, "sql_tsi_"+v.unit) {
			return true
		}
	}
	return false
}

// applies reports whether an expression uses one of the given operations, which are operators or
// function names.
func applies(e sqltext.Tokens, operations []string) bool {
	for i, t := range e {
		if t.Is(operations...) && (t.Kind == sqltext.Symbol || e.Is(i+1, "(")) {
			return true
		}
	}
	return false
}
