package catalog

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// SchemaDefaults is a schema with its default character set and collation.
type SchemaDefaults struct{ Name, Charset, Collation string }

// Schemas lists the schemas in a scope, sorted by name.
func Schemas(ctx context.Context, q table.Queryer, scope Scope) ([]SchemaDefaults, error) {
	where, args := scope.where("schema_name", "''")
	all, err := table.Collect(ctx, q, `SELECT schema_name, default_character_set_name, default_collation_name
		FROM information_schema.schemata WHERE `+where+" ORDER BY 1", args,
		func(s *SchemaDefaults) []any { return []any{&s.Name, &s.Charset, &s.Collation} })
	if err != nil {
		return nil, fmt.Errorf("list schemas: %w", err)
	}
	return all, nil
}

// SchemaCollation returns the default collation of a schema, or "" if the schema does not exist.
func SchemaCollation(ctx context.Context, q table.Queryer, schema string) (string, error) {
	if schema == "" { // return early, because a Scope with an empty name would select all schemas
		return "", nil
	}
	found, err := Schemas(ctx, q, Scope{Schema: schema})
	if len(found) == 0 {
		return "", err
	}
	return found[0].Collation, nil
}

// BaseTable is the TableStatus.Type of a table, as opposed to a view.
const BaseTable = "BASE TABLE"

// TableStatus describes a table or view. Attributes that do not apply are zero.
type TableStatus struct {
	Table                          table.Name
	Type, Engine, Options, Comment string
	AutoIncrement                  uint64
	// Rows, RowLength, DataBytes and IndexBytes are the server's estimates.
	Rows, RowLength, DataBytes, IndexBytes int64
}

// Exists reports whether the table or view exists. It is false for the zero value, which StatusOf
// returns for a missing table.
func (s TableStatus) Exists() bool { return s.Type != "" }

// IsInnoDB reports whether the table's storage engine is InnoDB.
func (s TableStatus) IsInnoDB() bool { return strings.EqualFold(s.Engine, "InnoDB") }

// Statuses describes tables and views, sorted by name. The server may open the tables to answer the
// query, so Statuses can wait for metadata locks. Use List if only the names are needed.
func Statuses(ctx context.Context, q table.Queryer, scope Scope) ([]TableStatus, error) {
	where, args := scope.where("table_schema", "table_name")
	rows, err := table.Strings(ctx, q, `SELECT table_schema, table_name, table_type, engine, create_options, table_comment,
		auto_increment, table_rows, avg_row_length, data_length, index_length
		FROM information_schema.tables WHERE `+where+" ORDER BY 1, 2", args...)
	if err != nil {
		return nil, fmt.Errorf("read the status of tables: %w", err)
	}
	all := make([]TableStatus, len(rows))
	for i, r := range rows {
		s := TableStatus{Table: table.Name{Schema: r[0], Name: r[1]}, Type: r[2], Engine: r[3], Options: r[4], Comment: r[5]}
		s.AutoIncrement, _ = strconv.ParseUint(r[6], 10, 64) // 0 for NULL
		for n, estimate := range []*int64{&s.Rows, &s.RowLength, &s.DataBytes, &s.IndexBytes} {
			*estimate = parseEstimate(r[7+n])
		}
		if s.Rows > math.MaxInt32 && s.RowLength == 0 {
			s.Rows = 0 // InnoDB's estimate has wrapped around below zero
		}
		all[i] = s
	}
	return all, nil
}

// parseEstimate parses a size estimate from information_schema, and returns 0 if the estimate is
// unknown. The largest 32-bit value counts as unknown, because MySQL 8.0 and later report that
// value for a table that is dropped or renamed during the query.
func parseEstimate(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n == math.MaxUint32 {
		return 0
	}
	return n
}

// StatusOf describes one table or view. The result is the zero value if the table or view does not
// exist.
func StatusOf(ctx context.Context, q table.Queryer, name table.Name) (TableStatus, error) {
	if name.Schema == "" || name.Name == "" { // return early, because a Scope with an empty name would select other tables
		return TableStatus{}, nil
	}
	found, err := Statuses(ctx, q, Only(name))
	if err != nil {
		return TableStatus{}, fmt.Errorf("look up %v: %w", name, err)
	}
	if len(found) == 0 {
		return TableStatus{}, nil
	}
	return found[0], nil
}

// EventStatus is a scheduled event with its status: ENABLED, DISABLED, or on a replica
// SLAVESIDE_DISABLED or REPLICA_SIDE_DISABLED.
type EventStatus struct{ Schema, Name, Status string }

// Events lists the scheduled events in a scope, sorted by name.
func Events(ctx context.Context, q table.Queryer, scope Scope) ([]EventStatus, error) {
	where, args := scope.where("event_schema", "''")
	all, err := table.Collect(ctx, q, "SELECT event_schema, event_name, status FROM information_schema.events WHERE "+where+" ORDER BY 1, 2", args,
		func(e *EventStatus) []any { return []any{&e.Schema, &e.Name, &e.Status} })
	if err != nil {
		return nil, fmt.Errorf("list events: %w", err)
	}
	return all, nil
}
