package determinism

import (
	"context"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// traits holds the properties of a table that the Amender needs, but that the binary log's table
// map event does not contain.
type traits struct {
	zoned      bool // an expression depends on the time zone
	fullText   bool
	descending bool // a primary or unique key has a descending part
	recursive  bool // a foreign key refers to the table itself
}

var descendingKey = regexp.MustCompile(`\n  (PRIMARY|UNIQUE) KEY .* DESC[,)]`)

func parseTraits(name, definition string) (t traits) {
	_, t.zoned = table.ZoneDependence(definition)
	t.fullText = strings.Contains(definition, "\n  FULLTEXT KEY `")
	t.descending = descendingKey.MatchString(definition)
	t.recursive = strings.Contains(definition, " REFERENCES "+sqltext.Name(name)+" (")
	return t
}

// definitions caches the traits of tables. The zero value is empty.
type definitions struct {
	// read holds the traits that the tail has read itself, by foldedKey and then by tableKey. The
	// survey no longer applies to a table whose foldedKey is present, even without traits.
	read map[string]map[string]traits
	// outdated is set if the survey no longer applies to any table.
	outdated bool
}

// foldedKey appends to b[:0] a key that is the same for all spellings of a table's name. All names
// that are not ASCII share the empty key, because their case is folded differently by the server.
func foldedKey(b, tableKey []byte) []byte {
	b = b[:0]
	for _, r := range string(tableKey) {
		if r = unicode.ToLower(r); r >= utf8.RuneSelf {
			return b[:0]
		}
		b = append(b, byte(r))
	}
	return b
}

// forget is called for each logged statement, before the statement commits. It discards the traits
// of the tables that the statement may define. A table that is dropped with its database need not
// be forgotten, because it is used again only after a statement that names it.
func (c *definitions) forget(d ddl.Statement) {
	if d.Unknown {
		*c = definitions{outdated: true}
	}
	if d.Verb == ddl.Analyze || d.Verb == ddl.Truncate {
		return
	}
	for _, t := range d.Tables() {
		clear(c.group(foldedKey(nil, tableKey(nil, []byte(t.Schema), []byte(t.Name)))))
	}
}

// group returns the map of c.read for a foldedKey, and creates it if necessary.
func (c *definitions) group(folded []byte) map[string]traits {
	group := c.read[string(folded)]
	if group != nil {
		return group
	}
	if len(c.read) == maxCached {
		*c = definitions{outdated: true}
	}
	if c.read == nil {
		c.read = map[string]map[string]traits{}
	}
	group = map[string]traits{}
	c.read[string(folded)] = group
	return group
}

// traitsOf returns a table's traits, usually without a query. Unless the table has an expression or
// a FULLTEXT index, the fields descending and recursive may be missing; see allTraitsOf.
func (a *Amender) traitsOf(ctx context.Context, schema, name []byte) traits {
	a.key = tableKey(a.key, schema, name)
	a.folded = foldedKey(a.folded, a.key)
	if s := a.survey.Load(); s != nil && !a.definitions.outdated && a.definitions.read[string(a.folded)] == nil {
		t, listed := s.tables[string(a.key)]
		switch {
		case !listed:
			return traits{}
		case t != nil:
			return *t
		}
	}
	return a.allTraitsOf(ctx, schema, name)
}

// allTraitsOf returns a table's traits, and queries the server unless it has done so since the last
// DDL on the table. If the definition cannot be read now, it conservatively assumes that the table
// depends on the time zone and has a foreign key to itself.
func (a *Amender) allTraitsOf(ctx context.Context, schema, name []byte) traits {
	a.key = tableKey(a.key, schema, name)
	a.folded = foldedKey(a.folded, a.key)
	if t, known := a.definitions.read[string(a.folded)][string(a.key)]; known {
		return t
	}
	server, qualified := a.m.o.Server, table.Name{Schema: string(schema), Name: string(name)}
	definition, err := sqladmin.Inspect(ctx, server, func(ctx context.Context) (string, error) { return server.CreateStatement(ctx, qualified) })
	if err != nil {
		return traits{zoned: true, recursive: true}
	}
	t := parseTraits(qualified.Name, definition)
	group := a.definitions.group(a.folded)
	if len(group) == maxCached {
		clear(group)
	}
	group[string(a.key)] = t
	return t
}
