package state

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MaxExecutionTime is the system variable that limits the duration of a query, in milliseconds.
const MaxExecutionTime = "max_execution_time"

// maxLeadingTokens limits the search for the first keyword of a query in parentheses.
const maxLeadingTokens = 8

// timeLimitHint matches the optimizer hints that override that variable, at the start of a text.
var timeLimitHint = regexp.MustCompile(`(?i)^\s*/\*\+[^*]*?\bmax_execution_time\s*[(=]\s*(\d+)\s*\)`)

// TimeLimit returns the time after which the server would end the command with error 3024, or 0. That applies only to a single
// query. The second result is false if the limit is the session's default, and the session has no trackers that report it.
func (c *Command) TimeLimit() (limit time.Duration, known bool) {
	if len(c.Analysis.Statements) != 1 {
		return 0, true
	}
	statements, text, mode := c.executedStatements()
	value, _ := c.session.Variable(MaxExecutionTime)
	unlimited := c.session.tracked && value == "0" && !strings.Contains(text, "/*+")
	if unlimited || len(statements) != 1 || (statements[0].Kind != statement.Select && statements[0].Kind != statement.Update) {
		return 0, true
	}
	tokens := sqltext.Head(text, mode, maxLeadingTokens)
	verb := tokens.SkipAny(0, "(")
	if tokens.Is(verb, "with") {
		tokens = sqltext.Tokenize(text, mode)
		verb = tokens.Find(verb, "select", "update", "delete")
	}
	if !tokens.Is(verb, "select", "table", "values") {
		return 0, true
	}
	if hint := timeLimitHint.FindStringSubmatch(text[tokens[verb].To():]); hint != nil && hint[1] != "0" {
		value = hint[1]
	}
	milliseconds, err := strconv.ParseUint(value, 10, 32)
	return time.Duration(milliseconds) * time.Millisecond, err == nil || c.session.tracked
}
