package ddl

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func without(text string, tokens sqltext.Tokens) string {
	e := sqltext.Editor{Text: text}
	e.Remove(tokens)
	return e.String()
}

// WithoutDefiner removes the DEFINER clause from the definition of a view or a stored program.
func WithoutDefiner(text string, mode sqltext.Mode) string {
	return without(text, definerClause(text, mode))
}

// WithTriggerTable replaces the table in CREATE TRIGGER with a name that is quoted as necessary. It
// reports false if the text is no such statement.
func WithTriggerTable(text string, mode sqltext.Mode, table string) (string, bool) {
	s, e := sqltext.Head(text, mode, headTokens), sqltext.Editor{Text: text}
	d := Parse(s)
	if d.Unknown || !d.Is(Create, Trigger) {
		return text, false
	}
	e.Replace(s[d.On.From:d.On.To], table)
	return e.String(), true
}

// DisabledOnReplica changes the status DISABLE in CREATE EVENT to DISABLE ON REPLICA.
func DisabledOnReplica(text string, mode sqltext.Mode) string {
	s, e := sqltext.Tokenize(text, mode), sqltext.Editor{Text: text}
	if at := s.Find(Parse(s).Next, "disable", "do"); s.Is(at, "disable") && !s.Is(at+1, "on") {
		e.InsertAfter(s[at], "ON REPLICA")
	}
	return e.String()
}

// WithIfExists adds IF EXISTS to a DROP statement that lacks it.
func WithIfExists(text string, mode sqltext.Mode) string {
	s, e := sqltext.Head(text, mode, headTokens), sqltext.Editor{Text: text}
	if d := Parse(s); d.Verb == Drop && d.Kind != "" && !d.Conditional {
		e.InsertAfter(s[d.Keyword], "IF EXISTS")
	}
	return e.String()
}

// WithObjects removes objects from a statement that lists several. For example, DROP TABLE a, b
// becomes DROP TABLE a. The slice has an element for each of Statement.Objects, and at least one of
// them must be true.
func WithObjects(text string, mode sqltext.Mode, keep []bool) string {
	s, e := sqltext.Tokenize(text, mode), sqltext.Editor{Text: text}
	d, kept := Parse(s), false
	for i, n := range d.Objects[:min(len(d.Objects), len(keep))] {
		if i > 0 && !(kept && keep[i]) {
			e.Remove(s[n.From-1 : n.From]) // the comma
		}
		end := d.Next
		if i+1 < len(d.Objects) {
			end = d.Objects[i+1].From - 1
		}
		if !keep[i] {
			e.Remove(s[n.From:end])
		}
		kept = kept || keep[i]
	}
	return e.String()
}

// WithoutStrings returns at most limit tokens of a statement, without comments, and with ? for each
// string and each hexadecimal or bit literal. The result ends with "..." if it reaches the limit.
func WithoutStrings(text string, mode sqltext.Mode, limit int) string {
	s := sqltext.Head(text, mode, limit)
	text = s.JoinFunc(func(t sqltext.Token) string {
		if t.Kind == sqltext.String || (t.Kind == sqltext.Number && strings.ContainsAny(t.Text, "xb")) {
			return "?"
		}
		return t.Text
	})
	if len(s) == limit {
		text += "..."
	}
	return text
}
