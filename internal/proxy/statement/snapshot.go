package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// SnapshotReads says what a text may read from the snapshot of a REPEATABLE READ transaction.
// Locking reads, and the subqueries of a client's write, see the latest rows instead.
type SnapshotReads struct {
	// Tables includes the tables whose rows it may read, and can have any identifier of the text.
	Tables []Name
	// Dictionary is set if it may read definitions, as INFORMATION_SCHEMA and SHOW do.
	Dictionary bool
	// Schemas includes the schemas of those tables and definitions, unless AnySchema is set. This
	// package does not add the default schema.
	Schemas   []Name
	AnySchema bool
}

// Any reports whether the text may use the snapshot, and thus take it.
func (r *SnapshotReads) Any() bool { return len(r.Tables) > 0 || r.Dictionary }

// Add includes the reads of another text.
func (r *SnapshotReads) Add(other *SnapshotReads) {
	r.Tables = append(r.Tables, other.Tables...)
	r.Schemas = append(r.Schemas, other.Schemas...)
	r.Dictionary = r.Dictionary || other.Dictionary
	r.AnySchema = r.AnySchema || other.AnySchema
}

// InSchema adds a default schema of the text.
func (r *SnapshotReads) InSchema(schema string) {
	r.Schemas = append(r.Schemas, NameOf(schema))
	if isDictionarySchema(schema) && len(r.Tables) > 0 {
		r.Dictionary, r.AnySchema = true, true
	}
}

// isDictionarySchema excludes the Performance Schema, which has no snapshots.
func isDictionarySchema(schema string) bool {
	return IsSystemSchema(schema) && !strings.EqualFold(schema, "performance_schema")
}

// qualifiers adds the schemas that a statement names.
func (r *SnapshotReads) qualifiers(s sqltext.Tokens) {
	for i, t := range s {
		if !t.IsName() || !s.Is(i+1, ".") {
			continue
		}
		r.Schemas = appendName(r.Schemas, NameOf(t.Value()))
		if isDictionarySchema(t.Value()) {
			r.Dictionary = true
			r.AnySchema = r.AnySchema || !r.addSelectedSchemas(restOfQueryBlock(s[i:]))
		}
	}
}

// restOfQueryBlock returns the tokens up to the end of the query block in which they begin.
func restOfQueryBlock(s sqltext.Tokens) sqltext.Tokens {
	for i := 0; i < len(s); i++ {
		if s.Is(i, "(") {
			i = s.SkipParentheses(i) - 1
		} else if s.Is(i, ")", "union", "except", "intersect") {
			return s[:i]
		}
	}
	return s
}

// addSelectedSchemas reports whether the WHERE clause of a query block restricts each of its
// dictionary tables to one schema, and adds those schemas.
func (r *SnapshotReads) addSelectedSchemas(block sqltext.Tokens) bool {
	where := block.Find(0, "where")
	if where < 0 {
		return false
	}
	condition := block[where+1:]
	if end := condition.Find(0, "group", "having", "order", "limit"); end >= 0 {
		condition = condition[:end]
	}
	unrestricted := 0
	for i, t := range block[:where] {
		if block.Is(i+1, ".") && t.IsName() && isDictionarySchema(t.Value()) {
			unrestricted++
		}
	}
	for _, term := range condition.Split("and") {
		if term.Is(1, ".") {
			term = term.From(2)
		}
		switch {
		case !slices.Contains(schemaColumns, term.At(0).Lower()) || !term.Is(1, "="):
		case len(term) == 3 && term[2].Kind == sqltext.String:
			r.Schemas = appendName(r.Schemas, NameOf(term[2].Value()))
			unrestricted--
		case len(term) == 5 && term.Is(2, "database", "schema"):
			unrestricted--
		}
	}
	return unrestricted <= 0 && condition.Find(0, "or", "xor", "||", "|", "case", "between") < 0
}

// schemaColumns name the schema of the object that a row of INFORMATION_SCHEMA describes.
var schemaColumns = []string{"table_schema", "schema_name", "constraint_schema", "trigger_schema", "routine_schema", "specific_schema", "event_schema"}

// plainRead adds a part of a statement that may read tables without locks.
func (r *SnapshotReads) plainRead(s sqltext.Tokens) { r.Tables = append(r.Tables, identifiers(s)...) }

// showsWithoutSnapshot are the subjects of the SHOW statements that never use the snapshot.
var showsWithoutSnapshot = []string{
	"warnings", "errors", "count", "variables", "status", "create", "grants", "privileges", "processlist", "engine", "engines", "plugins",
	"binary", "binlog", "master", "replica", "replicas", "slave",
}

// SnapshotReadsOf analyzes a client's statement, without the programs that it may use.
func SnapshotReadsOf(s sqltext.Tokens) (r SnapshotReads) {
	shows := s.Is(0, "show")
	subject := s.SkipAny(1, "extended", "full", "global", "session", "local", "storage")
	switch {
	case s.Is(0, "handler"):
		r.qualifiers(s)
		r.plainRead(s)
	case shows && namesTable(shownExpressions(s)):
		r.plainRead(s)
		r.Dictionary, r.AnySchema = true, true
	case shows && s.Is(subject, showsWithoutSnapshot...):
	case shows, s.Is(0, "describe", "desc", "explain") && DescribesTable(s):
		r.qualifiers(s)
		r.Schemas = append(r.Schemas, identifiers(s)...)
		r.Dictionary = true
		r.AnySchema = shows && s.Is(subject, "databases", "schemas", "procedure", "function")
	case s.Is(0, "lock", "unlock"), s.Is(0, committingVerbs...) && !s.Match(0, "create", "temporary"):
	default:
		return AccessOf(s).Snapshot
	}
	return r
}

// HasTable reports whether the text may read the rows of a table.
func (r *SnapshotReads) HasTable(schema, table Name) bool {
	return slices.Contains(r.Tables, table) && r.HasSchema(schema)
}

// HasSchema reports whether the text may read objects of a schema.
func (r *SnapshotReads) HasSchema(schema Name) bool {
	return r.AnySchema || slices.Contains(r.Schemas, schema)
}
