package queryevent

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// RoutineChange is what a statement does to a stored routine.
type RoutineChange uint8

// The effects of a statement on a routine.
const (
	RoutineUntouched  RoutineChange = iota // none of the other cases
	RoutineDropped                         // DROP {PROCEDURE | FUNCTION | LIBRARY}
	RoutineCreated                         // CREATE {PROCEDURE | FUNCTION | LIBRARY}
	RoutineUnreadable                      // may create or drop a routine that cannot be identified
	numRoutineChanges = iota
)

// headTokens is enough for any statement up to the token after the name of its object.
const headTokens = 32

// tokenize returns at most limit tokens of a logged statement. If cut is set, or the text ends
// inside a token or comment, it omits the tokens that may be incomplete and reports so.
func tokenize(text string, mode sqltext.Mode, cut bool, limit int) (s sqltext.Tokens, incomplete bool) {
	l := sqltext.NewLexer(text, mode)
	s = l.Take(limit)
	if mode.Encoding != sqltext.UTF8 && s.Match(0, "create", "definer") && !s.DefinesProgram() {
		mode.Encoding = sqltext.UTF8 // RepairCharset could not convert the definer
		return tokenize(text, mode, cut, limit)
	}
	incomplete = cut || l.Unterminated()
	if incomplete && len(s) > 0 && s[len(s)-1].To() == len(text) {
		s = s[:len(s)-1]
	}
	return s, incomplete
}

// parseRoutine returns the routine that a statement creates or drops. Cut means that text is only
// its beginning. Names are in the client's character set, and the schema can be empty.
func parseRoutine(text string, mode sqltext.Mode, cut bool) (Routine, RoutineChange) {
	s, incomplete := tokenize(text, mode, cut, headTokens)
	object := s.Object()
	switch {
	case len(s) == 0 && incomplete:
		return Routine{}, RoutineUnreadable
	case !s.Is(0, "create", "drop"):
		return Routine{}, RoutineUntouched
	case object < 0, s.Is(1, "definer") && !s.Is(2, "="):
		return Routine{}, RoutineUnreadable
	case !s.Is(object, "procedure", "function", "library"):
		return Routine{}, RoutineUntouched
	}
	schema, name, next := objectName(s, s.SkipIfExists(object+1))
	if name == "" || incomplete && next == len(s) {
		return Routine{}, RoutineUnreadable
	}
	r := Routine{Type: strings.ToUpper(s[object].Text), Schema: schema, Name: name}
	if s.Is(0, "drop") {
		return r, RoutineDropped
	}
	return r, RoutineCreated
}

// objectName reads name or schema.name at i; name is empty if there is none. It accepts strings,
// because a statement that was prepared with ANSI_QUOTES can be logged without that mode.
func objectName(s sqltext.Tokens, i int) (schema, name string, next int) {
	if s.Is(i, "if") {
		return "", "", i
	}
	if s.Is(i+1, ".") {
		schema, i = s.At(i).Value(), i+2
	}
	if t := s.At(i); t.IsName() || t.Kind == sqltext.String {
		name = t.Value()
	}
	return schema, name, i + 1
}
