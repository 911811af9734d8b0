package replicator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// attributeQuery reads an attribute that all MySQL releases report identically, apart from letter
// case.
type attributeQuery struct {
	name string
	// The field query holds the SQL text. The first four columns of each result row identify an
	// object: its kind, schema, table and name. The fifth column is one element of the attribute's
	// value, such as one column of an index. The order of the rows does not matter.
	query string
	// The field ofAllTables says how to treat a table for which the query returns no rows. If it is
	// true, the table's attribute is empty. If it is false, the attribute is unknown and is not
	// compared.
	ofAllTables bool
}

var attributeQueries = []attributeQuery{
	{name: "collation", query: "SELECT 'database', schema_name, '', '', REPLACE(default_collation_name, 'utf8_', 'utf8mb3_') FROM information_schema.schemata"},
	{name: "list of columns", query: `SELECT IF(non_unique, 'index', 'unique index'), table_schema, table_name, index_name, seq_in_index, column_name
		FROM information_schema.statistics`},
	{name: "set of foreign keys", ofAllTables: true, query: `SELECT 'table', table_schema, table_name, '', ordinal_position, column_name,
		referenced_table_schema, referenced_table_name, referenced_column_name
		FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL`},
	{name: "set of referential actions", ofAllTables: true, query: `SELECT 'table', constraint_schema, table_name, '', referenced_table_name,
		REPLACE(update_rule, 'NO ACTION', 'RESTRICT'), REPLACE(delete_rule, 'NO ACTION', 'RESTRICT') FROM information_schema.referential_constraints`},
	{name: "number of CHECK constraints", ofAllTables: true, query: `SELECT 'table', table_schema, table_name, '', constraint_type
		FROM information_schema.table_constraints WHERE constraint_type = 'CHECK'`},
	{name: "set of partitions", ofAllTables: true, query: `SELECT 'table', table_schema, table_name, '', partition_name, subpartition_name
		FROM information_schema.partitions WHERE partition_name IS NOT NULL`},
	{name: "trigger event", query: `SELECT 'trigger', trigger_schema, event_object_table, trigger_name, action_timing, event_manipulation
		FROM information_schema.triggers`},
	{name: "interval", query: "SELECT 'event', event_schema, '', event_name, interval_value, interval_field FROM information_schema.events"},
	{name: "SQL SECURITY", query: "SELECT LOWER(routine_type), routine_schema, '', routine_name, security_type FROM information_schema.routines"},
	{name: "SQL SECURITY", query: "SELECT 'view', table_schema, table_name, '', security_type FROM information_schema.views"},
}

// addAttributes reads attributes such as foreign keys and partitions (see attributeQueries), and
// adds them to the last argument. It covers only the given objects and their databases.
func addAttributes(ctx context.Context, s table.Session, of map[definition]bool, all map[definition]content) error {
	databases := map[definition]bool{}
	for d := range of {
		databases[definition{kind: "database", schema: d.schema}] = true
	}
	for _, q := range attributeQueries {
		rows, err := table.Strings(ctx, s, q.query)
		if err != nil {
			return fmt.Errorf("read the %s of objects: %w", q.name, err)
		}
		parts := map[definition][]string{}
		for d := range of {
			if q.ofAllTables && d.kind == "table" {
				parts[d] = nil
			}
		}
		for _, r := range rows {
			if d := (definition{r[0], r[1], r[2], r[3]}); of[d] || databases[d] {
				parts[d] = append(parts[d], strings.ToLower(strings.Join(r[4:], " ")))
			}
		}
		for d, list := range parts {
			if all[d].attributes == nil {
				all[d] = content{attributes: map[string]string{}}
			}
			slices.Sort(list)
			all[d].attributes[q.name] = strings.Join(list, "\n")
		}
	}
	return nil
}
