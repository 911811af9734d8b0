package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// isolate omits the foreign keys, views and stored programs that would connect a copy of a database
// with live data. With keep, it only reports such views and programs.
func (d *database) isolate(ctx context.Context, source table.Session, names namespace, keep bool) error {
	for _, t := range d.tables {
		if !keep {
			t.omitExternalKeys()
		}
		for _, c := range t.source.Columns {
			names.columns[strings.ToLower(c.Name)] = true
		}
	}
	for _, o := range d.programs() {
		if err := names.encodeFor(ctx, source, o.Client); err != nil {
			return err
		}
		switch reason := names.externalUse(o.Tokens(), o.Mode()); {
		case reason == "":
		case keep:
			d.warnings = append(d.warnings, fmt.Sprintf("%s %q can use live data, because %s", o.Kind, o.Qualified(), reason))
		default:
			d.omit(o, reason+" (see --keep-references)")
		}
	}
	return nil
}

// omit omits an object, and the objects that may use it.
func (d *database) omit(o *object, reason string) {
	if o.omitted != "" {
		return
	}
	o.omitted = reason
	for _, user := range d.programs() {
		if user.omitted == "" && mayUse(user.Tokens(), o.ID) {
			d.omit(user, fmt.Sprintf("it uses the %s %q", o.Kind, o.Name))
		}
	}
}

// mayUse reports whether a definition may call a routine, or read a view.
func mayUse(tokens sqltext.Tokens, id catalog.ID) bool {
	for i, t := range tokens {
		switch {
		case !t.IsName() || !strings.EqualFold(t.Value(), id.Name):
		case id.Kind == catalog.Procedure && tokens.Is(i-1, "call"),
			id.Kind == catalog.Function && tokens.Is(i+1, "("),
			id.Kind == catalog.View && (tokens.Is(i-1, "from", "join", "update", "into") || tokens.Is(i+1, ".")):
			return true
		}
	}
	return false
}

// omitExternalKeys removes the foreign keys to other databases from the table's definition. Their
// indexes stay. SHOW CREATE TABLE qualifies a parent only if it is in another database.
func (t *tableCopy) omitExternalKeys() {
	e := sqltext.Editor{Text: t.create}
	clauses := tableClauses(t.create).Split(",")
	for n, clause := range clauses {
		at := clause.Find(0, "references")
		if at < 0 || !clause.Is(at+2, ".") {
			continue
		}
		previous, end := clauses[n-1], clause[len(clause)-1].To() // the first clause is a column
		e.ReplaceRange(previous[len(previous)-1].To(), end, "")
		t.warn("is restored without a foreign key to another database (see --keep-references): %q", t.create[clause[0].From:end])
	}
	t.create = e.String()
}

// namespace holds lowercase names, to tell shop.orders, an object of a database, from orders.id, a
// column of a table or alias that is named like a database.
type namespace struct {
	schemas map[string]bool
	objects map[table.Name]bool
	columns map[string]bool // of the restored tables
	// encoded maps the non-ASCII names of schemas in the character sets of clients to their UTF-8 form.
	encoded map[string]string
}

func newNamespace() namespace {
	return namespace{map[string]bool{}, map[table.Name]bool{}, map[string]bool{}, map[string]string{}}
}

// read adds the databases of a server and their objects.
func (n namespace) read(ctx context.Context, s table.Session) error {
	schemas, err := table.Strings(ctx, s, "SELECT schema_name FROM information_schema.schemata")
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	for _, row := range schemas {
		n.schemas[strings.ToLower(row[0])] = !slices.Contains(catalog.SystemSchemas, row[0])
		if !charset.IsASCII(row[0]) {
			n.encoded[row[0]] = row[0]
		}
	}
	entries, err := catalog.List(ctx, s, catalog.Scope{Except: catalog.SystemSchemas}, catalog.Contents...)
	for _, e := range entries {
		n.objects[table.Name{Schema: strings.ToLower(e.Schema), Name: strings.ToLower(e.Name)}] = true
	}
	return err
}

// encodeFor adds the names of the schemas in a character set.
func (n namespace) encodeFor(ctx context.Context, s table.Session, characterSet string) error {
	for _, name := range n.encoded {
		switch text, err := catalog.Convert(ctx, s, name, characterSet); {
		case err == nil:
			n.encoded[text] = name
		case !errors.Is(err, catalog.ErrUnrepresentable):
			return err
		}
	}
	return nil
}

// externalUse says why a definition may use a database other than its default one, or returns "".
func (n namespace) externalUse(tokens sqltext.Tokens, mode sqltext.Mode) string {
	for i, t := range tokens {
		if n.isSchema(tokens, i) {
			return fmt.Sprintf("it names the database %q", t.Value())
		}
		if !t.Is("prepare") || !tokens.Is(i+2, "from") {
			continue
		}
		text := tokens.At(i + 3)
		if text.Kind != sqltext.String {
			return "it prepares a statement from a variable, which can name any database"
		}
		if reason := n.externalUse(sqltext.Tokenize(text.Value(), mode), mode); reason != "" {
			return reason
		}
	}
	return ""
}

// isSchema reports whether token i may be the name of a database.
func (n namespace) isSchema(tokens sqltext.Tokens, i int) bool {
	name := tokens[i].Value()
	if decoded, ok := n.encoded[name]; ok {
		name = decoded
	}
	object := table.Name{Schema: strings.ToLower(name), Name: strings.ToLower(tokens.At(i + 2).Value())}
	switch {
	case !tokens[i].IsName() || !n.schemas[object.Schema]:
		return false
	case !tokens.Is(i+1, "."):
		return tokens.Is(i-1, "database", "schema") || (tokens.Is(i-1, "exists") && tokens.Is(i-3, "database", "schema"))
	case tokens.Is(i+2, "*"):
		return tokens.Is(i-1, "on")
	}
	return !n.columns[object.Name] || n.objects[object] || tokens.Is(i+3, ".", "(")
}
