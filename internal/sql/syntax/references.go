package syntax

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Reference is a name with which a text may refer to a database or to an object in one.
type Reference struct {
	// Kind is ddl.Table also for a view. For ddl.Database, only Schema is set.
	Kind ddl.Kind
	// Schema is empty if the name is not qualified.
	Schema, Name string
	// Quoted is set if the last part of the name has quotes.
	Quoted bool
	// Own is set for the objects of the outermost DDL statement, and for the table of its trigger
	// or index.
	Own bool

	schema sqltext.Tokens // the token of Schema, if it is written
}

// References returns the databases, tables and stored objects that a statement and its nested
// statements may refer to, apart from those in dynamic SQL. It extends MayName with the kinds of
// the objects, and with the objects of DDL, GRANT, REVOKE and SHOW.
func (s *Statement) References() []Reference {
	var list references
	for nested := range s.All() {
		list.addOutlined(nested, nested == s)
		if !s.Unknown && (nested.Kind == Show || nested.Begins("grant") || nested.Begins("revoke")) {
			list.addPossible(nested)
		}
	}
	for c := range s.MayCall() {
		kind := ddl.Function
		if c.Procedure {
			kind = ddl.Procedure
		}
		list.add(kind, c.Tokens, false)
	}
	t := s.Tokens
	for i := range t { // a column can be qualified with a schema
		if t.Is(i+1, ".") && t.Is(i+3, ".") && t[i].IsName() && t[i+2].IsName() {
			list.add(ddl.Table, t[i:i+3], false)
		}
	}
	if s.Unknown {
		list.addPossible(s)
	}
	return list
}

type references []Reference

// add appends a name, which has the form "name", ".name" or "schema.name".
func (list *references) add(kind ddl.Kind, name sqltext.Tokens, own bool) {
	if len(name) == 0 {
		return
	}
	last := name[len(name)-1]
	r := Reference{Kind: kind, Name: last.Value(), Quoted: last.Kind != sqltext.Word, Own: own}
	switch {
	case kind == ddl.Database:
		r.Name = ""
		r.Schema, r.schema = last.Value(), name
	case len(name) == 3:
		r.Schema, r.schema = name[0].Value(), name[:1]
	}
	*list = append(*list, r)
}

func (list *references) addOutlined(s *Statement, outermost bool) {
	if d := s.DDL; d != nil && d.Kind != ddl.Table && d.Kind != ddl.View {
		for _, n := range d.Objects {
			list.add(d.Kind, s.Tokens[n.From:n.To], outermost)
		}
		for _, r := range d.Renames {
			list.add(d.Kind, s.Tokens[r.New.From:r.New.To], outermost)
		}
	}
	for _, t := range s.Tables {
		before := len(*list)
		list.add(ddl.Table, t.Tokens, outermost && t.Role == Defines)
		if len(*list) > before {
			(*list)[before].Schema = t.Schema // the parent of a foreign key, for example, inherits its schema
		}
	}
}

// addPossible adds the tables and databases of a statement whose outline lacks some. In an Unknown
// one, each name after the verb and the kind of object can be that of a table.
func (list *references) addPossible(s *Statement) {
	t, keyword := s.Tokens, 0
	if s.DDL != nil {
		keyword = s.DDL.Keyword
	}
	for i, n := range s.names() {
		if i > keyword && (s.Unknown || n.Schema != "" || t.Is(i-1, "on", "table")) {
			list.add(ddl.Table, n.Tokens, false)
		}
		if n.Schema == "" && mayBeDatabase(t, i) {
			list.add(ddl.Database, n.Tokens, false)
		}
	}
}

// mayBeDatabase reports whether the unqualified name at token i stands where that of a database
// can.
func mayBeDatabase(t sqltext.Tokens, i int) bool {
	keyword := i - 1
	for t.Is(keyword, "if", "not", "exists") {
		keyword--
	}
	return t.Is(keyword, "database", "schema") || (t.Is(i-1, "on") && t.Match(i+1, ".", "*")) || (t.Is(0, "show") && t.Is(i-1, "from", "in"))
}

// WithSchemas returns the text from which the statement was parsed, with other schemas in its
// references. It calls a function for each reference that has a schema in the text. That function
// returns the new schema, quoted as necessary, or "" to keep the old one.
func (s *Statement) WithSchemas(text string, schemaOf func(Reference) string) string {
	e := sqltext.Editor{Text: text}
	for _, r := range s.References() {
		if r.schema == nil {
			continue
		}
		if schema := schemaOf(r); schema != "" {
			e.Replace(r.schema, " "+schema) // only the first replacement of a token takes effect
		}
	}
	return e.String()
}
