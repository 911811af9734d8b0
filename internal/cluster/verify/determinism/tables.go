package determinism

import (
	"context"
	"maps"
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
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// baseTable is what the guard needs to know about a table that a statement changes.
type baseTable struct {
	name  table.Name
	zoned bool // an expression depends on the time zone
	// keyless lists the columns of a table that has a JSON column and no key. It is nil for other
	// tables.
	keyless []rowsafety.Column
}

// tableCache holds what the guard has read from the data dictionary, and what it has concluded. It
// is filled on demand, and DDL removes what it may affect. It is safe for concurrent use.
type tableCache struct {
	mu sync.Mutex
	// pending is the newest DDL statement, until it is known to be committed. Before that, nothing
	// is cached.
	pending    gtid.GTID
	generation uint64

	bases map[table.Name][]baseTable // a table itself, or the tables of a view
	names map[string]keylessName     // by a name without its schema
	joins map[joinKey]string         // the reason to refuse a statement, or ""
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

// observe is called for each statement in the log, before any server commits it.
func (c *tableCache) observe(d ddl.Statement, g gtid.GTID) {
	if d.Verb == ddl.NotDDL || d.Kind == ddl.Account || d.Verb == ddl.Truncate || d.Verb == ddl.Analyze {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = g
	c.forgetConclusions()
	if d.Unknown || d.Kind == ddl.Database {
		c.bases, c.names = nil, nil
	}
	for _, changed := range d.Tables() {
		maps.DeleteFunc(c.bases, func(name table.Name, bases []baseTable) bool {
			return strings.EqualFold(name.Name, changed.Name) || (len(bases) > 0 && bases[0].name != name)
		})
		for name, known := range c.names {
			switch {
			case !strings.EqualFold(name, changed.Name):
			case known.found || len(known.changed) == maxSchemas:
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
	c.bases, c.names = nil, nil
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

// refill reads an entry, and stores it unless DDL may have made it outdated.
func refill[K comparable, V any](ctx context.Context, m *Master, entries *map[K]V, key K, read func() (V, error)) (value V, err error) {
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
		if *entries == nil || len(*entries) == maxCached {
			*entries = map[K]V{}
		}
		(*entries)[key] = value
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
	return cached(ctx, m, &m.tables.bases, name, func() (bases []baseTable, err error) {
		for names, i := []table.Name{name}, 0; i < len(names); i++ {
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
	})
}

func parseBaseTable(name table.Name, definition string) baseTable {
	t := baseTable{name: name, keyless: rowsafety.KeylessWithJSON(sqltext.Tokenize(definition, storedMode(definition)))}
	_, t.zoned = table.ZoneDependence(definition)
	return t
}

// knownToHaveKey reports without a query whether mayBeKeyless would return false.
func (m *Master) knownToHaveKey(name string) bool {
	known, found := lookup(&m.tables, &m.tables.names, name)
	return found && !known.found && len(known.changed) == 0
}

// mayBeKeyless reports whether any schema has a table or view of the given name with a JSON column
// and no key. That saves most statements the query for their default schema.
func (m *Master) mayBeKeyless(ctx context.Context, name string) (bool, error) {
	known, found := lookup(&m.tables, &m.tables.names, name)
	if found && len(known.changed) == 0 {
		return known.found, nil
	}
	known, err := refill(ctx, m, &m.tables.names, name, func() (keylessName, error) {
		if !utf8.ValidString(name) {
			return keylessName{}, nil
		}
		query, arguments := "SELECT 1 FROM information_schema.columns WHERE table_name = ?", []any{name}
		if known, found := lookup(&m.tables, &m.tables.names, name); found && len(known.changed) > 0 {
			query += " AND table_schema IN (?" + strings.Repeat(", ?", len(known.changed)-1) + ")"
			for _, schema := range known.changed {
				arguments = append(arguments, schema)
			}
		}
		query += " GROUP BY table_schema HAVING MAX(data_type = 'json') AND NOT MAX(column_key = 'PRI') LIMIT 1"
		rows, err := table.Strings(ctx, m.o.Server.DB(), query, arguments...)
		if wire.HasCode(err, wire.CodeCannotConvert) { // no table can have the name
			err = nil
		}
		return keylessName{found: len(rows) > 0}, err
	})
	return known.found, err
}
