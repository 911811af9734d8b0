package determinism

import (
	"context"
	"slices"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// traits holds the properties of a table that the Amender needs, but that the binary log's table
// map event does not contain.
type traits struct {
	zoned      bool // an expression depends on the time zone
	fullText   bool
	descending bool // a primary or unique key has a descending part
	recursive  bool // a foreign key refers to the table itself
}

func parseTraits(name table.Name, definition string) (t traits) {
	_, t.zoned = table.ZoneDependence(definition)
	parsed, _ := schema.ParseTable(name, sqltext.Tokenize(definition, storedMode(definition)))
	for _, x := range parsed.Indexes {
		t.fullText = t.fullText || x.FullText
		t.descending = t.descending || (x.Unique && slices.ContainsFunc(x.Parts, func(p schema.KeyPart) bool { return p.Descending }))
	}
	t.recursive = slices.ContainsFunc(parsed.Parents(), schema.Pattern(name).Matches)
	return t
}

// addsTraits reports whether a statement can give a table its first expression or FULLTEXT index. It
// errs toward true.
func addsTraits(d ddl.Statement, text string, mode sqltext.Mode) bool {
	if len(d.Tables()) == 0 || d.Is(ddl.Drop, ddl.Table, ddl.Index) {
		return false
	}
	if len(d.Renames) > 0 || d.Has(ddl.ExchangePartition, ddl.TransferTablespace) {
		return true
	}
	t := sqltext.Tokenize(text, mode)
	for i := range t {
		functionalKeyPart := t.Is(i, "(", ",") && t.Is(i+1, "(")
		if functionalKeyPart || t.Is(i, "as", "check", "fulltext", "like") {
			return true
		}
	}
	return false
}

// definition holds a table's traits once they have been read. Its fields are set in the background.
type definition struct {
	traits atomic.Pointer[traits]
	failed atomic.Bool
}

// definitions caches the traits of tables. The zero value is empty.
type definitions struct {
	// read holds the definitions that the tail has asked for, by foldedKey and then by tableKey. The
	// survey's traits no longer apply to a table whose foldedKey is present, even without a definition.
	read map[string]map[string]*definition
	// extended holds the foldedKeys of tables that may have traits although the survey omits them.
	extended map[string]bool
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
// of the tables that the statement may define. A dropped table need not be forgotten, because it is
// used again only after a statement that names it. For the parameter extends, see addsTraits.
func (c *definitions) forget(change schema.Change, extends bool) {
	for _, t := range change.Tables(schema.Redefined &^ schema.Dropped) {
		if t.Schema == "" || t.Name == "" {
			*c = definitions{outdated: true}
			return
		}
		folded := foldedKey(nil, tableKey(nil, []byte(t.Schema), []byte(t.Name)))
		clear(c.group(folded))
		if extends {
			c.extended[string(folded)] = true
		}
	}
}

// group returns the map of c.read for a foldedKey, and creates it if necessary.
func (c *definitions) group(folded []byte) map[string]*definition {
	group := c.read[string(folded)]
	if group != nil {
		return group
	}
	if len(c.read) == maxCached {
		*c = definitions{outdated: true}
	}
	if c.read == nil {
		c.read, c.extended = map[string]map[string]*definition{}, map[string]bool{}
	}
	group = map[string]*definition{}
	c.read[string(folded)] = group
	return group
}

// traitsOf returns a table's traits without a query. If they are not known, it has them read in the
// background. Unless the table has an expression or a FULLTEXT index, the fields descending and
// recursive may be missing; see awaitTraits.
func (a *Amender) traitsOf(ctx context.Context, schema, name []byte) (t traits, known bool) {
	a.key = tableKey(a.key, schema, name)
	a.folded = foldedKey(a.folded, a.key)
	c := &a.definitions
	if s := a.survey.Load(); s != nil && !c.outdated {
		switch t, listed := (*s)[string(a.key)]; {
		case !listed && !c.extended[string(a.folded)]:
			return traits{}, true
		case t != nil && c.read[string(a.folded)] == nil:
			return *t, true
		}
	}
	d := c.read[string(a.folded)][string(a.key)]
	if d == nil || d.failed.Load() {
		a.requestTraits(ctx, table.Name{Schema: string(schema), Name: string(name)}, a.newDefinition())
	} else if t := d.traits.Load(); t != nil {
		return *t, true
	}
	return traits{}, false
}

// newDefinition caches an empty definition for the table in a.key and a.folded.
func (a *Amender) newDefinition() *definition {
	group := a.definitions.group(a.folded)
	if len(group) == maxCached {
		clear(group)
	}
	d := &definition{}
	group[string(a.key)] = d
	return d
}

// requestTraits fills d in the background. The result cannot be newer than a transaction that uses
// it, because the tail drops d from the cache before later DDL on the table commits.
func (a *Amender) requestTraits(ctx context.Context, name table.Name, d *definition) {
	queued := a.inBackground(func() {
		t, err := a.readTraits(ctx, name)
		d.traits.Store(t)
		d.failed.Store(err != nil)
	})
	if !queued {
		d.failed.Store(true)
	}
}

// awaitTraits returns all traits of a table, and queries the server unless they have been read since
// the last DDL on the table. If the definition cannot be read now, it conservatively assumes that the
// table depends on the time zone and has a foreign key to itself.
func (a *Amender) awaitTraits(ctx context.Context, schema, name []byte) traits {
	a.key = tableKey(a.key, schema, name)
	a.folded = foldedKey(a.folded, a.key)
	if d := a.definitions.read[string(a.folded)][string(a.key)]; d != nil && d.traits.Load() != nil {
		return *d.traits.Load()
	}
	qualified := table.Name{Schema: string(schema), Name: string(name)}
	t, err := inspect(ctx, a.m, func(ctx context.Context) (*traits, error) { return a.readTraits(ctx, qualified) })
	if err != nil {
		return traits{zoned: true, recursive: true}
	}
	a.newDefinition().traits.Store(t)
	return *t
}
