package syntax

import (
	"iter"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The methods in this file read details that few callers need, and only when they are called.

// Begins reports whether the statement begins with a sequence of lowercase keywords.
func (s *Statement) Begins(keywords ...string) bool { return s.Tokens.Match(0, keywords...) }

// SchemaAfter returns the default schema after the statement, given the one before it.
func (s *Statement) SchemaAfter(before string) string {
	if s.Kind == Use {
		return s.Tokens.At(1).Value()
	}
	return before
}

// Strings returns the values of all string literals, including those of nested statements.
func (s *Statement) Strings() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, t := range s.Tokens {
			if t.Kind == sqltext.String && !yield(t.Value()) {
				return
			}
		}
	}
}

// Preparation describes a PREPARE statement. The names are in lowercase.
type Preparation struct {
	Name     string
	Text     string // if the source is a literal
	Variable string // if the source is a user variable
}

// Preparation describes the statement, and reports whether it is a PREPARE.
func (s *Statement) Preparation() (p Preparation, ok bool) {
	t := s.Tokens
	if !s.Begins("prepare") {
		return p, false
	}
	p.Name = t.At(1).Lower()
	switch {
	case len(t) == 4 && t[3].Kind == sqltext.String:
		p.Text = t[3].Value()
	case len(t) == 5 && t.Match(2, "from", "@") && (t[4].IsName() || t[4].Kind == sqltext.String):
		p.Variable = t[4].Lower()
	}
	return p, true
}

// LoadsServerFile reports whether the statement is a LOAD of a file without the keyword LOCAL.
func (s *Statement) LoadsServerFile() bool {
	infile := s.Tokens.Find(0, "infile")
	return s.Kind == Load && infile > 0 && !s.Tokens.Is(infile-1, "local")
}

// LoadsFunction reports whether the statement creates a loadable function, which has no parameters.
func (s *Statement) LoadsFunction() bool {
	return s.DDL != nil && s.DDL.Is(ddl.Create, ddl.Function) && s.Tokens.Is(s.DDL.Next, "returns")
}

// GlobalGrants returns, in uppercase, the privileges that a GRANT gives at the global level. The
// level * is global if there is no default schema.
func (s *Statement) GlobalGrants(defaultSchema string) (privileges []string) {
	t := s.Tokens
	if !s.Begins("grant") {
		return nil
	}
	on := t.Find(1, "on")
	level := t.Skip(on+1, "table")
	if on < 0 || !t.Is(level, "*") || (!t.Is(level+1, ".") && defaultSchema != "") {
		return nil
	}
	for _, item := range t[1:on].Split(",") {
		var words []string
		for i := 0; item.At(i).IsName() || item.At(i).Kind == sqltext.String; i++ { // a column list can follow
			words = append(words, strings.ToUpper(item[i].Value()))
		}
		if len(words) > 0 {
			privileges = append(privileges, strings.Join(words, " "))
		}
	}
	return privileges
}

// Mergeable reports whether the clauses of a view's definition allow the server to merge its query
// into the statements that use it. Aggregate functions, which also prevent that, are not
// considered.
func (s *Statement) Mergeable() bool {
	b := s.Main
	return b != nil && s.Tokens[:s.DDL.Keyword].Find(0, "temptable") < 0 &&
		!b.Grouped && b.Limit == nil && b.Verb.Find(1, "distinct", "distinctrow") < 0 &&
		!slices.ContainsFunc(s.Blocks, func(other *QueryBlock) bool { return other != b && other.Position == Outermost }) &&
		!slices.ContainsFunc(s.Calls, func(c Routine) bool { return c.Block == b && c.Windowed })
}

// ColumnSources maps the columns of a view, or of a query, to the columns that they show. The names
// are in lowercase. The entry for an expression has no meaning.
func (s *Statement) ColumnSources() map[string]string {
	sources := map[string]string{}
	if s.Main == nil {
		return sources
	}
	var listed []sqltext.Tokens
	if s.DDL != nil && s.Tokens.Is(s.DDL.Next, "(") {
		listed = s.Tokens[s.DDL.Next+1 : s.Tokens.SkipParentheses(s.DDL.Next)].Split(",")
	}
	for i, item := range s.Main.List.Split(",") {
		last := len(item) - 1
		own, source := item.At(last), item.At(last)
		if item.Is(last-1, "as") {
			source = item.At(last - 2)
		} else if item.At(last - 1).IsName() {
			source = item[last-1]
		}
		if i < len(listed) {
			own = listed[i].At(0)
		}
		sources[strings.ToLower(own.Value())] = strings.ToLower(source.Value())
	}
	return sources
}
