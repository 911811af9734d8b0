package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// TemporaryLike splits CREATE TEMPORARY TABLE ... LIKE into the text before LIKE, and the name of the source table.
func TemporaryLike(s sqltext.Tokens) (head string, source sqltext.Tokens, ok bool) {
	if !s.Match(0, "create", "temporary", "table") {
		return "", nil, false
	}
	_, _, named := s.QualifiedName(s.SkipIfExists(3))
	like := s.Skip(named, "(")
	_, _, end := s.QualifiedName(like + 1)
	if !s.Is(like, "like") || end+like-named != len(s) || (like > named && !s.Is(end, ")")) {
		return "", nil, false
	}
	return s[:named].Join(), s[like+1 : end], true
}

// ShownTable is the output of SHOW CREATE TABLE, with the settings of the session that has received it.
type ShownTable struct {
	Text             string
	Mode             sqltext.Mode
	UTF8             bool // the session sends and receives UTF-8
	ExplicitDefaults bool // explicit_defaults_for_timestamp
	// FloatDefault returns the exact default of a FLOAT column, which is shown with six digits, or "" if it is unknown.
	FloatDefault func(quotedColumn string) string
}

// TemporaryDefinition returns the part of CREATE TEMPORARY TABLE after the name that has the same effect as LIKE would have
// with a plain table. It returns "" if the session might read that text as another definition.
func (t ShownTable) TemporaryDefinition() string {
	if (!t.UTF8 && !charset.IsASCII(t.Text)) || (t.Mode.NoBackslashEscapes && strings.Contains(t.Text, `\`)) {
		return ""
	}
	s := sqltext.Tokenize(t.Text, t.Mode)
	open := s.Find(0, "(")
	if !s.Match(0, "create", "table") || open < 0 {
		return ""
	}
	e := sqltext.Editor{Text: t.Text}
	e.ReplaceRange(0, s[open].From, "")
	end := s.SkipParentheses(open)
	for from := open + 1; from < end-1; {
		clause := s[from : end-1]
		if comma := clause.Find(0, ","); comma >= 0 {
			clause = clause[:comma]
		}
		if clause.Is(0, "constraint") && clause.Is(2, "foreign") {
			e.Remove(s[from-1 : from+len(clause)])
		} else if !t.editClause(&e, clause) {
			return ""
		}
		from += len(clause) + 1
	}
	removeUncopiedOptions(&e, s.From(end))
	return e.String()
}

// editClause reports whether a column, index or CHECK constraint can be repeated exactly.
func (t ShownTable) editClause(e *sqltext.Editor, c sqltext.Tokens) bool {
	for i, k := range c {
		if strings.Contains(k.Text, "?") && !c.Is(i-1, "comment") { // it may stand for any character
			return false
		}
	}
	if at := c.Find(1, "collate"); at > 0 && !c.Is(at-2, "set") { // without CHARACTER SET, the column inherits the table's collation
		e.Remove(c[at : at+2])
	}
	value := c.Find(1, "default") + 1
	switch {
	case c.Is(0, "constraint"): // LIKE generates new names
		e.Remove(c[:2])
	case c.Is(1, "timestamp") && value == 0 && c.Find(0, "not") >= 0:
		return t.ExplicitDefaults
	case c.Is(1, "float") && value > 0 && c.At(value).Kind == sqltext.String:
		exact := t.FloatDefault(c[0].Text)
		e.Replace(c[value:value+1], "'"+exact+"'")
		return exact != ""
	}
	return true
}

// uncopiedOptions are the table options that a temporary table does not get from its source.
var uncopiedOptions = []string{"auto_increment", "autoextend_size", "encryption", "tablespace"}

func removeUncopiedOptions(e *sqltext.Editor, s sqltext.Tokens) {
	for i, k := range s {
		switch {
		case k.Kind == sqltext.Word && slices.Contains(uncopiedOptions, k.Lower()):
			e.Remove(s[i:min(s.Skip(i+1, "=")+1, len(s))])
		case s.Match(i, "data", "directory", "="):
			e.Remove(s[i:min(i+4, len(s))])
		}
	}
}
