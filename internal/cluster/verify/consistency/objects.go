package consistency

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// Object definitions are queried from information_schema. Unlike SHOW CREATE, such a query uses
// the snapshot of the round and locks no table, so concurrent DDL causes no difference. These parts
// are left out, because they differ between correct members or are compared elsewhere:
//
//   - Counters, statistics, times, and physical properties that no statement specified.
//   - The expressions of defaults and generated columns, which row repair can fix; see Sum.Computed.
//   - The literal default of a TIMESTAMP column, which is shown in the time zone of the latest ALTER
//     TABLE, even a local one; see indexRule.
//   - Whether an event is enabled, and events that a server drops at startup once they have expired.
//   - NO_DIR_IN_CREATE in a SQL mode, which a replica takes from its own settings.
//   - Quotes in expressions that the server prints, which depend on sql_quote_show_create.

// objectRule is the value of Chunk.Rule for chunks that compare the definitions of schema objects;
// see the type named source.
const objectRule = "objects/1"

// objects lists the information_schema tables that objectRule compares. In each table, the first
// two columns hold the object's schema and name. If the object is itself a schema, only the first
// column identifies it.
var objects = []source{
	object("schema", "SCHEMATA", "schema_name default_collation_name default_encryption", ""),
	object("schema", "SCHEMATA_EXTENSIONS", "schema_name options", "t.options <> ''"),
	object("table", "TABLES", "table_schema table_name engine table_collation create_options table_comment", "t.table_type = 'BASE TABLE'"),
	object("table", "COLUMNS",
		"table_schema table_name column_name ordinal_position column_type collation_name is_nullable column_default extra srs_id column_comment",
		"(t.table_schema, t.table_name) IN (SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE')"),
	object("table", "STATISTICS",
		"table_schema table_name index_name index_type non_unique seq_in_index column_name expression collation sub_part index_comment is_visible", ""),
	object("table", "TABLE_CONSTRAINTS", "table_schema table_name constraint_name enforced", "t.constraint_type = 'CHECK'"),
	object("constraint", "CHECK_CONSTRAINTS", "constraint_schema constraint_name check_clause", ""),
	object("table", "REFERENTIAL_CONSTRAINTS", "constraint_schema table_name constraint_name update_rule delete_rule", ""),
	object("table", "KEY_COLUMN_USAGE",
		"table_schema table_name constraint_name ordinal_position column_name referenced_table_schema referenced_table_name referenced_column_name",
		"t.referenced_table_name IS NOT NULL"),
	object("table", "PARTITIONS", "table_schema table_name partition_name subpartition_name partition_ordinal_position subpartition_ordinal_position "+
		"partition_method subpartition_method partition_expression subpartition_expression partition_description partition_comment",
		"t.partition_name IS NOT NULL"),
	object("view", "VIEWS", "table_schema table_name view_definition check_option definer security_type collation_connection", ""),
	object("event", "EVENTS", "event_schema event_name definer time_zone event_definition execute_at interval_value interval_field starts ends on_completion "+
		"event_comment sql_mode collation_connection", "(t.on_completion = 'PRESERVE' OR t.execute_at IS NULL AND t.ends IS NULL)"),
	object("", "ROUTINES", "routine_schema routine_name routine_type dtd_identifier collation_name definer security_type sql_data_access is_deterministic "+
		"routine_comment routine_definition sql_mode collation_connection database_collation", ""),
	object("", "PARAMETERS", "specific_schema specific_name routine_type ordinal_position parameter_mode parameter_name dtd_identifier collation_name",
		"t.ordinal_position > 0"),
	object("trigger", "TRIGGERS",
		"trigger_schema trigger_name event_object_table event_manipulation action_timing action_order definer "+
			"action_statement sql_mode collation_connection", ""),
	{rule: objectRule, kind: "library", Table: Table{"information_schema", "LIBRARIES"}, where: schemaOf("library_schema"), optional: true,
		columns: "library_schema library_name language library_definition"},
}

// object describes one information_schema table for objectRule. Only the rows that meet the given
// condition are compared.
func object(kind, view, columns, condition string) source {
	schema, _, _ := strings.Cut(columns, " ")
	return source{rule: objectRule, kind: kind, Table: Table{"information_schema", view}, columns: columns,
		where: func(ctx context.Context, s Session) (string, error) {
			where, err := schemaOf(schema)(ctx, s)
			if condition != "" {
				where += " AND " + condition
			}
			return where, err
		}}
}

// normalized maps information_schema columns to SQL expressions that are selected in their place,
// to remove harmless differences. For example, a follower can make a SPATIAL index invisible
// temporarily (see applier.SpatialIndexes), so the expression for is_visible returns YES for that
// index.
var normalized = map[string]string{
	"histogram":         histogramSettings,
	"column_expression": "IF(t.extra LIKE '%DEFAULT_GENERATED%', t.column_default, t.generation_expression)",
	"column_default":    "IF(t.extra LIKE '%DEFAULT_GENERATED%' OR t.data_type = 'timestamp', t.column_default IS NULL, t.column_default)",
	"is_visible": `IF(t.is_visible = 'NO' AND t.index_type = 'SPATIAL' AND EXISTS (SELECT 1 FROM information_schema.tables_extensions x
		WHERE x.table_schema = t.table_schema AND x.table_name = t.table_name
		AND JSON_CONTAINS(x.secondary_engine_attribute, JSON_QUOTE(t.index_name), '$.phxsql_hidden_indexes')), 'YES', t.is_visible)`,
}

// objectLine converts a row that describes a schema object into the line that is compared.
func objectLine(kind string, r row) Line {
	for i, c := range r.columns {
		v := &r.values[i]
		switch c {
		case "sql_mode":
			modes := slices.DeleteFunc(strings.Split(v.String, ","), func(m string) bool { return m == "NO_DIR_IN_CREATE" })
			*v = sql.NullString{String: strings.Join(modes, ","), Valid: true}
		case "expression", "column_expression", "check_clause", "partition_expression", "subpartition_expression", "view_definition":
			v.String = strings.ReplaceAll(v.String, "`", "")
		}
	}
	if kind == "" {
		kind = strings.ToLower(r.value("routine_type"))
	}
	return lineOf(kind, r)
}

// lineOf returns the line of an object whose schema, if it has one, and name begin the row.
func lineOf(kind string, r row) Line {
	id := catalog.ID{Kind: catalog.Kind(kind), Name: r.values[0].String}
	if slices.Contains([]string{"schema", "tablespace", "reference system"}, kind) {
		return Line{Name: kind + " " + id.Name, Text: r.text(), id: id}
	}
	id.Schema, id.Name = id.Name, r.values[1].String
	return Line{Name: kind + " " + id.Schema + "." + id.Name, Text: r.text(), id: id}
}
