package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func (s *Statement) describeSet(t sqltext.Tokens) {
	switch {
	case t.Is(1, "password", "default"): // SET PASSWORD and SET DEFAULT ROLE change accounts, not the session
		return
	case t.Is(1, "role"):
		s.describeRole(t[2:])
		return
	}
	s.Kind = Set
	if !readsData(t) {
		s.Effects &^= ReadsData
	}
	if t.Is(1, "transaction") || (t.Is(2, "transaction") && !t.Is(1, "@")) {
		s.Variables = []string{"transaction_isolation", "transaction_read_only"}
		return
	}
	global := false // a scope keyword also applies to the following assignments
	for _, a := range t[1:].Split(",") {
		if a.Is(0, "global", "persist", "persist_only", "session", "local") {
			global, a = !a.Is(0, "session", "local"), a[1:]
		}
		switch {
		case a.Is(0, "@"):
			value := literal(a.From(3))
			value.Name = a.At(1).Lower()
			value.Variable = systemVariableOf(a.From(3))
			s.assign(value)
		case a.Is(0, "names", "character", "char", "charset"):
			s.describeNames(a)
		case a.Is(0, "@@") && a.Is(1, "session", "local"):
			s.setVariable(a.At(3), a)
		case a.Is(0, "@@") && !a.Is(2, "."):
			s.setVariable(a.At(1), a)
		case !a.Is(0, "@@") && !global:
			s.setVariable(a.At(0), a)
		}
	}
}

// systemVariableOf returns the name if an expression only reads a system variable, without the scope GLOBAL.
func systemVariableOf(t sqltext.Tokens) string {
	if !t.Is(0, "@@") || (len(t) != 2 && (len(t) != 4 || !t.Is(1, "session", "local") || !t.Is(2, "."))) {
		return ""
	}
	return strings.Clone(t[len(t)-1].Lower())
}

// HasOtherScope reports whether a SET statement may assign a variable that does not belong to the session.
func HasOtherScope(t sqltext.Tokens) bool {
	return slices.ContainsFunc(t[1:].Split(","), func(a sqltext.Tokens) bool {
		return a.Is(0, "global", "persist", "persist_only") || (a.Is(0, "@@") && a.Is(2, ".") && !a.Is(1, "session", "local"))
	})
}

func (s *Statement) setVariable(t sqltext.Token, assignment sqltext.Tokens) {
	name := t.Lower()
	s.noteSetting(name, assignment)
	s.Variables = append(s.Variables, name)
	switch name {
	case "collation_connection":
		if s.Collation == "" {
			s.Collation = ReportedCollation
		} else {
			s.Collation = UnknownCollation
		}
	case "character_set_results":
		if s.Collation != "" && s.Collation != DefaultCollation && s.Collation != ReportedCollation {
			s.Collation = UnknownCollation
		}
	case "character_set_connection":
		s.Collation = UnknownCollation
	}
}

// describeNames handles SET NAMES and SET CHARACTER SET.
func (s *Statement) describeNames(a sqltext.Tokens) {
	s.noteSetting("names", a)
	s.Variables = append(s.Variables, "character_set_client", "character_set_results", "collation_connection")
	switch {
	case !a.Is(0, "names") || a.Is(1, "default"):
		s.Collation = UnknownCollation
	case a.Is(2, "collate") && !a.Is(3, "default"):
		s.Collation = a.At(3).Lower()
	default:
		s.Collation = DefaultCollation
	}
}

// describeRole stores the argument of SET ROLE in s.Name, in a form that is independent of
// sql_mode. The argument cannot contain an expression.
func (s *Statement) describeRole(t sqltext.Tokens) {
	var b strings.Builder
	for i, one := range t {
		if i > 0 && !one.Is("@") && !t.Is(i-1, "@") {
			b.WriteByte(' ')
		}
		if one.Kind == sqltext.String || one.Kind == sqltext.Quoted {
			b.WriteString(sqltext.Name(one.Value()))
		} else {
			b.WriteString(one.Text)
		}
	}
	if s.Kind, s.Name = SetRole, b.String(); !charset.IsASCII(s.Name) {
		s.Effects |= SetsRole
	}
}

// literal returns the value of an expression that is a single literal.
func literal(t sqltext.Tokens) Assignment {
	switch {
	case len(t) == 2 && t.Is(0, "-") && t[1].Kind == sqltext.Number:
		return Assignment{Kind: sqltext.Number, Value: "-" + t[1].Text}
	case len(t) == 2 && t.Is(0, "x", "b") && t[1].Kind == sqltext.String:
		return Assignment{Kind: sqltext.Number, Value: t[0].Text + t[1].Text}
	case len(t) != 1:
	case t[0].Kind == sqltext.String:
		return Assignment{Kind: sqltext.String, Value: strings.Clone(t[0].Value())}
	case t[0].Kind == sqltext.Number, t.Is(0, "true", "false"):
		return Assignment{Kind: sqltext.Number, Value: strings.Clone(t[0].Text)}
	case t.Is(0, "null"):
		return Assignment{Kind: sqltext.Word}
	}
	return Assignment{}
}
