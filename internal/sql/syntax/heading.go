package syntax

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Heading is what the first words of a statement tell. Reading it takes the same time for a
// statement of any length.
type Heading struct {
	// Verb is the first word in lowercase, or "" if the text does not begin with a word.
	Verb string
	// Object is the keyword that completes the verb, in lowercase: "view" in CREATE OR REPLACE
	// VIEW, "start" in XA START, and "to" in ROLLBACK WORK TO. For other statements, it is the
	// second word.
	Object string
	// IsDDL is set for a statement that package ddl reads, and Defines is the kind of its objects.
	IsDDL   bool
	Defines ddl.Kind
}

// headingTokens is enough to reach the kind of object in any DDL statement, and the table in any
// INSERT, REPLACE or LOAD.
const headingTokens = 20

// HeadingOf returns the heading of a text's first statement.
func HeadingOf(text string, mode sqltext.Mode) Heading {
	s, object := sqltext.Head(text, mode, 3), 1
	var d ddl.Statement
	if ddl.Parse(s).Verb != ddl.NotDDL {
		s = sqltext.Head(text, mode, headingTokens)
		d = ddl.Parse(s)
		object = max(d.Keyword, 1)
	} else if s.Is(0, "begin", "commit", "rollback") {
		object = s.Skip(1, "work")
	}
	return Heading{Verb: lowerWord(s.At(0)), Object: lowerWord(s.At(object)), IsDDL: d.Verb != ddl.NotDDL, Defines: d.Kind}
}

func lowerWord(t sqltext.Token) string {
	if t.Kind != sqltext.Word {
		return ""
	}
	return t.Lower()
}

// Is reports whether the statement begins with one of the lowercase verbs.
func (h Heading) Is(verbs ...string) bool { return slices.Contains(verbs, h.Verb) }

// IsWrite reports whether the statement begins with INSERT, REPLACE, UPDATE, DELETE or LOAD.
func (h Heading) IsWrite() bool { return h.Is("insert", "replace", "update", "delete", "load") }

// ChangesAccounts reports whether a statement from the binary log changes accounts or their
// privileges. The only SET statements there are SET PASSWORD and SET DEFAULT ROLE.
func (h Heading) ChangesAccounts() bool {
	return h.Defines == ddl.Account || h.Is("grant", "revoke", "set")
}

// FlushesPrivileges reports whether a text is a FLUSH statement with the option PRIVILEGES.
func FlushesPrivileges(text string, mode sqltext.Mode) bool {
	if !sqltext.Head(text, mode, 1).Is(0, "flush") {
		return false
	}
	s := sqltext.Tokenize(text, mode)
	return s.Is(s.Find(1, "privileges", "table", "tables"), "privileges")
}

// Begins reports whether a statement of a script begins with one of the lowercase verbs.
func Begins(s *sqltext.Statement, verbs ...string) bool { return s.Verb.Is(verbs...) }

// Target returns the table of an INSERT, REPLACE or LOAD, or the schema of a USE. It reads only the
// beginning of the statement. The names are empty if it finds none.
func Target(s *sqltext.Statement) (schema, table string) {
	const insertTokens = 7 // INSERT LOW_PRIORITY IGNORE INTO schema . table
	limit := insertTokens
	switch {
	case s.Verb.Is("use"):
		return s.Head(2).At(1).Value(), ""
	case s.Verb.Is("load"):
		limit = headingTokens
	}
	outline, parsed := s.Outline.(*Statement)
	if !parsed {
		outline = Parse(s.Head(limit))
	}
	if len(outline.Tables) == 0 || outline.Tables[0].Role&Inserts == 0 {
		return "", ""
	}
	return outline.Tables[0].Schema, outline.Tables[0].Name.Name
}
