package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// isolate omits the foreign keys, views and stored programs that would connect a copy of a database
// with live data. With keep, it only reports such views and programs.
func (d *database) isolate(ctx context.Context, source table.Session, names namespace, keep bool) error {
	if !keep {
		for _, t := range d.tables {
			t.omitExternalKeys()
		}
	}
	for _, o := range d.programs() {
		if err := names.encodeFor(ctx, source, o.Client); err != nil {
			return err
		}
		outline := o.Outline()
		switch reason := names.externalUse(outline, o.Mode()); {
		case reason == "" && outline.Unknown:
			d.warnings = append(d.warnings, fmt.Sprintf("%s %q may use live data, because its body cannot be examined", o.Kind, o.Qualified()))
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
		if user.omitted == "" && mayUse(user.Outline(), o.ID) {
			d.omit(user, fmt.Sprintf("it uses the %s %q", o.Kind, o.Name))
		}
	}
}

// mayUse reports whether a definition may call a routine, or read a view.
func mayUse(s *syntax.Statement, id catalog.ID) bool {
	kinds := map[catalog.Kind]ddl.Kind{catalog.Procedure: ddl.Procedure, catalog.Function: ddl.Function, catalog.View: ddl.Table}
	return slices.ContainsFunc(s.References(), func(r syntax.Reference) bool {
		return !r.Own && r.Kind == kinds[id.Kind] && strings.EqualFold(r.Name, id.Name)
	})
}

// omitExternalKeys removes the foreign keys to other databases from the table's definition. Their
// indexes stay. SHOW CREATE TABLE qualifies a parent only if it is in another database.
func (t *tableCopy) omitExternalKeys() {
	var removed []string
	t.create, removed = ddl.ParseShownTable(t.create).WithoutKeys(func(key ddl.Key) bool { return key.Parent.Schema != "" })
	for _, key := range removed {
		t.warn("is restored without a foreign key to another database (see --keep-references): %q", key)
	}
}

// namespace holds the names of databases.
type namespace struct {
	// schemas is true for the lowercase names of the databases that have live data.
	schemas map[string]bool
	// encoded maps the non-ASCII names of schemas in the character sets of clients to their UTF-8 form.
	encoded map[string]string
}

func newNamespace() namespace { return namespace{map[string]bool{}, map[string]string{}} }

// read adds the databases of a server.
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
	return nil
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
func (n namespace) externalUse(s *syntax.Statement, mode sqltext.Mode) string {
	for _, r := range s.References() {
		if name := cmp.Or(n.encoded[r.Schema], r.Schema); n.schemas[strings.ToLower(name)] {
			return fmt.Sprintf("it names the database %q", name)
		}
	}
	if s.Unknown && s.Mentions("prepare") {
		return "it may prepare a statement, which can name any database"
	}
	for nested := range s.All() {
		p, prepares := nested.Preparation()
		if !prepares {
			continue
		}
		if p.Text == "" {
			return "it prepares a statement from a variable, which can name any database"
		}
		if reason := n.externalUse(syntax.ParseWhole(p.Text, mode), mode); reason != "" {
			return reason
		}
	}
	return ""
}
