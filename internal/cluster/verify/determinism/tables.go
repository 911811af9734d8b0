package determinism

import (
	"context"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// baseTable is what the guard needs to know about a table that a statement changes.
type baseTable struct {
	name  table.Name
	zoned bool // an expression depends on the time zone
	// keyless lists the columns of a table that has a JSON column and no key. It is nil for other
	// tables.
	keyless []schema.Column
}

// tableCache holds what the guard has read from the data dictionary, and what it has concluded. It
// is filled on demand, and DDL removes what it may affect. It is safe for concurrent use.
type tableCache struct {
	mu sync.Mutex
	// pending is the newest DDL statement, until it is known to be committed. Before that, nothing
	// is cached.
	pending    gtid.GTID
	generation uint64

	bases schema.Cache[[]baseTable] // a table itself, or the tables of a view
	names map[string]keylessName    // by a name without its schema
	joins map[joinKey]string        // the reason to refuse a statement, or ""
	// harmless tells whether the programs that a name invokes can update and delete rows without an
	// examination.
	harmless map[programKey]bool
	events   map[*programs.Index]eventFindings
}

// keylessName tells whether a name, in any schema, may be that of a table with a JSON column and no
// key.
type keylessName struct {
	found bool
	// changed lists the schemas in which DDL has named the table since.
	changed []string
}

type joinKey struct{ schema, text string }

type programKey struct {
	index *programs.Index
	name  statement.Name
}

// ObserveChange removes from the guard's cache what a statement makes outdated. It must be called
// for each statement in the log, including CREATE TABLE ... SELECT, before any server commits it.
func (m *Master) ObserveChange(s journal.Statement) {
	m.tables.observe(s.Query.Change(), s.GTID)
	m.forgetDependents(s) // Observe does not see CREATE TABLE ... SELECT
}

func (c *tableCache) observe(change schema.Change, g gtid.GTID) {
	if !change.Affects(schema.Redefined) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = g
	c.forgetConclusions()
	c.bases.Invalidate(change)
	for _, changed := range change.Tables(schema.Redefined) {
		for name, known := range c.names {
			switch {
			case !changed.Matches(table.Name{Schema: changed.Schema, Name: name}):
			case known.found || len(known.changed) == maxSchemas || changed.Schema == "":
				delete(c.names, name)
			case !slices.Contains(known.changed, changed.Schema):
				c.names[name] = keylessName{changed: append(slices.Clip(known.changed), changed.Schema)}
			}
		}
	}
}

// reset empties the cache, because statements may have been missed.
func (c *tableCache) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetConclusions()
	c.bases.Clear()
	c.names = nil
}

// forgetConclusions removes what depends on several objects. The caller holds mu.
func (c *tableCache) forgetConclusions() {
	c.generation++
	c.joins = nil
	c.harmless = nil
	c.events = nil
}

// lookup returns an entry of one of the cache's maps.
func lookup[K comparable, V any](c *tableCache, entries *map[K]V, key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, found := (*entries)[key]
	return value, found
}

// cached returns an entry of one of the maps of Master.tables, and reads it if necessary.
func cached[K comparable, V any](ctx context.Context, m *Master, entries *map[K]V, key K, read func() (V, error)) (V, error) {
	if value, found := lookup(&m.tables, entries, key); found {
		return value, nil
	}
	return refill(ctx, m, entries, key, read)
}

// refill reads an entry of one of the maps of Master.tables; see readCurrent.
func refill[K comparable, V any](ctx context.Context, m *Master, entries *map[K]V, key K, read func() (V, error)) (V, error) {
	return readCurrent(ctx, m, read, func(value V) {
		if *entries == nil || len(*entries) == maxCached {
			*entries = map[K]V{}
		}
		(*entries)[key] = value
	})
}

// readCurrent reads a value. Unless DDL may have made the value outdated, it then calls store while
// it holds the lock of Master.tables.
func readCurrent[V any](ctx context.Context, m *Master, read func() (V, error), store func(V)) (value V, err error) {
	c := &m.tables
	c.mu.Lock()
	pending, generation := c.pending, c.generation
	c.mu.Unlock()
	committed := pending == gtid.GTID{}
	if !committed {
		executed, err := m.o.Server.ExecutedSet(ctx)
		if err != nil {
			return value, err
		}
		committed = executed.Contains(pending)
	}
	value, err = read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && committed && generation == c.generation {
		c.pending = gtid.GTID{}
		store(value)
	}
	return value, err
}

