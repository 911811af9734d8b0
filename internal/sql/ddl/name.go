package ddl

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Name is the name of an object in a statement. Until Statement.Resolve is called, it is in the
// statement's character set, and an empty Schema stands for the default schema. For a database,
// only Schema is set.
type Name struct {
	Schema, Name string
	// From is the index of the name's first token, and To is the index after its last one.
	From, To int
}

// readName reads name or schema.name at token i. It also accepts string literals as names. A
// statement that was prepared with ANSI_QUOTES can be logged without that SQL mode, and a "quoted"
// name then looks like a string.
func readName(s sqltext.Tokens, i int) (Name, bool) {
	identifier := func(i int) string {
		if t := s.At(i); t.IsName() || t.Kind == sqltext.String {
			return t.Value()
		}
		return ""
	}
	first := identifier(i)
	switch {
	case first == "" || s.Is(i, "if"):
		return Name{}, false
	case s.Is(i+1, "."):
		name := identifier(i + 2)
		return Name{first, name, i, i + 3}, name != ""
	}
	return Name{"", first, i, i + 1}, true
}

// Resolve qualifies all unqualified object names with the default schema. If convert is not nil,
// Resolve first uses it to convert each name to the character set of defaultSchema.
func (d *Statement) Resolve(defaultSchema string, convert func(string) string) {
	resolve := func(n *Name) {
		if n.To == 0 {
			return
		}
		if convert != nil {
			n.Schema, n.Name = convert(n.Schema), convert(n.Name)
		}
		n.Schema = cmp.Or(n.Schema, defaultSchema)
	}
	for i := range d.Objects {
		resolve(&d.Objects[i])
	}
	for i := range d.Renames {
		resolve(&d.Renames[i].Old)
		resolve(&d.Renames[i].New)
	}
	resolve(&d.On)
	resolve(&d.Exchanged)
}

// MayBe reports whether n can refer to the given table, or to the database that contains the table.
// Statement.Resolve must have been called first.
func (n Name) MayBe(schema, table string) bool {
	return MayName(n.Schema, schema) && (n.Name == "" || MayName(n.Name, table))
}

// MayName reports whether an identifier, as written in a statement, can refer to the given name. It
// ignores case. An identifier that could not be converted to UTF-8 can refer to any non-ASCII name.
func MayName(written, name string) bool {
	return strings.EqualFold(written, name) || (isGarbled(written) && !charset.IsASCII(name))
}

// isGarbled reports whether a name is invalid UTF-8 or contains the replacement character.
func isGarbled(name string) bool { return strings.ContainsRune(name, utf8.RuneError) }
