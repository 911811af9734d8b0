package consistency

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Two names in a Scope have a special meaning.
const (
	// anyName selects every name.
	anyName = ""
	// irregularNames selects every name that has a question mark or a character outside ASCII. A
	// member that decodes such a name incorrectly stores the object under another name of that
	// form, so the comparison finds both the missing object and the stray one.
	irregularNames = "?"
)

// scopeName returns the name by which a Scope selects an object with the given name.
func scopeName(name string) string {
	if strings.ContainsFunc(name, func(c rune) bool { return c == '?' || c >= utf8.RuneSelf }) {
		return irregularNames
	}
	return name
}

// Scope limits a chunk of definitions or accounts to those that have one of the schemas and one of
// the names. The zero value selects everything. A scope has two lists instead of a list of pairs,
// because the server can then use the indexes of its data dictionary.
type Scope struct {
	Schemas []string `json:"schemas,omitempty"`
	Names   []string `json:"names,omitempty"`
	// Horizon is a Unix time. An event that drops itself is compared only if it expires later,
	// because a server that starts drops the expired ones without logging that.
	Horizon int64 `json:"horizon,omitempty"`
}

func (s *Scope) add(o subject) {
	if !slices.Contains(s.Schemas, o.schema) {
		s.Schemas = append(s.Schemas, o.schema)
	}
	if !slices.Contains(s.Names, o.name) {
		s.Names = append(s.Names, o.name)
	}
}

// anyOf returns the SQL condition that at least one of the columns has one of the names. The
// condition is always true if either list is empty.
func anyOf(columns, names []string) string {
	if len(columns) == 0 || len(names) == 0 || slices.Contains(names, anyName) {
		return "TRUE"
	}
	var terms []string
	for _, c := range columns {
		column := "t." + sqltext.Name(c)
		terms = append(terms, column+" IN ("+sqltext.TextList(names)+")")
		if slices.Contains(names, irregularNames) {
			terms = append(terms, "LENGTH("+column+") <> CHAR_LENGTH("+column+")", "LOCATE(CHAR(63), CAST("+column+" AS BINARY))")
		}
	}
	return "(" + strings.Join(terms, " OR ") + ")"
}