// dictionary returns a session with the node's privileges. A client may be unable to see the tables
// of a program that it runs.
func (m *Master) dictionary(ctx context.Context, schema string, mode sqltext.Mode) rowsafety.Session {
	return rowsafety.Session{Schema: schema, Mode: mode, Query: func(text string) ([][]string, error) {
		return table.Strings(ctx, m.o.Server.DB(), text)
	}}
}

// basesOf returns the tables that a change of a table or view can affect. The name must have a
// schema.
func (m *Master) basesOf(ctx context.Context, name table.Name) ([]baseTable, error) {
	m.tables.mu.Lock()
	known, found := m.tables.bases.Get(name)
	m.tables.mu.Unlock()
	if found {
		return known, nil
	}
	names := []table.Name{name}
	return readCurrent(ctx, m, func() (bases []baseTable, err error) {
		for i := 0; i < len(names); i++ {
			rows, err := table.Strings(ctx, m.o.Server.DB(), "SHOW CREATE TABLE "+names[i].Quoted())
			switch {
			case wire.IsServerError(err): // the statement fails too, or uses a temporary table
				continue
			case err != nil:
				return nil, err
			case len(rows) == 1 && len(rows[0]) == 2:
				bases = append(bases, parseBaseTable(names[i], rows[0][1]))
				continue
			}
			rows, err = table.Strings(ctx, m.o.Server.DB(), `SELECT table_schema, table_name FROM information_schema.view_table_usage
				WHERE view_schema = ? AND view_name = ?`, names[i].Schema, names[i].Name)
			if err != nil {
				return nil, err
			}
			for _, row := range rows {
				if used := (table.Name{Schema: row[0], Name: row[1]}); !slices.Contains(names, used) {
					names = append(names, used)
				}
			}
		}
		return bases, nil
	}, func(bases []baseTable) { m.tables.bases.Put(name, bases, names[1:]...) })
}

func parseBaseTable(name table.Name, definition string) baseTable {
	parsed, _ := schema.ParseTable(name, sqltext.Tokenize(definition, storedMode(definition)))
	t := baseTable{name: name, keyless: rowsafety.KeylessWithJSON(parsed)}
	_, t.zoned = table.ZoneDependence(definition)
	return t
}

// knownToHaveKey reports without a query whether mayBeKeyless would return false.
func (m *Master) knownToHaveKey(name string) bool {
	known, found := lookup(&m.tables, &m.tables.names, name)
	return found && !known.found && len(known.changed) == 0
}

// mayBeKeyless reports whether any schema has a table of the given name with a JSON column and no
// key, or a view of that name. That saves most statements the query for their default schema. Every
// view counts, because it can hide the JSON column, and changes with tables of other names.
func (m *Master) mayBeKeyless(ctx context.Context, name string) (bool, error) {
	known, found := lookup(&m.tables, &m.tables.names, name)
	if found && len(known.changed) == 0 {
		return known.found, nil
	}
	known, err := refill(ctx, m, &m.tables.names, name, func() (keylessName, error) {
		if !utf8.ValidString(name) {
			return keylessName{}, nil
		}
		named, arguments := "table_name = ?", []any{name}
		if known, found := lookup(&m.tables, &m.tables.names, name); found && len(known.changed) > 0 {
			named += " AND table_schema IN (?" + strings.Repeat(", ?", len(known.changed)-1) + ")"
			for _, schema := range known.changed {
				arguments = append(arguments, schema)
			}
		}
		rows, err := table.Strings(ctx, m.o.Server.DB(), "SELECT 1 FROM information_schema.columns WHERE "+named+
			" GROUP BY table_schema HAVING MAX(data_type = 'json') AND NOT MAX(column_key = 'PRI')"+
			" UNION ALL SELECT 1 FROM information_schema.views WHERE table_schema <> 'sys' AND "+named+" LIMIT 1", slices.Concat(arguments, arguments)...)
		if wire.HasCode(err, wire.CodeCannotConvert) { // no table can have the name
			err = nil
		}
		return keylessName{found: len(rows) > 0}, err
	})
	return known.found, err
}
