package rowsearch

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/charset"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// Effect is what a logged statement may have done to a table.
type Effect struct {
	// Mentioned reports that the statement names the table or drops its schema.
	Mentioned bool
	// Replaced reports that rows were removed or exchanged without row events: the table or one of
	// its partitions was dropped, truncated or renamed.
	Replaced bool
	// Written reports DML that was logged in statement format.
	Written bool
	// Removed lists the columns that were dropped or renamed, and Modified those that were redefined.
	Removed, Modified []string
}

// Statement is a tokenized statement from the log.
type Statement struct {
	schema string
	// tokenizations holds the tokens for each sql_mode that can affect the result.
	tokenizations []sqltext.Tokens
}

// ParseStatement tokenizes a statement that ran with the given default schema.
func ParseStatement(schema, text string) Statement {
	modes := []sqltext.Mode{{}}
	if strings.ContainsAny(text, `"\`) {
		modes = append(modes, sqltext.Mode{ANSIQuotes: true}, sqltext.Mode{NoBackslashEscapes: true}, sqltext.Mode{ANSIQuotes: true, NoBackslashEscapes: true})
	}
	s := Statement{schema: schema}
	for _, mode := range modes {
		s.tokenizations = append(s.tokenizations, sqltext.Tokenize(text, mode))
	}
	return s
}

// MayName reports whether an identifier in a statement can refer to name. It ignores case, and an
// identifier that is not UTF-8 can refer to any name that is not ASCII.
func MayName(written, name string) bool {
	return strings.EqualFold(written, name) || !utf8.ValidString(written) && !charset.IsASCII([]byte(name))
}

// EffectOn returns the effect on a table, or on any table if both names are empty. In case of
// doubt, it reports an effect.
func (s Statement) EffectOn(schema, table string) Effect {
	var e Effect
	for _, tokens := range s.tokenizations {
		object := tokens.Object()
		if tokens.Is(0, "drop") && tokens.Is(object, "database", "schema") {
			if table == "" || slices.ContainsFunc(tokens.From(object+1), func(t sqltext.Token) bool { return MayName(t.Value(), schema) }) {
				e.Mentioned, e.Replaced = true, true
			}
			continue
		}
		if at := s.find(tokens, max(object, 0)+1, schema, table); at >= 0 {
			e.add(tokens, at == object+1)
		}
	}
	return e
}

// find returns the index of the first reference to the table at or after from, or -1.
func (s Statement) find(tokens sqltext.Tokens, from int, schema, table string) int {
	for i := from; i < len(tokens); {
		in, name, next := tokens.QualifiedName(i)
		if in == "" {
			in = s.schema
		}
		if table == "" || next > i && MayName(in, schema) && MayName(name, table) {
			return i
		}
		i = max(next, i+1)
	}
	return -1
}

// add records the effect of a statement that mentions the table, as its subject or elsewhere.
func (e *Effect) add(tokens sqltext.Tokens, subject bool) {
	e.Mentioned = true
	switch {
	case tokens.Is(0, "truncate"), tokens.Is(0, "drop", "rename") && tokens.Is(1, "table", "tables"):
		e.Replaced = true
	case tokens.Is(0, "insert", "replace", "update", "delete", "with"):
		e.Written = true
	case tokens.Is(0, "alter") && tokens.Is(1, "table"):
		_, _, next := tokens.QualifiedName(2)
		for _, clause := range tokens.From(next).Split(",") {
			if subject || clause.Is(0, "exchange") {
				e.addClause(clause)
			}
		}
	}
}

// addClause records the effect of one clause of ALTER TABLE.
func (e *Effect) addClause(clause sqltext.Tokens) {
	at := 1
	if clause.Is(1, "column") {
		at = 2
	}
	column := clause.At(at).Value()
	switch {
	case clause.Is(1, "index", "key", "primary", "foreign", "check", "constraint"):
	case clause.Is(0, "exchange", "truncate", "discard", "import"),
		clause.Is(0, "drop") && clause.Is(1, "partition"),
		clause.Is(0, "rename") && at == 1:
		e.Replaced = true
	case clause.Is(0, "modify"), clause.Is(0, "change") && strings.EqualFold(column, clause.At(at+1).Value()):
		e.Modified = append(e.Modified, column)
	case clause.Is(0, "drop", "rename", "change"):
		e.Removed = append(e.Removed, column)
	}
}

// ParseXA splits an XA statement, as the server logs it, into its verb and its XID.
func ParseXA(text string) (verb, xid string, ok bool) {
	rest, ok := strings.CutPrefix(text, "XA ")
	if !ok {
		return "", "", false
	}
	verb, xid, _ = strings.Cut(strings.TrimSuffix(rest, " ONE PHASE"), " ")
	return verb, strings.ToLower(xid), true
}
