package table

import (
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// PinnedVariable is a session variable that a session must not change while it uses a table whose
// stored expressions depend on the variable. An example is div_precision_increment, for a generated
// column with a division. The server takes the value from whichever session opens the table, even
// for a read. The open table stays in the table cache with that value, and later sessions and the
// applier reuse it. A replica therefore cannot apply each row with the value of the session that
// wrote the row, so all sessions must use the global value.
type PinnedVariable struct {
	Name string

	operations []string // the operators and functions that depend on the variable
	formatters []string // date formatting functions, which depend on the variable only if the format includes a month or day name
}

// PinnedVariables lists the session variables that must keep their global value if a table's stored
// expressions depend on them; see PinnedVariable. The list must not be changed.
var PinnedVariables = [...]PinnedVariable{
	{Name: "div_precision_increment", operations: []string{"/"}},
	{Name: "block_encryption_mode", operations: []string{"aes_encrypt", "aes_decrypt"}},
	{Name: "lc_time_names", operations: []string{"monthname", "dayname"}, formatters: []string{"date_format", "from_unixtime"}},
}

var localizedFormat = regexp.MustCompile(`%[MWab]`)

// Affects reports whether the value of an expression depends on the variable. Text in double quotes
// is treated as a string, even if it was tokenized as an identifier.
func (v PinnedVariable) Affects(expression sqltext.Tokens) bool {
	isLocalized := func(t sqltext.Token) bool {
		return (t.Kind == sqltext.String || t.Kind == sqltext.Quoted && t.Text[0] == '"') && localizedFormat.MatchString(t.Text)
	}
	return applies(expression, v.operations) || applies(expression, v.formatters) && slices.ContainsFunc(expression, isLocalized)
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
