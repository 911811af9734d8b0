package inventory

import "strings"

// catalog describes how to read one table of information_schema into the inventory. If the server's
// MySQL release lacks one of the listed attributes (columns), the inventory omits that attribute.
type catalog struct {
	kind, table, schema string
	key, attributes     string
}

var definitions = []catalog{
	{"schema", "schemata", "schema_name", "", "default_character_set_name default_collation_name"},
	{"table", "tables", "table_schema", "table_name", "table_type table_collation table_comment"},
	{"column", "columns", "table_schema", "table_name column_name",
		"ordinal_position column_type is_nullable column_default collation_name extra column_comment generation_expression srs_id"},
	{"index", "statistics", "table_schema", "table_name index_name seq_in_index",
		"column_name non_unique sub_part index_type index_comment collation is_visible expression"},
	{"foreign key", "referential_constraints", "constraint_schema", "table_name constraint_name", "referenced_table_name update_rule delete_rule"},
	{"key column", "key_column_usage", "table_schema", "table_name constraint_name ordinal_position",
		"column_name referenced_table_schema referenced_column_name"},
	{"partition", "partitions", "table_schema", "table_name partition_name subpartition_name",
		"partition_ordinal_position partition_method subpartition_method partition_expression subpartition_expression partition_description"},
	{"view", "views", "table_schema", "table_name", "view_definition check_option definer security_type"},
	{"routine", "routines", "routine_schema", "routine_type routine_name",
		"dtd_identifier routine_definition is_deterministic sql_data_access security_type " +
			"sql_mode routine_comment definer character_set_client collation_connection"},
	{"parameter", "parameters", "specific_schema", "routine_type specific_name ordinal_position",
		"parameter_mode parameter_name dtd_identifier collation_name"},
	{"trigger", "triggers", "trigger_schema", "trigger_name",
		"event_manipulation event_object_table action_order action_statement action_timing sql_mode definer character_set_client collation_connection"},
}

var checkConstraints = catalog{"check", "check_constraints", "constraint_schema", "constraint_name", "check_clause"}

var events = catalog{"event", "events", "event_schema", "event_name",
	"definer time_zone event_definition event_type execute_at interval_value interval_field sql_mode starts ends status on_completion event_comment"}

func (c catalog) read(r *reader) []record {
	return r.query("SELECT * FROM information_schema." + c.table + " WHERE " + c.schema + userSchema)
}

func (c catalog) add(r *reader, row record) {
	r.add(c.kind+" "+row.join(c.schema+" "+c.key, "."), row, c.attributes)
}

// Definitions lists schemas, tables, columns, indexes, constraints, partitions, views, routines and
// triggers. Storage engines are omitted: a cluster has only InnoDB.
func Definitions(r *reader) {
	// Compare views only by their definition, and skip derived metadata such as their columns. That
	// metadata depends on the MySQL release, and on whether the view's base tables exist.
	views := map[string]bool{}
	for _, view := range r.query("SELECT table_schema, table_name FROM information_schema.views") {
		views[view.join("table_schema table_name", ".")] = true
	}
	for _, c := range definitions {
		for _, row := range c.read(r) {
			if c.kind == "view" || !views[row.join("table_schema table_name", ".")] {
				c.add(r, r.normalizeRow(row))
			}
		}
	}
	if r.query("SELECT 1 FROM information_schema.tables WHERE table_schema = 'information_schema' AND table_name = 'CHECK_CONSTRAINTS'") != nil {
		for _, row := range checkConstraints.read(r) {
			checkConstraints.add(r, row)
		}
	}
}

// Events lists the state of the event scheduler, and the scheduled events. It omits one-time events
// that are due before 2030. Such an event might expire during the test, and the server may then
// drop it.
func Events(r *reader) {
	for _, row := range r.query("SELECT @@GLOBAL.event_scheduler AS state") {
		r.facts["event scheduler"] = row["state"]
	}
	for _, row := range events.read(r) {
		if row["event_type"] == "RECURRING" || strings.Compare(row["execute_at"], "2030") > 0 {
			events.add(r, row)
		}
	}
}
