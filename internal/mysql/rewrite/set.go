package rewrite

import "github.com/phxsql/phxsql/internal/sql/sqltext"

type scope uint8

const (
	scopeSession scope = iota
	scopeGlobal
	scopeUser
)

// setItem is one assignment of a SET statement. The variable name is in lowercase. It is empty if
// the item is not a variable assignment.
type setItem struct {
	scope scope
	name  string
	value sqltext.Tokens
}

// parseSet returns the assignments of a SET statement. SET NAMES and SET CHARACTER SET count as
// assignments to character_set_client.
func parseSet(s sqltext.Tokens) []setItem {
	var items []setItem
	current := scopeSession // a scope keyword also applies to the following assignments
	for _, part := range s.From(1).Split(",") {
		if named, ok := scopeOf(part.At(0)); ok {
			current, part = named, part.From(1)
		}
		items = append(items, parseSetItem(part, current))
	}
	return items
}

func scopeOf(t sqltext.Token) (scope, bool) {
	if t.Is("global", "persist", "persist_only") {
		return scopeGlobal, true
	}
	return scopeSession, t.Is("session", "local")
}

func parseSetItem(s sqltext.Tokens, in scope) setItem {
	switch named, ok := scopeOf(s.At(1)); {
	case s.Is(0, "names", "charset", "character", "char"):
		s = s.From(s.Skip(1, "set"))
		return setItem{name: "character_set_client", value: s[:min(len(s), 1)]}
	case s.Is(0, "@"):
		in, s = scopeUser, s[1:]
	case s.Is(0, "@@") && ok && s.Is(2, "."):
		in, s = named, s[3:]
	case s.Is(0, "@@"):
		in, s = scopeSession, s[1:]
	}
	if !s.Is(1, "=", ":=") || len(s) < 3 {
		return setItem{}
	}
	return setItem{in, s[0].Lower(), s[2:]}
}

// copies reports whether the right side of the assignment consists only of the given session
// variable, as in @@name or @@session.name.
func (i setItem) copies(variable string) bool {
	return (len(i.value) == 2 && i.value.Match(0, "@@", variable)) || (len(i.value) == 4 && i.value.Match(0, "@@", "session", ".", variable))
}

// mentions reports whether the right side of the assignment refers to the given user variable.
func (i setItem) mentions(variable string) bool {
	for k := range i.value {
		if i.value.Match(k, "@", variable) {
			return true
		}
	}
	return false
}

// mayHaveSideEffects reports whether evaluating the value can call a function or assign a variable.
func (i setItem) mayHaveSideEffects() bool { return i.value.Find(0, "(", ":=") >= 0 }
