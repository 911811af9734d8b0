package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// SnapshotReads says what a text may read from the snapshot of a REPEATABLE READ transaction.
// Locking reads, and the subqueries of a client's write, see the latest rows instead.
type SnapshotReads struct {
	Tables []Rows
	// Dictionary is set if it may read definitions, as INFORMATION_SCHEMA and SHOW do.
	Dictionary bool
	// Schemas includes the schemas of those definitions, unless AnySchema is set.
	Schemas   []Name
	AnySchema bool
}

// Any reports whether the text may use the snapshot, and thus take it.
func (r *SnapshotReads) Any() bool { return len(r.Tables) > 0 || r.Dictionary }

// Add includes the reads of a text. Its default schema is empty if it is not known.
func (r *SnapshotReads) Add(other *SnapshotReads, defaultSchema string) {
	r.Tables = appendInSchema(r.Tables, other.Tables, defaultSchema)
	r.Schemas = append(r.Schemas, other.Schemas...)
	r.Dictionary = r.Dictionary || other.Dictionary
	r.AnySchema = r.AnySchema || other.AnySchema
	r.Schemas = append(r.Schemas, NameOf(defaultSchema))
	if isDictionarySchema(defaultSchema) && len(other.Tables) > 0 {
		r.Dictionary, r.AnySchema = true, true
	}
}

// isDictionarySchema excludes the Performance Schema, which has no snapshots.
func isDictionarySchema(schema string) bool {
	return IsSystemSchema(schema) && !strings.EqualFold(schema, "performance_schema")
}

// dictionary adds the definitions that a statement reads through the tables and routines of a
// system schema.
func (r *SnapshotReads) dictionary(s *syntax.Statement) {
	tables := map[*syntax.QueryBlock]int{}
	for _, t := range s.Tables {
		if isDictionarySchema(t.Schema) {
			tables[t.Block]++
		}
	}
	for block, count := range tables {
		r.Dictionary = true
		r.AnySchema = r.AnySchema || block == nil || r.addSelectedSchemas(block) < count
	}
	if slices.ContainsFunc(s.Calls, func(c syntax.Routine) bool { return isDictionarySchema(c.Schema) }) {
		r.Dictionary, r.AnySchema = true, true
	}
}

// addSelectedSchemas adds the schemas to which a WHERE clause restricts dictionary tables, and
// returns the number of such conditions.
func (r *SnapshotReads) addSelectedSchemas(b *syntax.QueryBlock) (conditions int) {
	for _, term := range b.Equalities() {
		switch value := term.Values[0]; {
		case !slices.Contains(schemaColumns, term.Name()) || len(term.Values) > 1:
		case len(value) == 1 && value[0].Kind == sqltext.String:
			r.Schemas = appendName(r.Schemas, NameOf(value[0].Value()))
			conditions++
		case len(value) == 3 && value.Is(0, "database", "schema"):
			conditions++
		}
	}
	return conditions
}

// schemaColumns name the schema of the object that a row of INFORMATION_SCHEMA describes.
var schemaColumns = []string{"table_schema", "schema_name", "constraint_schema", "trigger_schema", "routine_schema", "specific_schema", "event_schema"}

// showsWithoutSnapshot are the subjects of the SHOW statements that never use the snapshot.
var showsWithoutSnapshot = []string{
	"warnings", "errors", "count", "variables", "status", "create", "grants", "privileges", "processlist", "engine", "engines", "plugins",
	"binary", "binlog", "master", "replica", "replicas", "slave",
}

// SnapshotReadsOf analyzes a client's statement, without the programs that it may use.
func SnapshotReadsOf(s *syntax.Statement, b Bindings) SnapshotReads {
	t := s.Tokens
	subject := t.SkipAny(1, "extended", "full", "global", "session", "local", "storage")
	switch shows := t.Is(0, "show"); {
	case s.Unknown:
	case t.Is(0, "handler"), s.Kind == syntax.Show && len(s.Blocks) > 0: // only its opening names the table of a handler
		return SnapshotReads{Tables: []Rows{{Object: AnyTable}}, Dictionary: shows, AnySchema: shows}
	case shows && t.Is(subject, showsWithoutSnapshot...):
		return SnapshotReads{}
	case s.Kind == syntax.Show:
		r := SnapshotReads{Dictionary: true, Schemas: identifiers(t), AnySchema: shows && t.Is(subject, "databases", "schemas", "procedure", "function")}
		for _, table := range s.Tables {
			r.Schemas = append(r.Schemas, NameOf(table.Schema))
			r.AnySchema = r.AnySchema || isDictionarySchema(table.Schema)
		}
		return r
	case s.Kind == syntax.Definition && !s.DDL.Temporary: // it commits first
		return SnapshotReads{}
	}
	return AccessOf(s, b).Snapshot
}

// HasSchema reports whether the text may read objects of a schema.
func (r *SnapshotReads) HasSchema(schema Name) bool {
	return r.AnySchema || slices.Contains(r.Schemas, schema)
}
