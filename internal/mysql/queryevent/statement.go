package queryevent

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// RoutineChange is what a statement does to a stored routine.
type RoutineChange uint8

// The effects of a statement on a routine.
const (
	RoutineUntouched  RoutineChange = iota // the statement neither creates nor drops a routine
	RoutineDropped                         // DROP {PROCEDURE | FUNCTION | LIBRARY}
	RoutineCreated                         // CREATE {PROCEDURE | FUNCTION | LIBRARY}
	RoutineUnreadable                      // may create or drop a routine that cannot be identified
	numRoutineChanges = iota
)

// headTokens is how many tokens are read from the start of a DDL statement. It is enough to reach
// the token after the object's name in any statement.
const headTokens = 32

// tokenize returns the first tokens of a logged statement, up to the given limit. The parameter cut
// is true if the text is only the beginning of the statement.
//
// The second result reports whether the text is incomplete, that is, whether cut is true or the
// text ends inside a token or comment. If an incomplete text ends with a token, that token is
// omitted, because it might be truncated.
func tokenize(text string, mode sqltext.Mode, cut bool, limit int) (s sqltext.Tokens, incomplete bool) {
	l := sqltext.NewLexer(text, mode)
	s = l.Take(limit)
	if mode.Encoding != sqltext.UTF8 && s.Match(0, "create", "definer") && !s.DefinesProgram() {
		mode.Encoding = sqltext.UTF8 // the definer is in UTF-8 if the event has not been repaired; see RepairText
		return tokenize(text, mode, cut, limit)
	}
	incomplete = cut || l.Unterminated()
	if incomplete && len(s) > 0 && s[len(s)-1].To() == len(text) {
		s = s[:len(s)-1]
	}
	return s, incomplete
}

// parseRoutine returns the routine that a statement creates or drops. If cut is true, the text is
// only the beginning of the statement. Names are in the client's character set, and the schema can
// be empty.
func parseRoutine(text string, mode sqltext.Mode, cut bool) (Routine, RoutineChange) {
	s, incomplete := tokenize(text, mode, cut, headTokens)
	d := ddl.Parse(s)
	switch {
	case len(s) == 0 && incomplete:
		return Routine{}, RoutineUnreadable
	case d.Verb != ddl.Create && d.Verb != ddl.Drop:
		return Routine{}, RoutineUntouched
	case d.Kind != "" && !d.Is(d.Verb, ddl.Procedure, ddl.Function, ddl.Library):
		return Routine{}, RoutineUntouched
	case d.Unknown, incomplete && d.Next == len(s):
		return Routine{}, RoutineUnreadable
	}
	r := Routine{Type: strings.ToUpper(string(d.Kind)), Schema: d.Object().Schema, Name: d.Object().Name}
	if d.Verb == ddl.Drop {
		return r, RoutineDropped
	}
	return r, RoutineCreated
}
