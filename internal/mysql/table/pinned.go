package table

import (
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// PinnedVariable is a variable on which stored values of expressions can depend, and that the log cannot
// carry with rows. The server takes it from whichever session opens the table, even to read it, and later
// sessions and the applier reuse that instance. So only sessions with the global value may use such a table.
type PinnedVariable struct {
	Name string

	operations []string // the operators and functions that read it
	formatters []string // the functions that read it only for a format with the name of a month or a day
}

// PinnedVariables lists all such variables. It must not be changed.
var PinnedVariables = [...]PinnedVariable{
	{Name: "div_precision_increment", operations: []string{"/"}},
	{Name: "block_encryption_mode", operations: []string{"aes_encrypt", "aes_decrypt"}},
	{Name: "lc_time_names", operations: []string{"monthname", "dayname"}, formatters: []string{"date_format", "from_unixtime"}},
}

var localizedFormat = regexp.MustCompile(`%[MWab]`)

// Affects reports whether the value of an expression depends on the variable. Text in double quotes counts
// as a string, even if it was tokenized as an identifier.
func (v PinnedVariable) Affects(expression sqltext.Tokens) bool {
	isLocalized := func(t sqltext.Token) bool {
		return (t.Kind == sqltext.String || t.Kind == sqltext.Quoted && t.Text[0] == '"') && localizedFormat.MatchString(t.Text)
	}
	return applies(expression, v.operations) || applies(expression, v.formatters) && slices.ContainsFunc(expression, isLocalized)
}

// applies reports whether an expression has one of the operators, or calls one of the functions.
func applies(e sqltext.Tokens, operations []string) bool {
	for i, t := range e {
		if t.Is(operations...) && (t.Kind == sqltext.Symbol || e.Is(i+1, "(")) {
			return true
		}
	}
	return false
}
