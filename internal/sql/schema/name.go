package schema

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Name identifies a table or another object of a schema. Both parts are in UTF-8.
type Name struct{ Schema, Name string }

func (n Name) String() string { return n.Schema + "." + n.Name }

// Quoted returns the name for use in a statement.
func (n Name) Quoted() string { return sqltext.Name(n.Schema) + "." + sqltext.Name(n.Name) }

// Compare orders names by schema, and then by name.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Schema, other.Schema), cmp.Compare(n.Name, other.Name))
}

// Folded returns a name that is the same for all spellings that a server with
// lower_case_table_names takes for one table. Unlike strings.EqualFold, it follows the server in
// converting "İ" to "i".
func (n Name) Folded() Name { return Name{strings.ToLower(n.Schema), strings.ToLower(n.Name)} }

// Pattern selects objects by name. An empty part matches anything, so the zero value selects all
// objects.
type Pattern Name

// Matches reports whether the pattern may select an object. It ignores the case of names.
func (p Pattern) Matches(n Name) bool { return p.folded().matchesFolded(n.Folded()) }

func (p Pattern) folded() Pattern { return Pattern(Name(p).Folded()) }

func (p Pattern) matchesFolded(n Name) bool {
	return (p.Schema == "" || p.Schema == n.Schema) && (p.Name == "" || p.Name == n.Name)
}
